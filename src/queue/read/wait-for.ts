import { toBytes } from '../../base/bytes.js';
import { NotFoundError } from '../../base/errors.js';
import type { Wait, WaitOptions } from '../../base/wait.js';
import { withWait } from '../../core/context/with-wait.js';
import { get } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { mirror } from '../../store/read/mirror.js';
import { isUnavailable, retry } from '../../store/request/retry.js';
import type { QueueContext } from '../model/context.js';
import { deletionOf, finishedAt, readHistory } from '../model/history.js';
import { type FinishedLookup, locateFinished } from '../model/locate.js';
import { type JobEnd, jobEndOf } from './job-info.js';

/** A key that existed at a revision. */
interface Seen {
  readonly revision: bigint;
  readonly kv: Pick<KeyValue, 'createRevision' | 'modRevision'>;
}

/**
 * See `Queue.waitFor`. The transaction that finishes a job deletes its body, so this watches that key and
 * reads the outcome at the revision of the deletion, where a later run cannot have replaced it yet.
 */
export async function waitFor(context: QueueContext, id: string, options: WaitOptions): Promise<JobEnd> {
  const { client, layout } = context;
  const title = `${layout.title}: waitFor ${JSON.stringify(id)}`;
  const key = layout.job(id); // rejects an invalid id before any I/O
  return withWait(client, options, title, async (wait) => {
    const { signal } = wait;
    let found = await find(context, id, wait);
    const { nextRun } = found.location;
    if (!found.body && !nextRun && found.location.state === 'absent')
      throw new NotFoundError(
        `${title}: there is no such job, or its outcome was not retained. Jobs enqueued with an id are retained for keepMs, and dead letters for keepDeadMs.`,
      );
    wait.setReason('the job has not finished');
    if (wait.immediate && (found.body ?? nextRun)) throw wait.timeout();
    if (nextRun) found = await waitForNextRun(context, id, { revision: found.revision, kv: nextRun }, wait);
    while (found.body) {
      const deletedAt = await waitForDeletion(context, key, { ...found, kv: found.body }, signal);
      const finished = await finishedAt(context, id, deletedAt, signal);
      if (finished) return jobEndOf(finished);
      found = await find(context, id, wait); // the history is compacted, but the outcome may be retained
    }
    if (found.location.state !== 'absent') return jobEndOf(found.location);
    throw new NotFoundError(
      `${title}: the job finished while etcd could not be watched, and its outcome was not retained. ` +
        'Give jobs an id, and set keepMs longer than the longest etcd outage you expect.',
    );
  });
}

function find(context: QueueContext, id: string, { signal, immediate }: Wait): Promise<FinishedLookup> {
  return retry(context.client.runtime, () => locateFinished(context, id, signal), {
    signal,
    shouldRetry: (error) => !immediate && !signal.aborted && isUnavailable(error),
  });
}

/**
 * Waits until a pending next run is enqueued or dropped. It was enqueued, or superseded by a later value, if
 * the transaction that deleted its key also wrote the job's body.
 */
async function waitForNextRun(
  context: QueueContext,
  id: string,
  seen: Seen,
  wait: Wait,
): Promise<FinishedLookup> {
  const { layout } = context;
  const revision = await waitForDeletion(context, layout.heldOf(id), seen, wait.signal);
  // The previous revision is read too: if it is compacted, the deletion may have been earlier.
  const reads = [revision, revision - 1n].map((at) => get(layout.job(id), { revision: at, keysOnly: true }));
  const past = await readHistory(context, reads, wait.signal);
  const absent = { id, state: 'absent' } as const;
  if (past) {
    const body = past[0]?.kvs[0];
    if (body?.modRevision === revision) return { revision, body, location: absent };
    return { revision, body: undefined, location: { id, state: 'cancelled' } };
  }
  // Without the history, a retained outcome could belong to the earlier run. Only a newer job is conclusive.
  const found = await find(context, id, wait);
  const isNewer = found.body !== undefined && found.body.createRevision > seen.revision;
  return isNewer ? found : { revision, body: undefined, location: absent };
}

/** Returns the revision at which a key is deleted, even if it is created again before the watch notices. */
async function waitForDeletion(
  context: QueueContext,
  key: string,
  { revision: start, kv: { createRevision, modRevision } }: Seen,
  signal: AbortSignal,
): Promise<bigint> {
  const kv = {
    key: toBytes(key),
    value: new Uint8Array(),
    createRevision,
    modRevision,
    version: 1n,
    lease: 0n,
  };
  const options = { signal, known: { revision: start, kvs: [kv] }, keysOnly: true, latestOnly: true };
  let from = start;
  for await (const { kvs, revision, readAt } of mirror(context.client.store, key, options)) {
    if (kvs[0]?.createRevision === createRevision) from = revision;
    else if (readAt === undefined && kvs.length === 0) return revision;
    else return deletionOf(context, key, { from, to: revision }, signal);
  }
  throw signal.reason;
}
