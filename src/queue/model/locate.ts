import { toText } from '../../base/bytes.js';
import { isConclaveError } from '../../base/errors.js';
import { raceSignal } from '../../base/wait.js';
import { get, type GetOp, prefix } from '../../store/model/operations.js';
import { type GetResult, type KeyValue, kvsOf } from '../../store/model/results.js';
import type { ReadBatcher } from '../../store/read/read-batcher.js';
import { readTogether } from '../../store/read/read-together.js';
import type { QueueContext } from './context.js';
import type { QueueLayout } from './keys.js';
import {
  type AbsentLocation,
  type AtRevision,
  deadAt,
  type FinishedLocation,
  type Located,
  type LocateOptions,
  nextRunIn,
  outcomeAt,
  runningAt,
  waitingAt,
  withBody,
} from './location.js';
import { bodyIn } from './records.js';

/** The part of a `QueueContext` that `locate` needs. */
export interface LocateContext extends Pick<QueueContext, 'layout'> {
  readonly client: Pick<QueueContext['client'], 'store' | 'closing'>;
  /** Combines the reads for the jobs of one call. Calls do not share it, because another's values may be large. */
  readonly batcher?: ReadBatcher | undefined;
}

/**
 * Finds a job at one revision, with its body and its pending next run. Costs one read, or two for a job that
 * is ready, grouped or delayed.
 *
 * @throws TypeError or RangeError for an invalid id, before any I/O
 * @throws ConflictError if a newer version of Conclave wrote the job
 */
export function locate(context: LocateContext, id: string, options: LocateOptions = {}): Promise<Located> {
  return despiteCompaction(() => locateOnce(context, id, options));
}

/** Repeats a lookup whose second read is at the revision of its first. */
export async function despiteCompaction(lookUp: () => Promise<Located>): Promise<Located> {
  for (;;) {
    try {
      return await lookUp();
    } catch (error) {
      // This also fails a first read that shares a request with the second read of another job.
      if (!isConclaveError(error, 'COMPACTED')) throw error;
    }
  }
}

async function locateOnce(
  context: LocateContext,
  id: string,
  { signal, also = [] }: LocateOptions,
): Promise<Located> {
  const { client, layout } = context;
  const reads = [
    get(layout.job(id)),
    get(layout.placeOf(id)),
    get(layout.activeOf(id)),
    get(prefix(layout.claimsOf(id))),
    get(layout.cancelOf(id), { keysOnly: true }),
    ...finishedReads(layout, id),
    ...also,
  ];
  client.closing.throwIfAborted();
  const { revision, results } = await readFor(context, reads, signal);
  const read = { revision, also: kvsOf(results.slice(reads.length - also.length))[0] };
  const [body, pointer, active, claim, marker, held] = results.map(({ kvs }) => kvs[0]);
  if (!body) return { ...read, location: finishedIn(id, results.slice(5)) };
  const nextRun = nextRunIn(held);
  const running = active && withBody(runningAt(active, claim), body);
  if (running) return { ...read, location: { ...running, nextRun, isCancelled: marker !== undefined } };
  // The key is unknown if another application overwrote the body.
  const key = (pointer ? toText(pointer.value) : bodyIn(body)?.place) ?? '';
  if (!waitingAt(layout, key, undefined)) return { ...read, location: { id, state: 'absent' } };
  const kv = key === layout.heldOf(id) ? held : await readRecord(context, key, { signal, revision });
  const waiting = waitingAt(layout, key, kv);
  return { ...read, location: waiting ? { ...withBody(waiting, body), nextRun } : { id, state: 'absent' } };
}

async function readRecord(
  { client, batcher }: LocateContext,
  key: string,
  { signal, revision }: { readonly signal: AbortSignal | undefined; readonly revision: bigint },
): Promise<KeyValue | undefined> {
  if (!batcher) return (await client.store.get(key, { signal, revision })).kvs[0];
  return (await raceSignal(batcher.read([get(key, { revision })]), signal)).results[0]?.kvs[0];
}

export function readFor(
  { client, batcher }: LocateContext,
  reads: readonly GetOp[],
  signal: AbortSignal | undefined,
): Promise<{ readonly revision: bigint; readonly results: readonly GetResult[] }> {
  return batcher ? raceSignal(batcher.read(reads), signal) : readTogether(client.store, reads, { signal });
}

/** What `locateFinished` found. */
export interface FinishedLookup extends AtRevision<FinishedLocation | AbsentLocation> {
  /** The key of the body, without its value, if the job is unfinished. Only `location.nextRun` applies then. */
  readonly body: KeyValue | undefined;
  /** The revision at which the body was created, or else the outcome was written. It is 0 if there is neither. */
  readonly since: bigint;
}

/** Finds out whether a job has finished, and how, in one read that does not transfer its body. */
export async function locateFinished(
  { client, layout }: QueueContext,
  id: string,
  signal: AbortSignal,
): Promise<FinishedLookup> {
  const bodies = layout.bodiesOf(id).map((key) => get(key, { keysOnly: true }));
  const reads = [...bodies, ...finishedReads(layout, id)];
  const { revision, results } = await readTogether(client.store, reads, { signal });
  const [body] = kvsOf(results.slice(0, bodies.length));
  const finished = results.slice(bodies.length);
  const [, dead, result, cancelled, kept] = finished.map(({ kvs }) => kvs[0]);
  const since = body?.createRevision ?? (dead ?? result ?? cancelled ?? kept)?.modRevision ?? 0n;
  return { revision, body, since, location: finishedIn(id, finished) };
}

/** Returns the reads for `finishedIn`. */
export function finishedReads(layout: QueueLayout, id: string): readonly GetOp[] {
  return [
    get(layout.heldOf(id)),
    get(layout.deadOf(id)),
    get(layout.result(id)),
    get(layout.cancelledOf(id)),
    get(layout.keptOf(id)),
  ];
}

export function finishedIn(id: string, results: readonly GetResult[]): FinishedLocation | AbsentLocation {
  const [held, dead, retained, cancelled, kept] = results.map(({ kvs }) => kvs[0]);
  const nextRun = nextRunIn(held);
  if (dead) return { ...deadAt(dead), nextRun };
  if (retained) return { ...outcomeAt(retained), nextRun };
  if (cancelled) return { ...outcomeAt(cancelled), state: 'cancelled', nextRun };
  return kept ? { ...outcomeAt(kept), nextRun } : { id, state: 'absent', nextRun };
}

/**
 * The state of an existing job with the same id: waiting, running, in the dead-letter queue, or finished less
 * than `keepMs` ago.
 */
export type KnownJobState = 'waiting' | 'running' | 'dead' | 'ended';

/** Returns the reads that explain why an id is taken. They transfer no values. The first one reads the body. */
export function knownStateReads(layout: QueueLayout, id: string, revision = 0n): readonly GetOp[] {
  const keys = [layout.job(id), layout.activeOf(id), layout.heldOf(id), layout.deadOf(id)];
  return keys.map((key) => get(key, { keysOnly: true, revision }));
}

/** @param results the responses to `knownStateReads` */
export function knownStateIn(results: readonly GetResult[]): KnownJobState {
  const [body, active, held, dead] = results.map(({ kvs }) => kvs.length > 0);
  if (body && active) return 'running';
  if (body || held) return 'waiting';
  return dead ? 'dead' : 'ended';
}
