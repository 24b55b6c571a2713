import { toBytes, toText } from '../../base/bytes.js';
import { contains, keyText, spanOf } from '../../store/model/key-text.js';
import { get, type KeyRange } from '../../store/model/operations.js';
import { readTogether } from '../../store/read/read-together.js';
import { type ScanPage, scanPage, type ScanPosition } from '../../store/read/scan.js';
import type { Store } from '../../store/store.js';
import type { QueueLayout } from '../model/keys.js';

/** The ranges that a listing has yet to read, and its position in the first one. */
export interface Cursor {
  readonly ranges: readonly KeyRange[];
  readonly position?: ScanPosition;
}

export interface ListedKeys {
  readonly revision: bigint;
  readonly keys: readonly string[];
  readonly cursorAfter: (key: string) => string;
  /** The cursor at which to continue, if the search stopped before it had found enough keys. */
  readonly rest?: string;
}

/**
 * Parses a cursor: the last key of a page, followed in a long listing by a space and the depth of the scan. A
 * space sorts before every character of a key, so an older release can use the whole cursor as a key.
 *
 * @throws TypeError or RangeError if the cursor does not belong to these ranges
 */
export function parseCursor(after: string | undefined, ranges: readonly KeyRange[], what: string): Cursor {
  if (after === undefined) return { ranges };
  const [, key = after, depth] = /^(.*) (\d{1,4})$/s.exec(toText(toBytes(after, `${what}: after`))) ?? [];
  const from = toBytes(`${key}\0`);
  const index = ranges.findIndex((range) => contains(spanOf(range), keyText(from)));
  if (index < 0)
    throw new RangeError(`${what}: after must be a cursor from a listing of the same queue, state and group`);
  return {
    ranges: ranges.slice(index),
    position: { from, depth: depth === undefined ? depth : Number(depth) },
  };
}

/** Reads the keys of up to `limit` jobs at one revision. @throws CompactedError if that is compacted */
export async function listKeys(
  store: Store,
  layout: QueueLayout,
  cursor: Cursor,
  limit: number,
): Promise<ListedKeys> {
  const start = await withoutEmptyRanges(store, cursor);
  const keys: string[] = [];
  let { revision } = start;
  let depth: number | undefined;
  for (const [index, range] of start.ranges.entries()) {
    let position: ScanPosition | undefined = (index === 0 && cursor.position) || { from: range.key };
    while (position && keys.length < limit) {
      const page: ScanPage = await scanPage(store, range, position, {
        pageSize: limit,
        keysOnly: true,
        revision,
      });
      keys.push(
        ...page.kvs.map(({ key }) => toText(key)).filter((key) => layout.parse(key)?.role !== 'claim'),
      );
      ({ revision, next: position } = page);
      depth = position?.depth;
    }
  }
  return { revision, keys: keys.slice(0, limit), cursorAfter: (key) => formatCursor(key, depth) };
}

export function formatCursor(key: string, depth: number | undefined): string {
  return depth === undefined ? key : `${key} ${depth}`;
}

/**
 * Saves the first page a request per empty lane. For later pages, counting would cost more than it saves.
 *
 * @param within counts only the ranges under this prefix
 */
export async function withoutEmptyRanges(
  store: Store,
  { ranges, position }: Cursor,
  within = '',
): Promise<{ readonly revision: bigint; readonly ranges: readonly KeyRange[] }> {
  const counted = ranges.filter(({ key }) => toText(key).startsWith(within));
  if (position || counted.length <= 1) return { revision: 0n, ranges };
  const counts = counted.map((range) => get(range, { countOnly: true }));
  const { revision, results } = await readTogether(store, counts);
  return { revision, ranges: ranges.filter((range) => results[counted.indexOf(range)]?.count !== 0) };
}
