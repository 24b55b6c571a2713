/*
 * A job's next move changes one of two keys: its body, and its list while it waits or its pointer while it runs. etcd
 * does not order the events of two watches, so an event only shows that the job has moved by then. A read of the
 * previous revision shows whether it had moved before, and which progress report was its last.
 */
import { toBytes } from '../../base/bytes.js';
import { abortOn } from '../../base/cancellation.js';
import { encodeName } from '../../base/keys.js';
import { get } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { bisectDeletion } from '../../store/read/bisect-deletion.js';
import { mirror, type MirrorOptions } from '../../store/read/mirror.js';
import type { Store } from '../../store/store.js';
import type { QueueContext } from '../model/context.js';
import {
  deletedIn,
  deletionReads,
  finishedAt,
  fromHistory,
  readHistory,
  waitForDeletion,
} from '../model/history.js';
import type { MovedTo } from '../model/job-changes.js';
import {
  type AbsentLocation,
  type AtRevision,
  type FinishedLocation,
  isUnfinished,
  type JobLocation,
  type RunningLocation,
  type WaitingLocation,
  withBody,
} from '../model/location.js';
import { bodyIn } from '../model/records.js';
import { listKeysOf } from './keys.js';
import { entryIn, type Listed, locateEntry } from './locate.js';

type Unfinished = AtRevision<Listed<WaitingLocation | RunningLocation>>;

/** A condition on one key that holds until the job moves, and never again. */
interface Condition {
  readonly key: string;
  /** The key at the start, as far as it is known. Without it, the key is watched only after a reconnect. */
  readonly known?: readonly KeyValue[];
  readonly keysOnly: boolean;
  readonly holds: (kv: KeyValue | undefined) => boolean;
}

/** See `StoredForm.untilMoved`. */
export async function* untilMoved(
  context: QueueContext,
  { location, revision }: AtRevision<JobLocation>,
  signal: AbortSignal,
): AsyncGenerator<KeyValue | AtRevision<MovedTo>, void, undefined> {
  if (isUnfinished(location))
    return yield* untilJobMoved(context, { location, revision } as Unfinished, signal);
  const move = await untilNextRunMoved(context, { location, revision }, signal);
  if (move) yield move;
}

/** Waits until the pending next run of a finished job is enqueued or dropped. @returns as `nextMove` does */
async function untilNextRunMoved(
  context: QueueContext,
  { location: from, revision: start }: AtRevision<FinishedLocation | AbsentLocation>,
  signal: AbortSignal,
): Promise<AtRevision<MovedTo> | undefined> {
  const {
    client: { store },
    layout,
  } = context;
  const { generation } = store;
  const { id, nextRun: { createRevision = 0n, modRevision = 0n } = {} } = from;
  const key = layout.heldOf(id);
  const seen = { key, revision: start, kv: { createRevision, modRevision } };
  const revision = await waitForDeletion(context, seen, signal);
  const reads = [
    ...deletionReads(key, revision),
    // An operator can retry a dead job while its next run is pending.
    get(layout.deadOf(id), { revision: revision - 1n, keysOnly: true }),
    get(layout.job(id), { revision }),
  ];
  const past = await readHistory(context, reads, signal);
  if (!past || deletedIn(past)?.createRevision !== createRevision || store.generation !== generation)
    return undefined;
  const [dead, body] = past.slice(2).map(({ kvs }) => kvs[0]);
  if (from.state === 'dead' && dead?.modRevision !== from.modRevision) return undefined;
  if (!body) return { revision, location: { id, state: 'cancelled' } };
  const job = { name: encodeName(id), born: Number(revision), pointer: undefined, body: bodyIn(body) };
  const scope = { revision, signal, movedWithin: listKeysOf(layout).assigned };
  const location = await fromHistory(context, scope, () => locateEntry(context, job, scope));
  return location && { revision, location: withBody(location, body) };
}

async function* untilJobMoved(
  context: QueueContext,
  from: Unfinished,
  signal: AbortSignal,
): AsyncGenerator<KeyValue | AtRevision<MovedTo>, void, undefined> {
  const { location, revision } = from;
  const { store } = context.client;
  const { generation } = store;
  const stop = new AbortController();
  const forget = abortOn(stop, [signal]);
  const moving = nextMove(context, from, stop.signal);
  /** The revision of the last report, once the job has moved. */
  let last: bigint | undefined;
  let seen = revision;
  const onMoved = (lastReport = 0n): void => {
    last = lastReport;
    if (seen >= last) stop.abort();
  };
  moving.then(
    (move) => onMoved(move?.lastReport),
    () => onMoved(),
  );
  try {
    if (location.state === 'running') {
      const report = location.claim?.kv;
      const known = { revision, kvs: report ? [report] : [] };
      // If the job has moved and the key is as last seen, etcd has dropped both a report and its deletion.
      const onConfirmed = (): void => (last === undefined ? undefined : stop.abort());
      const options = { signal: stop.signal, known, onConfirmed };
      for await (const {
        kvs: [kv],
        readAt,
      } of mirror(store, progressKey(context, from), options)) {
        const isNew = kv !== undefined && kv.modRevision > seen;
        if (readAt !== undefined && (isNew || last !== undefined)) return;
        if (!isNew) continue;
        seen = kv.modRevision;
        yield kv;
        if (seen >= (last ?? Infinity)) break;
      }
    }
    await moving;
  } catch (error) {
    if (signal.aborted || error !== stop.signal.reason) throw error;
  } finally {
    forget();
    stop.abort();
  }
  const move = await moving;
  // etcd may be restored while the consumer handles a report.
  if (move && seen >= move.lastReport && store.generation === generation) yield move;
}

/** @returns undefined if the history does not show the move */
async function nextMove(
  context: QueueContext,
  from: Unfinished,
  signal: AbortSignal,
): Promise<(AtRevision<MovedTo> & { readonly lastReport: bigint }) | undefined> {
  const { store } = context.client;
  const { generation } = store;
  const keys = listKeysOf(context.layout);
  const { id, key: list, entry, body } = from.location;
  const { name, stretch } = entry;
  const bodyKey = keys.body(name);
  const conditions = conditionsOf(context, from);
  const hasStayed = (kvs: readonly (KeyValue | undefined)[]): boolean =>
    conditions.every((each, i) => each.holds(kvs[i]));
  /** Reads the conditions and the last report before a revision, and the body and the pointer after it. */
  const readAround = async (revision: bigint): Promise<readonly (KeyValue | undefined)[] | undefined> => {
    const before = [...conditions, { key: progressKey(context, from), keysOnly: true }];
    const reads = [
      ...before.map(({ key, keysOnly }) => get(key, { revision: revision - 1n, keysOnly })),
      get(bodyKey, { revision, keysOnly: true }),
      get(keys.pointer(name, stretch.born), { revision }),
    ];
    return (await readHistory(context, reads, signal))?.map(({ kvs }) => kvs[0]);
  };

  const { interruptions } = store.context.highWater;
  const reconnected = Promise.withResolvers<undefined>();
  const onConfirmed = (): void => {
    if (store.context.highWater.interruptions !== interruptions) reconnected.resolve(undefined);
  };
  const changes = conditions.map((each) => {
    if (!each.known) return reconnected.promise.then(() => untilBroken(store, each, { signal }));
    return untilBroken(store, each, {
      signal,
      onConfirmed,
      known: { revision: from.revision, kvs: each.known },
    });
  });
  let revision = await Promise.race(changes);
  if (store.generation !== generation) return undefined;
  let kvs = await readAround(revision);
  while (kvs && !hasStayed(kvs)) {
    if (revision - 1n <= from.revision) return undefined;
    const reported = await Promise.race(changes); // the other watch has usually caught up
    const span = { from: from.revision, to: revision - 1n };
    const stayedAt = async (at: bigint): Promise<boolean | undefined> => {
      const past = await readAround(at + 1n);
      return past && hasStayed(past);
    };
    revision = reported < revision ? reported : (await bisectDeletion(span, stayedAt)).to;
    kvs = await readAround(revision);
  }
  if (!kvs) return undefined;

  const [report, stillExists, pointer] = kvs.slice(conditions.length);
  const move = { revision, lastReport: report?.modRevision ?? 0n };
  if (!stillExists) {
    const location = await finishedAt(context, { id, key: bodyKey, revision }, signal);
    return location && { ...move, location };
  }
  // A job leaves an offer or a run only for a list, or for a run of the same worker.
  const movedWithin = list.startsWith(keys.assigned)
    ? keys.assignedTo(keys.assignmentIn(list).worker)
    : keys.assigned;
  const location = await fromHistory(context, { revision, signal }, () =>
    locateEntry(context, { name, born: stretch.born, pointer, body }, { revision, signal, movedWithin }),
  );
  return location && { ...move, location: { ...location, body, bodyRevision: stillExists.modRevision } };
}

function conditionsOf({ layout }: QueueContext, { location, revision }: Unfinished): readonly Condition[] {
  const keys = listKeysOf(layout);
  const { name, stretch, kv: list } = location.entry;
  const key = keys.body(name);
  const born = BigInt(stretch.born);
  const known = {
    ...list,
    key: toBytes(key),
    createRevision: born,
    modRevision: location.bodyRevision ?? born,
  };
  const body: Condition = { key, known: [known], keysOnly: true, holds: (kv) => kv?.createRevision === born };
  const isSameList = (kv: KeyValue | undefined): kv is KeyValue => kv?.createRevision === list.createRevision;
  if (location.state !== 'running') {
    const holds = (kv: KeyValue | undefined): boolean =>
      isSameList(kv) && (location.state === 'held' || entryIn(kv, name, stretch.born) !== undefined);
    return [{ key: location.key, known: [list], keysOnly: false, holds }, body];
  }
  return [
    {
      key: keys.pointer(name, stretch.born),
      known: [],
      keysOnly: true,
      holds: (kv) => (kv?.modRevision ?? 0n) <= revision,
    },
    body,
    // A restore can undo the claim, and leave both keys as they were.
    { key: location.key, keysOnly: true, holds: isSameList },
  ];
}

/** Returns a revision at which a condition no longer holds. */
async function untilBroken(
  store: Store,
  { key, keysOnly, holds }: Condition,
  options: MirrorOptions,
): Promise<bigint> {
  for await (const state of mirror(store, key, { ...options, keysOnly, latestOnly: true }))
    if (!holds(state.kvs[0])) return state.revision;
  throw options.signal.reason;
}

function progressKey({ layout }: QueueContext, { location: { entry } }: Unfinished): string {
  return listKeysOf(layout).progressOf(entry.name, entry.kv.createRevision);
}
