import { isConclaveError, NotFoundError } from '../../base/errors.js';
import type { WaitOptions } from '../../base/wait.js';
import { withWait } from '../../hold/with-wait.js';
import { mirror } from '../../store/read/mirror.js';
import { get, type GetOp } from '../../store/model/operations.js';
import { readTogether } from '../../store/read/read-together.js';
import type { GetResult, KeyValue } from '../../store/model/results.js';
import { isUnavailable, retry } from '../../store/request/retry.js';
import type { FailedAttempt } from '../model/attempts.js';
import { decode } from '../model/records.js';
import type { DeadReason, DeadRecord, EndRecord } from '../model/moves.js';
import type { QueueContext } from '../model/context.js';

/** The outcome of a finished job. */
export type JobEnd<Result = unknown> =
  /** A worker completed the job. */
  | { readonly state: 'completed'; readonly result: Result | undefined }
  /**
   * The job is in the dead-letter queue, and `error` is its most recent error. `Queue.get` also returns
   * `errors`; see `DeadLetter`.
   */
  | {
      readonly state: 'dead';
      readonly reason: DeadReason;
      readonly error: string | undefined;
      readonly errors?: readonly FailedAttempt[];
    }
  /** The job was canceled while waiting, or it was canceled while running and its worker stopped. */
  | { readonly state: 'cancelled' };

/**
 * See `Queue.waitFor`. Every end of a job deletes `job/<id>`, in the transaction that writes how it ended: so that key is
 * followed once the job was seen there, and the end is read at the revision of its deletion.
 */
export async function waitFor(context: QueueContext, id: string, options: WaitOptions): Promise<JobEnd> {
  const { connection, layout } = context;
  const { runtime, store } = connection;
  const title = `${layout.title}: waitFor ${JSON.stringify(id)}`;
  const key = layout.job(id); // a bad id is an error before any I/O
  return withWait(connection, options, title, async (wait) => {
    const { signal } = wait;
    /** The latest revision at which the job was there. */
    let seenAt: bigint | undefined;
    while (true) {
      const found = await retry(runtime, () => find(context, id, signal), {
        signal,
        shouldRetry: (error) => !wait.immediate && !signal.aborted && isUnavailable(error),
      });
      const end = endIn(found);
      if (end) return end;
      if (!found.job) {
        if (seenAt === undefined)
          throw new NotFoundError(
            `${title}: there is no such job, or its outcome was not retained. Jobs enqueued with an id are retained for keepMs.`,
          );
        const goneAt = await deletionOf(context, id, { from: seenAt, to: found.revision }, signal);
        const endThen = await endAt(context, id, goneAt, signal);
        if (endThen) return endThen;
        throw new NotFoundError(
          `${title}: the job finished while etcd could not be watched, and its outcome was not retained. ` +
            'Give jobs an id, and set keepMs longer than the longest etcd outage you expect.',
        );
      }
      if (wait.immediate) throw wait.timeout();
      seenAt = found.revision;
      const known = { revision: found.revision, kvs: [found.job] };
      const states = mirror(store, key, { signal, known, keysOnly: true, latestOnly: true });
      for await (const { kvs, revision, readAt } of states) {
        if (kvs.length > 0) {
          seenAt = revision;
          continue;
        }
        // Only a deletion that was watched tells at which revision it was.
        const endThen = readAt === undefined ? await endAt(context, id, revision, signal) : undefined;
        if (endThen) return endThen;
        break;
      }
    }
  });
}

/** What there is of a job and its end, all at one revision. */
export interface Found {
  readonly revision: bigint;
  readonly job: KeyValue | undefined;
  readonly result: KeyValue | undefined;
  readonly dead: KeyValue | undefined;
  readonly cancelled: KeyValue | undefined;
}

async function find(context: QueueContext, id: string, signal: AbortSignal): Promise<Found> {
  const [found] = await findAll(context, [id], signal);
  if (!found) throw new TypeError('nothing was read');
  return found;
}

/** @param ids up to 30 */
export async function findAll(
  { connection, layout }: QueueContext,
  ids: readonly string[],
  signal: AbortSignal,
): Promise<readonly Found[]> {
  const reads = ids.flatMap((id) => [
    get(layout.job(id), { keysOnly: true }),
    get(layout.result(id)),
    get(layout.deadOf(id)),
    get(layout.cancelledOf(id), { keysOnly: true }),
  ]);
  const { revision, results } = await readTogether(connection.store, reads, { signal });
  return ids.map((_, i) => {
    const [job, result, dead, cancelled] = results.slice(4 * i, 4 * i + 4).map(({ kvs }) => kvs[0]);
    return { revision, job, result, dead, cancelled };
  });
}

/** @throws ConflictError if a newer version of this library wrote it */
export function endIn({ job, result, dead, cancelled }: Omit<Found, 'revision'>): JobEnd | undefined {
  if (job) return undefined; // also a dead letter that is tried again
  if (result) return asEnd(result);
  if (dead) return asDead(dead);
  return cancelled && { state: 'cancelled' };
}

/** @throws ConflictError if a newer version of this library wrote it */
export function asEnd(kv: KeyValue): JobEnd {
  const { state, result } = (decode(kv) ?? {}) as Partial<EndRecord>;
  return state === 'cancelled' ? { state } : { state: 'completed', result };
}

/** @throws ConflictError if a newer version of this library wrote it */
export function asDead(kv: KeyValue): JobEnd & { readonly state: 'dead' } {
  const { reason = 'unreadable', record } = (decode(kv) ?? {}) as Partial<DeadRecord>;
  return { state: 'dead', reason, error: record?.error };
}

/** Between which revisions something happened: not yet at `from`, but at `to`. */
export interface Span {
  readonly from: bigint;
  readonly to: bigint;
}

/**
 * The revision at which a job was deleted that no watch has told of: looked for by halves, so about 20 reads for a million
 * revisions. What is compacted away counts as before.
 */
async function deletionOf(
  context: QueueContext,
  id: string,
  { from, to }: Span,
  signal: AbortSignal,
): Promise<bigint> {
  if (to - from <= 1n) return to;
  const revision = (from + to) / 2n;
  const job = get(context.layout.job(id), { revision, keysOnly: true });
  const then = await readPast(context, [job], signal);
  const isGone = then !== undefined && then[0].kvs.length === 0;
  return deletionOf(context, id, isGone ? { from, to: revision } : { from: revision, to }, signal);
}

/**
 * How a job has ended that was in the queue at one revision, and was not at a later one.
 *
 * @returns undefined as `endAt`; or if it was not there
 */
export async function endWithin(
  context: QueueContext,
  id: string,
  span: Span,
  signal: AbortSignal,
): Promise<JobEnd | undefined> {
  const job = get(context.layout.job(id), { revision: span.from, keysOnly: true });
  const then = await readPast(context, [job], signal);
  if (!then || then[0].kvs.length === 0) return undefined;
  return endAt(context, id, await deletionOf(context, id, span, signal), signal);
}

/**
 * How a job has ended that was deleted at this revision. What is not kept is told from what was there just before: of two
 * that leave nothing, one that was not being worked on, or was wanted to stop, was cancelled.
 *
 * @returns undefined if that is compacted away, or if the job did not end: another program has deleted its body
 */
export async function endAt(
  context: QueueContext,
  id: string,
  revision: bigint,
  signal: AbortSignal,
): Promise<JobEnd | undefined> {
  const { layout } = context;
  const before = revision - 1n;
  const reads = [
    get(layout.result(id), { revision }),
    get(layout.deadOf(id), { revision }),
    get(layout.activeOf(id), { revision, keysOnly: true }),
    get(layout.activeOf(id), { revision: before, keysOnly: true }),
    get(layout.cancelOf(id), { revision: before, keysOnly: true }),
  ] as const;
  const then = await readPast(context, reads, signal);
  if (!then) return undefined;
  const [ends, dead, stillActive, active, cancel] = then;
  const end = endIn({ job: undefined, result: ends.kvs[0], dead: dead.kvs[0], cancelled: undefined });
  if (end) return end;
  if (stillActive.kvs.length > 0) return undefined;
  const wasWanted = active.kvs.length > 0 && cancel.kvs.length === 0;
  return wasWanted ? { state: 'completed', result: undefined } : { state: 'cancelled' };
}

/**
 * Goes on while the store is away, for later there may be less to see: a dead letter may be dropped.
 *
 * @returns undefined if it is compacted away
 */
async function readPast<const Ops extends readonly GetOp[]>(
  { connection }: QueueContext,
  reads: Ops,
  signal: AbortSignal,
): Promise<{ readonly [I in keyof Ops]: GetResult } | undefined> {
  const { runtime, store } = connection;
  try {
    const { results } = await retry(runtime, () => readTogether(store, reads, { signal }), {
      signal,
      // Another endpoint may not have this revision yet.
      shouldRetry: (error) => !signal.aborted && isConclaveError(error, 'UNAVAILABLE', 'FUTURE_REVISION'),
    });
    return results;
  } catch (error) {
    if (signal.aborted) throw signal.reason;
    if (isConclaveError(error, 'COMPACTED')) return undefined;
    throw error;
  }
}
