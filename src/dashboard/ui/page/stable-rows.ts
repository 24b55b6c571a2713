import { useEffect, useRef, useState } from 'preact/hooks';
import type { RefObject } from 'preact';

/** Rows may move again once the pointer has been still for this long. */
const pointerIdleMs = 5_000;

interface StableRows<Row> {
  readonly rows: readonly Row[];
  /** Whether the row no longer exists and is shown only to keep the other rows in place. */
  readonly isRemoved: (row: Row) => boolean;
}

/**
 * Returns the rows of a changing list in display order. While the pointer or the focus is in the list, no row
 * moves: new rows are appended, and removed rows remain.
 */
export function useStableRows<Row>(
  latest: readonly Row[],
  keyOf: (row: Row) => string,
  list: RefObject<HTMLElement | null>,
): StableRows<Row> {
  const isPointing = useIsPointing(list);
  const shown = useRef<readonly Row[]>([]);
  const byKey = new Map(latest.map((row) => [keyOf(row), row]));
  const focused = document.activeElement?.closest<HTMLElement>('[data-key]');
  const focusedKey = focused && list.current?.contains(focused) ? focused.dataset['key'] : undefined;
  if (isPointing || focusedKey !== undefined) {
    const before = new Set(shown.current.map(keyOf));
    const stays = (key: string): boolean => byKey.has(key) || isPointing || key === focusedKey;
    shown.current = [
      ...shown.current.filter((row) => stays(keyOf(row))).map((row) => byKey.get(keyOf(row)) ?? row),
      ...latest.filter((row) => !before.has(keyOf(row))),
    ];
  } else shown.current = latest;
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
      timer = setTimeout(rest, pointerIdleMs);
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
