import { type AwaitingRecord, awaitingAfterMs, deadlocksIn } from '../../model/awaiting.js';
import type { QueueLayout } from '../../model/keys.js';
import { get, prefix } from '../../../store/model/operations.js';
import { readTogether } from '../../../store/read/read-together.js';
import type { Store } from '../../../store/store.js';
import { maxTickets, type WorkerActivity } from './activity.js';

/** Reads the deadlocked groups of a queue. A queue without old running jobs costs no read. */
export async function readGroupDeadlocks(
  store: Store,
  layout: QueueLayout,
  { claims, signal }: Pick<WorkerActivity, 'claims'> & { readonly signal: AbortSignal },
): Promise<readonly AwaitingRecord[]> {
  const now = store.runtime.wallNow();
  if (!claims.some(({ details }) => details && now - details.since >= awaitingAfterMs)) return [];
  const read = get(prefix(layout.awaiting), { limit: maxTickets });
  const { results } = await readTogether(store, [read], { signal });
  return deadlocksIn(results[0].kvs).filter(({ id }) => claims.some((claim) => claim.id === id));
}
