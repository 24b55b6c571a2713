import { prefix, type KeyRange } from '../../store/model/operations.js';

/**
 * The key layout of Go's `recipes.Queue` and `recipes.PriorityQueue`. Go and Node.js applications share these
 * keys, so the layout must not change.
 */

/**
 * Returns the key prefix of all items of a queue.
 *
 * @throws TypeError unless `path` is a non-empty, well-formed string
 */
export function itemPrefix(path: string): string {
  if (typeof path !== 'string' || path === '') throw new TypeError('path must be a non-empty string');
  if (!path.isWellFormed()) throw new TypeError('path contains a lone surrogate');
  return `${path}/`;
}

/**
 * Returns a name for an item: nanoseconds since the Unix epoch, as in Go. The name only has to be unused,
 * because items are ordered by revision.
 *
 * @param random a number in [0, 1) for the sub-millisecond digits, which the clock does not provide
 */
export function itemName(wallMs: number, random: number): string {
  return String(BigInt(Math.floor(wallMs)) * 1_000_000n + BigInt(Math.floor(random * 1_000_000)));
}

/** The keys of one priority. Its items have the prefix `start`, and every enqueue also writes `guard`. */
export interface PriorityKeys {
  readonly start: string;
  readonly range: KeyRange;
  readonly guard: string;
}

export function priorityKeys(path: string, priority: number): PriorityKeys {
  const base = itemPrefix(path) + String(priority).padStart(5, '0');
  return { start: `${base}/`, range: prefix(`${base}/`), guard: `__${base}` };
}

/**
 * Returns the name of the next item of a priority.
 *
 * @param last the name of the last item, or undefined if the priority has no items
 * @returns undefined if `last` is not a number
 */
export function nextItemName(last: string | undefined): string | undefined {
  if (last === undefined) return '0'.padStart(16, '0');
  return /^\d+$/.test(last) ? String(BigInt(last) + 1n).padStart(16, '0') : undefined;
}
