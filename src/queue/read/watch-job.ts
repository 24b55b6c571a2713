import { toBytes, toText } from '../../base/bytes.js';
import { serializable } from '../../base/serializable.js';
import { get, prefix } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { mirrorChanges } from '../../store/read/mirror.js';
import { isUnreachable, retry } from '../../store/request/retry.js';
import type { QueueContext } from '../model/context.js';
import { deletedIn, deletionReads, finishedAt, readHistory } from '../model/history.js';
import type { QueueLayout } from '../model/keys.js';
import { type AtRevision, locate } from '../model/locate.js';
import {
  type DeadLocation,
  type FinishedLocation,
  isUnfinished,
  isWaiting,
  type JobLocation,
  runningAt,
  type RunningLocation,
  waitingAt,
  type WaitingLocation,
  withBody,
} from '../model/location.js';
import { bodyIn } from '../model/records.js';
import {
  enqueueEvent,
  finishEvent,
  type JobEvent,
  progressEvent,
  requeueEvent,
  startEvent,
} from './job-events.js';
import { type FinishedJob, jobAt, type JobInfo } from './job-info.js';

/** An event that `Queue.events` yields for a single job. */
export type JobStreamEvent<Value = unknown, Result = unknown> = { readonly revision: bigint } & (
  | Exclude<JobEvent<Result>, { readonly kind: 'cancelling' | 'retried' | 'dropped' }>
  /**
   * The first event, with what `Queue.get` returns at this revision. It is repeated only in place of events
   * that can no longer be read, for example because etcd compacted them.
   */
  | {
      readonly kind: 'state';
      readonly id: string;
      readonly job: JobInfo<Value> | FinishedJob<Result> | undefined;
    }
);

/**
 * Streams the events of one job, until it has finished and has no pending next run.
 *
 * No key range contains the keys of only one job, and etcd does not order events across watches. So this
 * watches the one key that the job's next move must delete, and reads where the job went at that revision.
 */
export async function* watchJob(
  context: QueueContext,
  id: string,
  signal: AbortSignal,
): AsyncGenerator<JobStreamEvent, void, undefined> {
  while (true) {
    const found = await retry(context.client.runtime, () => locate(context, id, { signal }), {
      signal,
      shouldRetry: (error) => !signal.aborted && isUnreachable(error),
    });
    const { generation } = context.client.store;
    yield serializable({ revision: found.revision, id, kind: 'state', job: jobAt(found.location) });
    if ((yield* eventsAfter(context, { ...found, generation }, signal)) === 'finished') return;
  }
}

async function* eventsAfter(
  context: QueueContext,
  { location, revision, generation }: AtRevision<JobLocation> & { readonly generation: number },
  signal: AbortSignal,
): AsyncGenerator<JobStreamEvent, 'finished' | 'missed', undefined> {
  // etcd may be restored while the consumer handles an event, and the stream would then await a future revision.
  const isRestored = (): boolean => context.client.store.generation !== generation;
  while (true) {
    const kv = keyToWatch(context.layout, location);
    if (!kv) return 'finished';
    if (isRestored()) return 'missed';
    const movedAt = yield* progressUntilDeleted(context, { location, revision, kv }, signal);
    if (movedAt === undefined || isRestored()) return 'missed';
    const next = await locateAfterMove(context, location, { key: kv.key, revision: movedAt }, signal);
    if (!next) return 'missed';
    const event = eventBetween(location, next, movedAt);
    if (event) yield serializable(event);
    location = next;
    revision = movedAt;
  }
}

/** Returns the key that the job's next move deletes, or undefined if nothing is left to run. */
function keyToWatch(layout: QueueLayout, location: JobLocation): KeyValue | undefined {
  const { id, nextRun } = location;
  if (!isUnfinished(location)) return nextRun && withoutValue(layout.heldOf(id), nextRun.modRevision);
  if (location.state === 'running' && location.claim) return location.claim.kv;
  return location.modRevision === 0n ? undefined : withoutValue(location.key, location.modRevision);
}

/** A mirror compares only the key and the mod revision of a state that it is given. */
function withoutValue(key: string, modRevision: bigint): KeyValue {
  const value = new Uint8Array();
  return { key: toBytes(key), value, modRevision, createRevision: modRevision, version: 1n, lease: 0n };
}

/**
 * Watches a key, and yields its updates as progress if it is a claim.
 *
 * @returns the revision at which the key was deleted, or undefined if a change was missed
 */
async function* progressUntilDeleted(
  { client }: QueueContext,
  { location, revision: start, kv }: AtRevision<JobLocation> & { readonly kv: KeyValue },
  signal: AbortSignal,
): AsyncGenerator<JobStreamEvent, bigint | undefined, undefined> {
  const isClaim = location.state === 'running' && location.claim !== undefined;
  const options = { signal, known: { revision: start, kvs: [kv] }, keysOnly: true };
  let seen = kv.modRevision;
  for await (const { revision, events, kvs } of mirrorChanges(client.store, kv.key, options)) {
    const [current] = kvs.values();
    if (!events && current?.modRevision !== seen) return undefined;
    if (!current) return revision;
    seen = current.modRevision;
    if (events && isClaim) yield serializable({ revision, ...progressEvent(location.id, current) });
  }
  throw signal.reason;
}

/**
 * Finds a job at the revision at which it left `from`. If `from` is finished, its pending
 * next run moved, and only then is the body transferred. Costs one read if the job is running, and otherwise two.
 *
 * @returns undefined if the history is compacted, if a restore has undone the move, if the job made another move
 *   first, or if another application changed its keys
 */
async function locateAfterMove(
  context: QueueContext,
  from: JobLocation,
  { key: watched, revision }: { readonly key: Uint8Array; readonly revision: bigint },
  signal: AbortSignal,
): Promise<WaitingLocation | RunningLocation | FinishedLocation | undefined> {
  const { layout } = context;
  const { id } = from;
  if (from.state === 'dead' && !(await isDeadAt(context, from, revision - 1n, signal))) return undefined;
  const reads = [
    ...deletionReads(watched, revision),
    get(layout.job(id), { revision, keysOnly: isUnfinished(from) }),
    get(layout.placeOf(id), { revision }),
    get(layout.activeOf(id), { revision }),
    get(prefix(layout.claimsOf(id)), { revision }),
  ];
  const past = await readHistory(context, reads, signal);
  if (!past || !deletedIn(past)) return undefined;
  const [body, pointer, active, claim] = past.slice(2).map(({ kvs }) => kvs[0]);
  if (!body)
    return isUnfinished(from) ? finishedAt(context, id, revision, signal) : { id, state: 'cancelled' };
  if (active) return runningAt(active, claim);
  const key = pointer ? toText(pointer.value) : bodyIn(body)?.place;
  if (!key?.startsWith(layout.prefix)) return undefined;
  const kv = (await readHistory(context, [get(key, { revision })], signal))?.[0].kvs[0];
  const waiting = kv && waitingAt(layout, key, kv);
  return waiting && withBody(waiting, body);
}

/** An operator can retry a dead job while its next run is pending. */
async function isDeadAt(
  context: QueueContext,
  { id, modRevision }: DeadLocation,
  revision: bigint,
  signal: AbortSignal,
): Promise<boolean> {
  const read = get(context.layout.deadOf(id), { revision, keysOnly: true });
  const past = await readHistory(context, [read], signal);
  return past?.[0].kvs[0]?.modRevision === modRevision;
}

/** As in `eventsIn`, there is no event for a move between waiting states or for the loss of a claim. */
function eventBetween(
  from: JobLocation,
  to: WaitingLocation | RunningLocation | FinishedLocation,
  revision: bigint,
): JobStreamEvent | undefined {
  if (!isUnfinished(to)) return { revision, ...finishEvent(to) };
  if (to.state === 'running') return from.state === 'running' ? undefined : { revision, ...startEvent(to) };
  if (from.state === 'running') return { revision, ...requeueEvent(to) };
  return isWaiting(from) ? undefined : { revision, ...enqueueEvent(to.id, to.body, to) };
}
