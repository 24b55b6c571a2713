import { toText } from '../../base/bytes.js';
import { NotFoundError } from '../../base/errors.js';
import type { Wait, WaitOptions } from '../../base/wait.js';
import { withWait } from '../../core/context/with-wait.js';
import { get } from '../../store/model/operations.js';
import { kvsOf } from '../../store/model/results.js';
import { isUnavailable, retry } from '../../store/request/retry.js';
import type { QueueContext } from '../model/context.js';
import {
  deletedIn,
  deletionOf,
  deletionReads,
  finishedAt,
  finishedWithin,
  type PastRun,
  readHistory,
  type Seen,
  waitForDeletion,
} from '../model/history.js';
import { type FinishedLookup, locateFinished } from '../model/locate.js';
import { revisionOfEnqueue } from '../model/own-enqueues.js';
import { bodyIn } from '../model/records.js';
import { detectGroupDeadlock } from '../worker/own-group-wait.js';
import { type JobEnd, jobEndOf } from './job-info.js';

/**
 * See `Queue.waitFor`. The transaction that finishes a job deletes its body, so this watches that key and
 * reads the outcome at the revision of the deletion, where a later run cannot have replaced it yet.
 */
export async function waitFor(context: QueueContext, id: string, options: WaitOptions): Promise<JobEnd> {
  const { client, layout } = context;
  layout.job(id); // rejects an invalid id before any I/O
  const title = `${layout.title}: waitFor ${JSON.stringify(id)}`;
  return withWait(client, options, title, async (wait) => {
    const { signal } = wait;
    using _detection = detectGroupDeadlock(layout, id);
    let found = await find(context, id, wait);
    const { nextRun } = found.location;
    wait.setReason('the job has not finished');
    if (wait.immediate && (found.body ?? nextRun)) throw wait.timeout();
    const { generation } = client.store;
    const unknownOutcome = async (awaited: Seen): Promise<Error> =>
      new NotFoundError(
        client.store.generation !== generation || (await isErased(context, awaited, signal))
          ? `${title}: etcd was restored from a snapshot or re-created during the wait, so the job's outcome is unknown. ` +
              'Enqueue the job again if it still has to run.'
          : `${title}: the job is gone, and its outcome is unknown. Either etcd was restored from a snapshot that lacks ` +
              'the job, or the job finished while etcd could not be watched and its outcome was not retained. To retain ' +
              'outcomes, give jobs an id, and set keepMs longer than the longest etcd outage you expect.',
      );
    if (nextRun) {
      const pending = { key: layout.heldOf(id), revision: found.revision, kv: nextRun };
      const next = await waitForNextRun(context, id, pending, wait);
      if (!next) throw await unknownOutcome(pending);
      found = next;
    }
    while (found.body) {
      const key = toText(found.body.key);
      const run = { key, revision: found.revision, kv: found.body };
      const revision = await waitForDeletion(context, run, signal);
      const finished = await finishedAt(context, { id, key, revision }, signal);
      if (finished?.createRevision === run.kv.createRevision) return jobEndOf(finished);
      found = await find(context, id, wait); // the history is gone, but the outcome may be retained
      // After a restore, an earlier or a later job with this id can take the place of this one.
      const since = [found.since, finished?.createRevision ?? found.since];
      if (
        since.some((revision) => revision < run.kv.createRevision) ||
        (await isErased(context, run, signal))
      )
        throw await unknownOutcome(run);
    }
    if (found.location.state !== 'absent') return jobEndOf(found.location);
    const outcome = await outcomeSinceEnqueue(context, id, found.revision, signal);
    if (outcome) return outcome;
    throw new NotFoundError(
      `${title}: there is no such job, or its outcome was not retained. Jobs enqueued with an id are retained for keepMs, and dead letters for keepDeadMs.`,
    );
  });
}

/**
 * Finds in etcd's history how a job that this client enqueued has finished without storing an outcome.
 *
 * @param goneAt a revision at which the job has no keys
 * @returns undefined if the enqueue is forgotten or compacted, or if an outcome was dropped, has expired or was deleted
 */
async function outcomeSinceEnqueue(
  context: QueueContext,
  id: string,
  goneAt: bigint,
  signal: AbortSignal,
): Promise<JobEnd | undefined> {
  const { layout } = context;
  let from = revisionOfEnqueue(context, id);
  while (from !== undefined && from < goneAt) {
    const run = await finishedWithin(context, id, { from, to: goneAt }, signal);
    if (!run) return undefined;
    if (!run.nextRun && run.state !== 'dead') {
      const isLost = run.finishedAt !== undefined || (await mayHaveDroppedResult(context, run, signal));
      return isLost ? undefined : jobEndOf(run);
    }
    // The transaction that deletes a pending next run or a dead letter may enqueue the job again.
    const key = run.nextRun ? layout.heldOf(id) : layout.deadOf(id);
    from = await deletionOf(context, key, { from: run.deleteRevision, to: goneAt }, signal);
  }
  return undefined;
}

/**
 * Checks whether a run that stored no outcome may have had a result. A worker stores the outcome of a job that has a
 * chosen id or was canceled, unless `keepMs` is 0 or etcd is over quota.
 */
async function mayHaveDroppedResult(
  context: QueueContext,
  { id, state, deleteRevision }: PastRun,
  signal: AbortSignal,
): Promise<boolean> {
  const { layout } = context;
  const keys = state === 'cancelled' ? [layout.cancelOf(id)] : layout.bodiesOf(id);
  const reads = keys.map((key) => get(key, { revision: deleteRevision - 1n }));
  const past = await readHistory(context, reads, signal);
  const [kv] = kvsOf(past ?? []);
  if (state === 'cancelled') return !past || kv !== undefined; // without a marker, it was waiting
  const body = bodyIn(kv);
  return !body || body.isNamed === true || body.keepMs === 0;
}

/** Checks whether etcd's history lacks the creation of a key, which only a restore can cause. False if it is unreadable. */
async function isErased(context: QueueContext, { key, kv }: Seen, signal: AbortSignal): Promise<boolean> {
  const past = await readHistory(
    context,
    [get(key, { revision: kv.createRevision, keysOnly: true })],
    signal,
  );
  return past !== undefined && past[0].kvs[0]?.createRevision !== kv.createRevision;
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
 *
 * @returns undefined if it is unknown what became of the run
 */
async function waitForNextRun(
  context: QueueContext,
  id: string,
  seen: Seen,
  wait: Wait,
): Promise<FinishedLookup | undefined> {
  const { createRevision } = seen.kv;
  const revision = await waitForDeletion(context, seen, wait.signal);
  const reads = [
    ...deletionReads(seen.key, revision),
    ...context.layout.bodiesOf(id).map((key) => get(key, { revision, keysOnly: true })),
  ];
  const past = await readHistory(context, reads, wait.signal);
  if (past && deletedIn(past)?.createRevision === createRevision) {
    const [body] = kvsOf(past.slice(2));
    const deletion = { revision, since: revision };
    if (body?.modRevision === revision) return { ...deletion, body, location: { id, state: 'absent' } };
    return { ...deletion, body: undefined, location: { id, state: 'cancelled' } };
  }
  const found = await find(context, id, wait);
  const kv = found.location.nextRun; // it is the same run if a restore has undone the deletion
  if (kv?.createRevision === createRevision)
    return waitForNextRun(context, id, { ...seen, revision: found.revision, kv }, wait);
  // Without the history, a retained outcome could belong to the earlier run. Only a newer job is conclusive.
  const isNewer = found.body !== undefined && found.since > seen.revision;
  return isNewer && !(await isErased(context, seen, wait.signal)) ? found : undefined;
}
