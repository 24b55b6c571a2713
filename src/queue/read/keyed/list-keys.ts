import { toBytes, toText } from '../../../base/bytes.js';
import { contains, keyText, spanOf } from '../../../store/model/key-text.js';
import { type KeyRange, prefix } from '../../../store/model/operations.js';
import { scanSlices } from '../../../store/read/read-sliced.js';
import type { Store } from '../../../store/store.js';
import type { QueueLayout } from '../../model/keys.js';
import { type Cursor, formatCursor } from '../cursor.js';
import { GroupReader } from '../group-reader.js';
import { maxSkipped } from '../listing.js';
import { Slicer } from '../slicer.js';

export interface ListedKeys {
  readonly revision: bigint;
  readonly keys: readonly string[];
  readonly cursorAfter: (key: string) => string;
  /** The cursor at which to continue, if the search stopped before it had found enough keys. */
  readonly rest?: string;
}

/** Reads the keys of up to `limit` jobs at one revision. @throws CompactedError if that is compacted */
export async function listKeys(
  store: Store,
  layout: QueueLayout,
  { starts, position }: Cursor,
  limit: number,
): Promise<ListedKeys> {
  const slicer = new Slicer(layout);
  const landmarks = await slicer.readLandmarks(store);
  const { revision } = landmarks;
  const slices = starts.flatMap((start) => slicer.listingOf(prefix(start), landmarks));
  const keys: string[] = [];
  let depth: number | undefined;
  const options = { start: position, pageSize: limit, keysOnly: true, revision };
  for await (const { kvs, next } of scanSlices(store, slices, options)) {
    keys.push(...kvs.map(({ key }) => toText(key)).filter((key) => layout.parse(key)?.role !== 'claim'));
    depth = next?.depth;
    if (keys.length >= limit) break;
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
  const slicer = new Slicer(layout, layout.group(group));
  const landmarks = await slicer.readLandmarks(store);
  const { revision } = landmarks;
  const { position } = cursor;
  const ranges = cursor.starts.map((start) => prefix(start));
  const within = (...starts: string[]): readonly KeyRange[] =>
    ranges.filter(({ key }) => starts.some((start) => toText(key).startsWith(start)));
  const withSlot = within(layout.ready.prefix, layout.active);
  const lanes = within(layout.grouped);
  const others = ranges.slice(withSlot.length + lanes.length);
  const keys: string[] = [];
  if (withSlot.length > 0) {
    const { ready, running } = await reader.slotHolders(revision);
    const all = [...ready, ...running.map(({ key }) => toText(key))];
    for (const [index, range] of withSlot.entries()) {
      const rest = spanOf(index === 0 && position ? { ...range, key: position.from } : range);
      keys.push(...all.filter((key) => contains(rest, keyText(toBytes(key)))));
    }
  }
  let depth: number | undefined;
  let skipped = 0;
  const cursorAfter = (key: string): string => formatCursor(key, depth);
  const scans = [
    { ranges: lanes, pageSize: limit },
    ...others.map((range) => ({ ranges: [range], pageSize: reader.pageSizeAt(toText(range.key)) })),
  ];
  for (const { ranges: scanned, pageSize } of scans) {
    if (keys.length >= limit) break;
    const slices = scanned.flatMap((range) => slicer.listingOf(range, landmarks));
    for await (const { kvs, next } of scanSlices(store, slices, { start: position, pageSize, revision })) {
      depth = next?.depth;
      const own = await reader.filter(kvs, revision);
      keys.push(...own.map(({ key }) => toText(key)));
      if (keys.length >= limit) break;
      skipped += kvs.length - own.length;
      const last = kvs.at(-1);
      if (last && skipped >= maxSkipped)
        return { revision, keys, cursorAfter, rest: cursorAfter(toText(last.key)) };
    }
  }
  return { revision, keys: keys.slice(0, limit), cursorAfter };
}
