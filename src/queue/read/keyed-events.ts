// How the keys of format 1 show what happens to a job. See `StoredForm` for the exports.
import { toBytes, toText } from '../../base/bytes.js';
import { get, prefix } from '../../store/model/operations.js';
import type { KeyValue, StoreEvent } from '../../store/model/results.js';
import { mirrorChanges } from '../../store/read/mirror.js';
import type { LastState, QueueContext } from '../model/context.js';
import { deletedIn, deletionReads, finishedAt, readHistory } from '../model/history.js';
import type { JobChanges, MovedTo } from '../model/job-changes.js';
import type { QueueLayout } from '../model/keys.js';
import {
  type AtRevision,
  type DeadLocation,
  isUnfinished,
  type JobLocation,
  runningAt,
  waitingAt,
  withBody,
} from '../model/location.js';
import { bodyIn } from '../model/records.js';

export function changesIn(
  layout: QueueLayout,
  events: readonly StoreEvent[],
): ReadonlyMap<string, JobChanges> {
  const jobs = new Map<string, JobChanges>();
  for (const event of events) {
    const key = toText(event.kv.key);
    const parsed = layout.parse(key);
    if (!parsed) continue;
    const changes = jobs.getOrInsertComputed(parsed.id, () => ({}));
    const kv = event.type === 'put' ? event.kv : undefined;
    const waiting = waitingAt(layout, key, kv);
    if (waiting && kv) changes.entered = waiting;
    else if (waiting) changes.left ??= 'waiting';
    else if (parsed.role === 'running' && kv) changes.started = runningAt(kv, undefined);
    else if (parsed.role === 'running') changes.left = 'running';
    else if (parsed.role === 'claim' && kv && kv.version > 1n) changes.progress = kv;
    else changes[parsed.role] = event;
  }
  return jobs;
}

export function lastState({ layout }: QueueContext, id: string, revision: bigint): LastState {
  return {
    reads: [revision, revision - 1n].map((at) => get(layout.activeOf(id), { revision: at, keysOnly: true })),
    decide(_, [stillActive, wasActive]) {
      if (stillActive) return undefined;
      return wasActive ? 'running' : 'waiting';
    },
  };
}

/**
 * No key range contains the keys of only one job, and etcd does not order events across watches. So this watches the
 * one key that the job's next move must delete, and reads where the job went at that revision.
 */
export async function* untilMoved(
  context: QueueContext,
  from: AtRevision<JobLocation>,
  signal: AbortSignal,
): AsyncGenerator<KeyValue | AtRevision<MovedTo>, void, undefined> {
  const { store } = context.client;
  const { generation } = store;
  const kv = keyToWatch(context.layout, from.location);
  const revision = yield* progressUntilDeleted(context, { ...from, kv }, signal);
  if (revision === undefined || store.generation !== generation) return;
  const location = await locateAfterMove(context, from.location, { key: kv.key, revision }, signal);
  if (location) yield { location, revision };
}

/** Returns the key that the job's next move deletes. */
function keyToWatch(layout: QueueLayout, location: JobLocation): KeyValue {
  const { id, nextRun } = location;
  if (!isUnfinished(location)) return withoutValue(layout.heldOf(id), nextRun?.modRevision ?? 0n);
  if (location.state === 'running' && location.claim?.kv) return location.claim.kv;
  return withoutValue(location.key, location.modRevision);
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
): AsyncGenerator<KeyValue, bigint | undefined, undefined> {
  const isClaim = location.state === 'running' && location.claim !== undefined;
  const options = { signal, known: { revision: start, kvs: [kv] }, keysOnly: true };
  let seen = kv.modRevision;
  for await (const { revision, events, kvs } of mirrorChanges(client.store, kv.key, options)) {
    const [current] = kvs.values();
    if (!events && current?.modRevision !== seen) return undefined;
    if (!current) return revision;
    seen = current.modRevision;
    if (events && isClaim) yield current;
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
): Promise<MovedTo | undefined> {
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
    return isUnfinished(from)
      ? finishedAt(context, { id, key: layout.job(id), revision }, signal)
      : { id, state: 'cancelled' };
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
