import { toBytes, toText } from '../../base/bytes.js';
import { contains, keyText, spanOf } from '../../store/model/key-text.js';
import { get, type KeyRange } from '../../store/model/operations.js';
import { ReadPacer } from '../../store/read/read-pacer.js';
import { readTogether } from '../../store/read/read-together.js';
import { type ScanPage, scanPage, type ScanPosition } from '../../store/read/scan.js';
import type { Store } from '../../store/store.js';
import type { QueueLayout } from '../model/keys.js';
import { GroupReader, type SlotHolders } from './group-reader.js';

/** The number of other groups' jobs after which a page ends, even if it is empty. */
const maxSkipped = 1_000;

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

/** Like `listKeys`, for the jobs of one group. */
export async function listGroupKeys(
  store: Store,
  layout: QueueLayout,
  { group, cursor, limit }: { readonly group: string; readonly cursor: Cursor; readonly limit: number },
): Promise<ListedKeys> {
  const reader = new GroupReader(store, layout, group);
  const pacer = new ReadPacer(store);
  const start = await withoutEmptyRanges(store, cursor, layout.grouped);
  const keys: string[] = [];
  let { revision } = start;
  let holders: SlotHolders | undefined;
  let depth: number | undefined;
  let skipped = 0;
  const cursorAfter = (key: string): string => formatCursor(key, depth);
  for (const [index, range] of start.ranges.entries()) {
    const area = toText(range.key);
    let position: ScanPosition | undefined = (index === 0 && cursor.position) || { from: range.key };
    if (area === layout.active || area.startsWith(layout.ready.prefix)) {
      holders ??= await reader.slotHolders(revision);
      ({ revision } = holders);
      const rest = spanOf({ ...range, key: position.from });
      const all = [...holders.ready, ...holders.running.map(({ key }) => toText(key))];
      keys.push(...all.filter((key) => contains(rest, keyText(toBytes(key)))));
      continue;
    }
    const pageSize = area.startsWith(layout.grouped) ? limit : reader.pageSizeAt(area);
    while (position && keys.length < limit) {
      const page: ScanPage = await scanPage(store, range, position, { pageSize, revision, pacer });
      ({ revision, next: position } = page);
      depth = position?.depth;
      const own = await reader.filter(page.kvs, revision);
      keys.push(...own.map(({ key }) => toText(key)));
      skipped += page.kvs.length - own.length;
      const last = page.kvs.at(-1);
      if (last && skipped >= maxSkipped && keys.length < limit)
        return { revision, keys, cursorAfter, rest: cursorAfter(toText(last.key)) };
    }
  }
  return { revision, keys: keys.slice(0, limit), cursorAfter };
}

function formatCursor(key: string, depth: number | undefined): string {
  return depth === undefined ? key : `${key} ${depth}`;
}

/**
 * Saves the first page a request per empty lane. For later pages, counting would cost more than it saves.
 *
 * @param within counts only the ranges under this prefix
 */
async function withoutEmptyRanges(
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
