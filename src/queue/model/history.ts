import { isConclaveError } from '../../base/errors.js';
import { get, type GetOp } from '../../store/model/operations.js';
import type { GetResult } from '../../store/model/results.js';
import { readTogether } from '../../store/read/read-together.js';
import { isUnreachable, retry } from '../../store/request/retry.js';
import type { QueueContext } from './context.js';
import { deadAt, type FinishedLocation, nextRunIn, outcomeAt } from './location.js';

/** The revisions between which something happened: after `from`, and no later than `to`. */
export interface RevisionRange {
  readonly from: bigint;
  readonly to: bigint;
}

/**
 * Finds the revision at which a key was deleted by binary search, in about 20 reads per million revisions. A
 * compacted revision counts as earlier than the deletion, and a key that was created again counts as deleted.
 */
export async function deletionOf(
  context: QueueContext,
  key: string,
  { from, to }: RevisionRange,
  signal: AbortSignal,
): Promise<bigint> {
  let [before, after] = [from, to];
  while (after - before > 1n) {
    const revision = (before + after) / 2n;
    const past = await readHistory(context, [get(key, { revision, keysOnly: true })], signal);
    const isGone = past?.[0].kvs.every(({ createRevision }) => createRevision > from);
    if (isGone) after = revision;
    else before = revision;
  }
  return after;
}

/**
 * Returns how a job finished within a span.
 *
 * @returns undefined if the job did not exist at the start of the span, and in the cases of `finishedAt`
 */
export async function finishedWithin(
  context: QueueContext,
  id: string,
  span: RevisionRange,
  signal: AbortSignal,
): Promise<FinishedLocation | undefined> {
  const key = context.layout.job(id);
  const past = await readHistory(context, [get(key, { revision: span.from, keysOnly: true })], signal);
  if (!past || past[0].kvs.length === 0) return undefined;
  return finishedAt(context, id, await deletionOf(context, key, span, signal), signal);
}

/**
 * Returns how a job finished, given the revision at which its body was deleted. If no outcome was stored, the
 * previous revision decides: the job completed if it was running and not marked as canceled.
 *
 * @returns undefined if the history is compacted, or if another application deleted the body of a running job
 */
export async function finishedAt(
  context: QueueContext,
  id: string,
  revision: bigint,
  signal: AbortSignal,
): Promise<FinishedLocation | undefined> {
  const { layout } = context;
  const before = revision - 1n;
  const reads = [
    get(layout.result(id), { revision }),
    get(layout.deadOf(id), { revision }),
    get(layout.heldOf(id), { revision }),
    get(layout.activeOf(id), { revision, keysOnly: true }),
    get(layout.activeOf(id), { revision: before, keysOnly: true }),
    get(layout.cancelOf(id), { revision: before, keysOnly: true }),
  ];
  const past = await readHistory(context, reads, signal);
  if (!past) return undefined;
  const [result, dead, held, stillActive, wasActive, wasCancelled] = past.map(({ kvs }) => kvs[0]);
  const nextRun = nextRunIn(held);
  if (result) return { ...outcomeAt(result), nextRun };
  if (dead) return { ...deadAt(dead), nextRun };
  if (stillActive) return undefined;
  return { id, state: wasActive && !wasCancelled ? 'completed' : 'cancelled', nextRun };
}

/**
 * Reads old revisions, and retries while etcd is unavailable.
 *
 * @returns undefined if a revision is compacted, or was lost because etcd was restored
 */
export async function readHistory<const Ops extends readonly GetOp[]>(
  { client }: QueueContext,
  reads: Ops,
  signal: AbortSignal,
): Promise<{ readonly [I in keyof Ops]: GetResult } | undefined> {
  const { runtime, store } = client;
  const { generation } = store;
  // Another endpoint may not have this revision yet.
  const isLagging = (error: unknown): boolean =>
    isConclaveError(error, 'FUTURE_REVISION') && store.generation === generation;
  try {
    const { results } = await retry(runtime, () => readTogether(store, reads, { signal }), {
      signal,
      shouldRetry: (error) => !signal.aborted && (isUnreachable(error) || isLagging(error)),
    });
    return results;
  } catch (error) {
    if (signal.aborted) throw signal.reason;
    if (isConclaveError(error, 'COMPACTED', 'FUTURE_REVISION')) return undefined;
    throw error;
  }
}
