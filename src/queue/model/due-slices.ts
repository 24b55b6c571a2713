import { toBytes } from '../../base/bytes.js';
import { type KeyRange, prefix } from '../../store/model/operations.js';
import { dueKeyOf } from './keys.js';

/** How the slices of an axis widen with their distance from a point. */
export interface Scale {
  /** The distance up to which the slices are about equally wide. */
  readonly even: number;
  readonly minWidth: number;
}

const milliseconds: Scale = { even: 10_000, minWidth: 1_000 };
const dayMs = 86_400_000;

/**
 * Divides a prefix whose keys continue with a due time. The slices are narrowest around the present.
 *
 * @param next the first due time from now on, or undefined if there are so few jobs that the future needs no slices
 */
export function slicesByDueTime(start: string, now: number, next: number | undefined): readonly KeyRange[] {
  const past = distances(dayMs, next === undefined ? 3 : 8, milliseconds).map((ms) => now - ms);
  const future = next === undefined ? [] : distances(365 * dayMs, 24, milliseconds).map((ms) => next + ms);
  return cutAt(
    prefix(start),
    [...past, ...future].map((due) => start + dueKeyOf(due)),
  );
}

/** Returns up to `count` integers that end at `span`, with gaps that grow geometrically. */
export function distances(span: number, count: number, { even, minWidth }: Scale): readonly number[] {
  const length = Math.min(count, Math.floor(span / minWidth));
  return Array.from({ length }, (_, i) => Math.round(even * ((1 + span / even) ** ((i + 1) / length) - 1)));
}

/** @param cuts keys within the range, in any order */
export function cutAt(keys: KeyRange, cuts: readonly string[]): readonly KeyRange[] {
  const starts = [keys.key, ...[...new Set(cuts)].sort().map((cut) => toBytes(cut))];
  return starts.map((key, i) => ({ ...keys, key, ...(starts[i + 1] && { end: starts[i + 1] }) }));
}
