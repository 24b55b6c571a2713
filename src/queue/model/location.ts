import { toText } from '../../base/bytes.js';
import { without } from '../../base/collections.js';
import type { GetOp } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import type { QueueLayout } from './keys.js';
import { idIn } from './lane.js';
import {
  bodyIn,
  deadIn,
  type DeadRecord,
  decode,
  type DelayRecord,
  type EndRecord,
  freshRecord,
  type HeldRecord,
  type JobBody,
  type JobRecord,
  type JobRun,
  type JobSummary,
  type NewBody,
  type NextRunRecord,
  recordIn,
  type Routing,
  resultIn,
  type StoredResult,
} from './records.js';
import { type WaitingState, waitingStates } from './state.js';

/**
 * Where a job is, as it was read. A transition from a location applies only if the job is still there.
 *
 * `locate` finds a job by its id. The decoders in this file build a location from keys that the caller has
 * already read or watched. They throw ConflictError if a newer version of Conclave wrote the job.
 */
export type JobLocation = WaitingLocation | RunningLocation | FinishedLocation | AbsentLocation;
export type FinishedLocation = DeadLocation | OutcomeLocation;

/** The result of a read, and the revision at which it was true. */
export interface AtRevision<Location> {
  readonly revision: bigint;
  readonly location: Location;
}

export interface LocateOptions {
  readonly signal?: AbortSignal | undefined;
  /** Further reads for the same request. The result has the first key that they find. */
  readonly also?: readonly GetOp[];
}

export type Located = AtRevision<JobLocation> & { readonly also: KeyValue | undefined };

interface Identified {
  readonly id: string;
  /** The pending next run, if there is one and it was read. */
  readonly nextRun?: NextRun | undefined;
}

/** A run that `replace` requested while the job was running. It starts when the job finishes. */
export interface NextRun {
  readonly body: NewBody;
  readonly runAt: number | undefined;
  readonly createRevision: bigint;
  readonly modRevision: bigint;
}

interface Unfinished extends Identified {
  /** The key of the record. */
  readonly key: string;
  /** The mod revision of `key`, which is 0 if another application deleted it. */
  readonly modRevision: bigint;
  readonly record: JobRecord;
  /** Taken from the body if it was read. Otherwise it has only what the key and the record show. */
  readonly routing: Routing;
  /** Undefined if the body was not read, is missing, or was overwritten by another application. */
  readonly body?: JobBody | undefined;
  /** The mod revision of the body, if it was read. */
  readonly bodyRevision?: bigint;
}

export interface WaitingLocation extends Unfinished {
  readonly state: WaitingState;
  /** The due time of a delayed job, or of a held job that has one. */
  readonly runAt?: number | undefined;
  /** The create revision of `key`, if the job is held. */
  readonly createRevision?: bigint | undefined;
}

export interface RunningLocation extends Unfinished {
  readonly state: 'running';
  readonly record: JobRecord & Partial<JobRun>;
  /** Undefined if the worker was lost. `kv` is set if the claim was read from etcd. */
  readonly claim:
    | { readonly key: string; readonly createRevision: bigint; readonly kv?: KeyValue }
    | undefined;
  /** The create revision of the cancel marker, or 0 for none, if a transition must compare it. */
  readonly cancelRevision?: bigint | undefined;
  /** Whether the job has a cancel marker, if that was read. No transition compares it. */
  readonly isCancelled?: boolean;
  /** The job is known to have no `placeOf` key, so finishing it need not delete one. */
  readonly hasNoPointer?: boolean;
}

export interface DeadLocation extends Identified {
  readonly state: 'dead';
  readonly modRevision: bigint;
  /** Undefined if another application overwrote the dead letter. */
  readonly letter: DeadRecord | undefined;
}

export interface OutcomeLocation extends Identified, JobSummary, StoredResult {
  readonly state: 'completed' | 'cancelled';
  /** Undefined if no outcome was stored. */
  readonly finishedAt?: number | undefined;
}

/** Also the source of an enqueue that has read nothing: the transition then compares that the id is free. */
export interface AbsentLocation extends Identified {
  readonly state: 'absent';
}

export function isWaiting(location: JobLocation): location is WaitingLocation {
  return (waitingStates as readonly string[]).includes(location.state);
}

export function isUnfinished(location: JobLocation): location is WaitingLocation | RunningLocation {
  return location.state === 'running' || isWaiting(location);
}

/**
 * Decodes the key at which a job waits. For a key in `held`, check `nextRunIn` first.
 *
 * @param kv undefined if another application deleted the key
 * @returns undefined if `key` is not the key of a waiting job
 */
export function waitingAt(
  layout: QueueLayout,
  key: string,
  kv: KeyValue | undefined,
): WaitingLocation | undefined {
  const state = waitingStates.find((each) => key.startsWith(layout.prefixOf(each)));
  if (!state) return undefined;
  const stored = kv ? recordIn(kv) : freshRecord;
  const { delay } = stored;
  const record = delay === undefined ? stored : without(stored, 'delay');
  const id = idIn(key);
  const modRevision = kv?.modRevision ?? 0n;
  if (state === 'ready' || state === 'grouped')
    return { id, state, key, modRevision, record, routing: layout.laneIn(key) };
  const found = { id, state, key, modRevision, record };
  if (state === 'held') {
    const held: Partial<HeldRecord> = record;
    return { ...found, routing: routingOf(held), runAt: held.runAt, createRevision: kv?.createRevision };
  }
  const runAt = layout.dueIn(key);
  const current: Partial<DelayRecord> = delay?.until === runAt ? delay : {};
  const withDelay = current === delay ? { ...record, delay } : record;
  return { ...found, record: withDelay, routing: routingOf(current), runAt };
}

/** Decodes a running job. @param claim undefined if the job has no claim */
export function runningAt(active: KeyValue, claim: KeyValue | undefined): RunningLocation {
  const key = toText(active.key);
  return {
    id: idIn(key),
    state: 'running',
    key,
    modRevision: active.modRevision,
    record: recordIn(active),
    routing: { priority: 0 },
    claim: claim && { key: toText(claim.key), createRevision: claim.createRevision, kv: claim },
  };
}

/** Adds the body to a location. @param kv undefined if the body is missing */
export function withBody<Location extends WaitingLocation | RunningLocation>(
  location: Location,
  kv: KeyValue | undefined,
): Location {
  const body = bodyIn(kv);
  const read = { body, bodyRevision: kv?.modRevision ?? 0n, routing: body ?? location.routing };
  return Object.assign({}, location, read); // a spread with further fields is three times slower
}

export function deadAt(kv: KeyValue): DeadLocation {
  return { id: idIn(toText(kv.key)), state: 'dead', modRevision: kv.modRevision, letter: deadIn(kv) };
}

/** Decodes a key in `results`, or all but the state of a key in `cancelled`. */
export function outcomeAt(kv: KeyValue): OutcomeLocation {
  const stored: Partial<EndRecord> = decode(kv) ?? {};
  const { state, at: finishedAt, group, attempts, enqueuedAt } = stored;
  const job = { id: idIn(toText(kv.key)), finishedAt, group, attempts, enqueuedAt };
  return state === 'cancelled' ? { ...job, state } : { ...job, state: 'completed', ...resultIn(stored) };
}

/** Decodes a key in `held`. @returns undefined unless it is a pending next run */
export function nextRunIn(kv: KeyValue | undefined): NextRun | undefined {
  if (!kv) return undefined;
  const { next, runAt } = (decode(kv) ?? {}) as Partial<NextRunRecord>;
  return next && { body: next, runAt, createRevision: kv.createRevision, modRevision: kv.modRevision };
}

function routingOf({ priority = 0, group }: Partial<Routing>): Routing {
  return group === undefined ? { priority } : { priority, group };
}

/** Returns the details of a delayed job, or undefined if its record lacks them or is unreadable. */
export function delayIn(layout: QueueLayout, kv: KeyValue): DelayRecord | undefined {
  try {
    return waitingAt(layout, toText(kv.key), kv)?.record.delay;
  } catch {
    return undefined;
  }
}
