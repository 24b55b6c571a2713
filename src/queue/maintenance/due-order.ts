import { toText } from '../../base/bytes.js';
import type { KeyValue } from '../../store/model/results.js';
import type { QueueLayout } from '../model/keys.js';
import { delayIn } from '../model/location.js';

type Page = readonly KeyValue[];

/**
 * Sorts delayed jobs by due time, and then by the order in which they were given that time. Their keys break
 * ties by id, so the jobs with the last due time of a page are held back until all of them have been read.
 *
 * @param pages in key order
 */
export async function* inDueOrder(layout: QueueLayout, pages: AsyncIterable<Page>): AsyncGenerator<Page> {
  const held: KeyValue[] = [];
  const dueOf = (kv: KeyValue | undefined): number | undefined => kv && layout.dueIn(toText(kv.key));
  for await (const page of pages) {
    held.push(...page);
    const lastDue = dueOf(held.at(-1));
    const complete = held.findIndex((kv) => dueOf(kv) === lastDue);
    if (complete > 0) yield sortedByDue(layout, held.splice(0, complete));
  }
  yield sortedByDue(layout, held);
}

/** Like `inDueOrder`, for jobs that have all been read. */
export function sortedByDue(layout: QueueLayout, kvs: Page): Page {
  return kvs
    .map((kv) => ({ kv, due: layout.dueIn(toText(kv.key)), index: delayIn(layout, kv)?.index ?? 0 }))
    .sort((a, b) => a.due - b.due || Number(a.kv.createRevision - b.kv.createRevision) || a.index - b.index)
    .map(({ kv }) => kv);
}
