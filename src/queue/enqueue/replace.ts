import { sleep } from '../../base/runtime.js';
import { commitExactlyOnceAcrossSessions } from '../../hold/exactly-once.js';
import { withStoreTimeout } from '../../hold/with-store-timeout.js';
import { compare, get, put } from '../../store/model/operations.js';
import { kvsOf } from '../../store/model/results.js';
import { backoffMs, conflictBackoff } from '../../store/request/retry.js';
import { changeWaiting } from '../manage/change.js';
import type { NextRunRecord } from '../model/held.js';
import { encode, freshRecord } from '../model/records.js';
import type { PreparedJob } from '../model/prepare-job.js';
import type { QueueContext } from '../model/context.js';

/** What has come of it: the group of a job that waits may have got one that can run. */
interface Replaced {
  readonly was: 'waiting' | 'running';
  readonly group: string | undefined;
}

/**
 * See `EnqueueOptions.replace`: for a job whose id is in the queue. One that waits gets the new value and time. One that runs is
 * followed by another run; a later call replaces that.
 *
 * @returns undefined if no job of this id is in the queue any more
 */
export async function replaceJob(context: QueueContext, job: PreparedJob): Promise<Replaced | undefined> {
  const { connection, layout } = context;
  const { id, body, runAt, delayMs } = job;
  const change = { snapshot: body, runAt, delayMs, isLatest: true };
  const next: NextRunRecord = { ...freshRecord, next: body, ...(runAt !== undefined && { runAt }) };
  return withStoreTimeout(connection, `${layout.title}: enqueue`, async (wait) => {
    const { signal } = wait;
    for (let failures = 0; ; failures++) {
      const changed = await changeWaiting(context, id, change, signal);
      if (changed) return { was: 'waiting', group: changed.group };
      const { isDone, responses = [] } = await commitExactlyOnceAcrossSessions(
        connection,
        {
          if: [compare.createRevision(layout.activeOf(id), '>', 0n)],
          then: [put(layout.heldOf(id), encode(next))],
          else: [get(layout.job(id), { keysOnly: true })],
        },
        signal,
      );
      if (isDone) return { was: 'running', group: undefined };
      if (kvsOf(responses).length === 0) return undefined;
      wait.waitReason =
        ': the job with this id keeps changing state, or another application deleted its queue entry. Nothing was changed. Retry the call, or cancel the job.';
      await sleep(connection.runtime, backoffMs(connection.runtime, failures, conflictBackoff), { signal });
    }
  });
}
