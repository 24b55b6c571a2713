import { toBytes, toText } from '../../base/bytes.js';
import { contains, keyText, spanOf } from '../../store/model/key-text.js';
import { ReadPacer } from '../../store/read/read-pacer.js';
import { type ScanPage, scanPage, type ScanPosition } from '../../store/read/scan.js';
import type { Store } from '../../store/store.js';
import type { QueueLayout } from '../model/keys.js';
import { GroupReader, type SlotHolders } from './group-reader.js';
import { type Cursor, formatCursor, type ListedKeys, withoutEmptyRanges } from './list-keys.js';

/** The number of other groups' jobs after which a page ends, even if it is empty. */
const maxSkipped = 1_000;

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
