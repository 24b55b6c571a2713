import { useEffect, useRef, useState } from 'preact/hooks';
import type { RefObject } from 'preact';

/** A hand that has not moved for so long is not about to click. */
const handRestsMs = 5_000;

interface StableRows<Row> {
  readonly rows: readonly Row[];
  /** Whether this one is shown only because somebody is pointing at the list. */
  readonly isRemoved: (row: Row) => boolean;
}

/**
 * The rows of a list that changes, in the order that they are to be shown in: while somebody points at the list or has the focus in it, no row
 * changes its route. New ones come last; those that have gone stay until the hand has.
 */
export function useStableRows<Row>(
  fresh: readonly Row[],
  keyOf: (row: Row) => string,
  list: RefObject<HTMLElement | null>,
): StableRows<Row> {
  const isPointing = useIsPointing(list);
  const shown = useRef<readonly Row[]>([]);
  const byKey = new Map(fresh.map((row) => [keyOf(row), row]));
  const focused = document.activeElement?.closest<HTMLElement>('[data-key]');
  const focusedKey = focused && list.current?.contains(focused) ? focused.dataset['key'] : undefined;
  if (isPointing || focusedKey !== undefined) {
    const before = new Set(shown.current.map(keyOf));
    const stays = (key: string): boolean => byKey.has(key) || isPointing || key === focusedKey;
    shown.current = [
      ...shown.current.filter((row) => stays(keyOf(row))).map((row) => byKey.get(keyOf(row)) ?? row),
      ...fresh.filter((row) => !before.has(keyOf(row))),
    ];
  } else shown.current = fresh;
  return { rows: shown.current, isRemoved: (row) => !byKey.has(keyOf(row)) };
}

function useIsPointing(list: RefObject<HTMLElement | null>): boolean {
  const [isPointing, setIsPointing] = useState(false);
  useEffect(() => {
    const element = list.current;
    if (element === null) return undefined;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const rest = (): void => {
      clearTimeout(timer);
      setIsPointing(false);
    };
    const point = (): void => {
      clearTimeout(timer);
      timer = setTimeout(rest, handRestsMs);
      setIsPointing(true);
    };
    element.addEventListener('pointermove', point);
    element.addEventListener('pointerleave', rest);
    return () => {
      clearTimeout(timer);
      element.removeEventListener('pointermove', point);
      element.removeEventListener('pointerleave', rest);
    };
  }, [list]);
  return isPointing;
}
