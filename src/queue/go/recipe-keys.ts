import { prefix, type KeyRange } from '../../store/model/operations.js';

/**
 * The keys of Go's `recipes.Queue` and `recipes.PriorityQueue`. Programs in both languages share them: nothing here may
 * change.
 */

/** The prefix of all items of a queue. @throws TypeError unless `path` is non-empty, well-formed text */
export function itemPrefix(path: string): string {
  if (typeof path !== 'string' || path === '') throw new TypeError('path must be a non-empty string');
  if (!path.isWellFormed()) throw new TypeError('path contains a lone surrogate');
  return `${path}/`;
}

/**
 * A name for an item of a queue: nanoseconds since 1970, as in Go. It only has to be unused, since the order of the items is
 * that in which they were put.
 *
 * @param chance 0 up to 1, for the digits below a millisecond, which the clock does not have
 */
export function itemName(wallMs: number, chance: number): string {
  return String(BigInt(Math.floor(wallMs)) * 1_000_000n + BigInt(Math.floor(chance * 1_000_000)));
}

/** The keys of one priority: its items are below `start`, and `guard` is written with each of them. */
export interface PriorityKeys {
  readonly start: string;
  readonly range: KeyRange;
  readonly guard: string;
}

export function priorityKeys(path: string, priority: number): PriorityKeys {
  const place = itemPrefix(path) + String(priority).padStart(5, '0');
  return { start: `${place}/`, range: prefix(`${place}/`), guard: `__${place}` };
}

/**
 * The name after the last one of its priority.
 *
 * @param last undefined if there is none
 * @returns undefined if `last` is not a number, so that none can follow
 */
export function nextItemName(last: string | undefined): string | undefined {
  if (last === undefined) return '0'.padStart(16, '0');
  return /^\d+$/.test(last) ? String(BigInt(last) + 1n).padStart(16, '0') : undefined;
}
