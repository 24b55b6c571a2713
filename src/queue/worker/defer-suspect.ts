import { get, txn } from '../../store/model/operations.js';
import { kvsOf } from '../../store/model/results.js';
import type { QueueContext } from '../model/context.js';
import { waitingAt, withBody } from '../model/location.js';
import { locationIn, type WaitingJob } from '../model/search.js';
import type { DelayedTarget } from '../model/target.js';
import { transition } from '../model/transition.js';

/**
 * Delays a ready job without claiming it, because a crash would count against a claimed job.
 *
 * @returns the job at its new location, or undefined if it was no longer ready
 */
export async function deferSuspect(
  { client: { store }, layout }: QueueContext,
  job: WaitingJob,
  due: Pick<DelayedTarget, 'runAt' | 'delayMs' | 'groupConcurrency'>,
): Promise<WaitingJob | undefined> {
  const { id, record } = job;
  let from = locationIn(job);
  // Only the body names the group of a ready job.
  if (record.slot !== undefined) from = withBody(from, (await store.get(layout.job(id))).kvs[0]);
  const to = { kind: 'delayed', ...due, keepsSlot: true } as const;
  const move = transition(layout, { cause: 'deferSuspect', from, to });
  const key = layout.delayedAt(due.runAt, id);
  const { responses } = await store.commit(txn({ if: move.if, then: [...move.then, get(key)] }));
  const [kv] = kvsOf(responses.slice(-1));
  return kv && { ...job, deferredTo: waitingAt(layout, key, kv) };
}
