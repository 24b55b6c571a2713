import { type Bytes, toBytes, toText } from '../../base/bytes.js';
import { isConclaveError } from '../../base/errors.js';
import { get, type GetOp } from '../../store/model/operations.js';
import { type GetResult, type KeyValue, kvsOf } from '../../store/model/results.js';
import { bisectDeletion, type RevisionRange } from '../../store/read/bisect-deletion.js';
import { mirror } from '../../store/read/mirror.js';
import { readTogether } from '../../store/read/read-together.js';
import { isUnreachable, retry } from '../../store/request/retry.js';
import type { QueueContext } from './context.js';
import { deadAt, type FinishedLocation, nextRunIn, outcomeAt } from './location.js';

/** How a run of a job finished, with the revisions that created and deleted its body or its result. */
export type PastRun = FinishedLocation & { readonly createRevision: bigint; readonly deleteRevision: bigint };

/** A key that existed at a revision. */
export interface Seen {
  readonly key: string;
  readonly revision: bigint;
  readonly kv: Pick<KeyValue, 'createRevision' | 'modRevision'>;
}

/** Returns the revision at which a key is deleted, even if it is created again before the watch notices. */
export async function waitForDeletion(
  context: QueueContext,
  { key, revision: start, kv: { createRevision, modRevision } }: Seen,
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

/** Finds the revision at which a key was deleted. A key that was created again counts as deleted. */
export async function deletionOf(
  context: QueueContext,
  key: string,
  span: RevisionRange,
  signal: AbortSignal,
): Promise<bigint> {
  const { to } = await bisectDeletion(span, async (revision) => {
    const past = await readHistory(context, [get(key, { revision, keysOnly: true })], signal);
    return past?.[0].kvs.some(({ createRevision }) => createRevision <= span.from);
  });
  return to;
}

/**
 * Returns how a job finished, given a span at whose start it was queued or had a result, and at whose end it is gone.
 *
 * @returns undefined if it had neither at the start, and in the cases of `finishedAt`
 */
export async function finishedWithin(
  context: QueueContext,
  id: string,
  span: RevisionRange,
  signal: AbortSignal,
): Promise<PastRun | undefined> {
  const { layout } = context;
  const resultKey = layout.result(id);
  const revision = span.from;
  const bodies = layout.bodiesOf(id).map((key) => get(key, { revision, keysOnly: true }));
  const found = await readHistory(context, [...bodies, get(resultKey, { revision })], signal);
  const [body] = kvsOf(found?.slice(0, -1) ?? []);
  const result = found?.at(-1)?.kvs[0];
  if (body) {
    const key = toText(body.key);
    return finishedAt(context, { id, key, revision: await deletionOf(context, key, span, signal) }, signal);
  }
  if (!result) return undefined;
  const deleteRevision = await deletionOf(context, resultKey, span, signal);
  // A compaction during the search can make that revision too late.
  const past = await readHistory(context, deletionReads(resultKey, deleteRevision), signal);
  if (!past || !deletedIn(past)) return undefined;
  return { ...outcomeAt(result), createRevision: result.createRevision, deleteRevision };
}

/**
 * Returns how a job finished, given the key of its body and the revision at which that was deleted. If no outcome was
 * stored, the previous revision decides: the job completed if it was running and not marked as canceled.
 *
 * @returns undefined if the history is compacted, if a restore has undone the deletion, or if it is known that another
 *   application deleted the body of a running job
 */
export async function finishedAt(
  context: QueueContext,
  { id, key, revision }: { readonly id: string; readonly key: string; readonly revision: bigint },
  signal: AbortSignal,
): Promise<PastRun | undefined> {
  const { layout, form } = context;
  const last = form.lastState(context, id, revision);
  const reads = [
    ...deletionReads(key, revision),
    get(layout.result(id), { revision }),
    get(layout.deadOf(id), { revision }),
    get(layout.heldOf(id), { revision }),
    ...last.reads,
    get(layout.cancelOf(id), { revision: revision - 1n, keysOnly: true }),
  ];
  const past = await readHistory(context, reads, signal);
  const body = past && deletedIn(past);
  if (!body) return undefined;
  const [result, dead, held, ...others] = past.slice(2).map(({ kvs }) => kvs[0]);
  const wasCancelled = others.pop();
  const run = { nextRun: nextRunIn(held), createRevision: body.createRevision, deleteRevision: revision };
  if (result) return { ...outcomeAt(result), ...run };
  if (dead) return { ...deadAt(dead), ...run };
  const state = await last.decide(body, others, signal);
  return state && { id, state: state === 'running' && !wasCancelled ? 'completed' : 'cancelled', ...run };
}

/** Returns the two reads that prove a deletion. A missing key proves nothing, because a restore erases keys too. */
export function deletionReads(key: Bytes, revision: bigint): readonly GetOp[] {
  return [revision - 1n, revision].map((at) => get(key, { revision: at, keysOnly: true }));
}

/** Returns the key that was deleted, if one was. @param results starts with the responses to `deletionReads` */
export function deletedIn([before, after]: readonly GetResult[]): KeyValue | undefined {
  return after?.count === 0 ? before?.kvs[0] : undefined;
}

/** Runs reads of old revisions in one transaction. See `fromHistory`. */
export function readHistory<const Ops extends readonly GetOp[]>(
  context: QueueContext,
  reads: Ops,
  signal: AbortSignal,
): Promise<{ readonly [I in keyof Ops]: GetResult } | undefined> {
  const revision = reads.reduce((max, read) => (read.revision > max ? read.revision : max), 0n);
  const read = async (): Promise<{ readonly [I in keyof Ops]: GetResult }> =>
    (await readTogether(context.client.store, reads, { signal })).results;
  return fromHistory(context, { revision, signal }, read);
}

/**
 * Reads old revisions up to `revision`, and retries while etcd is unavailable.
 *
 * @returns undefined if a revision is compacted, or was lost because etcd was restored
 */
export async function fromHistory<T>(
  { client: { runtime, store } }: QueueContext,
  { revision, signal }: { readonly revision: bigint; readonly signal: AbortSignal },
  read: () => Promise<T>,
): Promise<T | undefined> {
  const { highWater } = store.context;
  // Another endpoint may not have this revision yet. A restore, before or during this call, lowers the known revision.
  const isLagging = (error: unknown): boolean => {
    if (!isConclaveError(error, 'FUTURE_REVISION')) return false;
    highWater.onStaleResponse(); // this client may send no other request that would detect the restore
    return revision <= highWater.latest.revision;
  };
  try {
    return await retry(runtime, read, {
      signal,
      shouldRetry: (error) => !signal.aborted && (isUnreachable(error) || isLagging(error)),
    });
  } catch (error) {
    if (signal.aborted) throw signal.reason;
    if (isConclaveError(error, 'COMPACTED', 'FUTURE_REVISION')) return undefined;
    throw error;
  }
}
