import { toText } from '../../base/bytes.js';
import { decodeName } from '../../base/keys.js';
import { toDate } from '../../base/runtime.js';
import { readContent } from '../../line/ticket-value.js';
import type { Holder } from '../../session/holder.js';
import type { StoreEvent } from '../../store/model/results.js';
import { attemptOf, bodyIn, decode, type JobRecord, recordIn } from '../model/records.js';
import type { QueueLayout } from '../model/keys.js';
import type { DeadReason } from '../model/moves.js';
import { asDead, asEnd } from './wait-for.js';

/**
 * An event in the lifecycle of a job. Attempts are numbered from 1. Times are by the clock of the process
 * that caused the event.
 */
export type JobEvent = { readonly id: string } & (
  | {
      readonly kind: 'enqueued';
      readonly priority: number;
      readonly group: string | undefined;
      /** The earliest time the job can start, or `undefined` if it can start immediately. */
      readonly until: Date | undefined;
    }
  /** A worker claimed the job. */
  | {
      readonly kind: 'started';
      readonly attempt: number;
      readonly holder: Holder | undefined;
      readonly fencingToken: bigint;
    }
  | { readonly kind: 'progress'; readonly value: unknown }
  | { readonly kind: 'completed'; readonly result: unknown }
  /** The attempt failed, and the job is waiting to be retried. */
  | {
      readonly kind: 'retrying';
      readonly attempt: number;
      readonly error: string | undefined;
      readonly until: Date | undefined;
    }
  /** The worker released or postponed the job. The attempt does not count. */
  | { readonly kind: 'returned'; readonly until: Date | undefined }
  /** The worker was lost during this attempt, and the job is waiting to be retried. */
  | { readonly kind: 'crashed'; readonly attempt: number }
  /** The job moved to the dead-letter queue. */
  | { readonly kind: 'dead'; readonly reason: DeadReason; readonly error: string | undefined }
  /** A dead-letter job was moved back to the queue. */
  | { readonly kind: 'retried' }
  /** A dead-letter job was deleted. */
  | { readonly kind: 'dropped' }
  /** The job was canceled while running. Another event follows when it finishes. */
  | { readonly kind: 'cancelling' }
  | { readonly kind: 'cancelled' }
);

/** A change to a queue or to one of its jobs. */
export type QueueChange = JobEvent | { readonly kind: 'paused' } | { readonly kind: 'resumed' };

/** The changes of one revision to the keys of one job. */
interface Changes {
  job?: StoreEvent;
  active?: StoreEvent;
  claim?: StoreEvent;
  dead?: StoreEvent;
  result?: StoreEvent;
  cancel?: StoreEvent;
  /** The key at which the job waits from now on. */
  waits?: StoreEvent;
  /** The key at which the job has waited, deleted. */
  left?: StoreEvent;
}

/**
 * Turns all changes of one revision into events. Each transaction of a queue does one thing to a job, and the keys that it
 * puts and removes show which: see `moves.ts`, `settle.ts` and `claim.ts`. There is no event when a job that waits for its time,
 * or for others, becomes ready, when a job gets a slot of its group or is changed, or when a stored result expires.
 *
 * @throws ConflictError if a newer version of this library wrote it
 */
export function eventsIn(layout: QueueLayout, events: readonly StoreEvent[]): readonly QueueChange[] {
  const jobs = new Map<string, Changes>();
  const queueChanges: QueueChange[] = [];
  for (const event of events) {
    const key = toText(event.kv.key);
    if (key === layout.paused) {
      if (event.type === 'delete') queueChanges.push({ kind: 'resumed' });
      else if (event.kv.version === 1n) queueChanges.push({ kind: 'paused' });
      continue;
    }
    const place = placeIn(layout, key, event.type);
    if (!place) continue;
    const changes = jobs.get(place.id) ?? {};
    changes[place.part] = event;
    jobs.set(place.id, changes);
  }
  for (const [id, changes] of jobs) {
    const queueChange = eventIn(layout, id, changes);
    if (queueChange) queueChanges.push(queueChange);
  }
  return queueChanges;
}

function placeIn(
  { prefix }: QueueLayout,
  key: string,
  type: StoreEvent['type'],
): { readonly id: string; readonly part: keyof Changes } | undefined {
  const [area, ...path] = key.slice(prefix.length).split('/');
  const [first = ''] = path;
  switch (area) {
    case 'job':
    case 'dead':
    case 'result':
    case 'cancel':
      return { id: decodeName(first), part: area };
    case 'active':
      return { id: decodeName(first), part: path.length > 1 ? 'claim' : 'active' };
    case 'held':
    case 'ready':
    case 'group':
    case 'delayed':
      return { id: decodeName(path.at(-1) ?? ''), part: type === 'delete' ? 'left' : 'waits' };
    case undefined:
    default:
      return undefined;
  }
}

function eventIn(layout: QueueLayout, id: string, changes: Changes): JobEvent | undefined {
  const { job, active, claim, dead, result, cancel, waits } = changes;
  if (job?.type === 'put') {
    if (job.kv.version > 1n) return undefined; // changed while it waits, or a step is done
    if (waits && recordIn(waits.kv).because === 'retried') return { id, kind: 'retried' };
    const { priority = 0, group } = bodyIn(job.kv) ?? {};
    return { id, kind: 'enqueued', priority, group, until: timeIn(layout, waits) };
  }
  if (active?.type === 'put') {
    const { holder } = (decode(active.kv) ?? {}) as { holder?: Holder };
    const attempt = attemptOf(recordIn(active.kv));
    return { id, kind: 'started', attempt, holder, fencingToken: active.kv.modRevision };
  }
  if (dead?.type === 'put') {
    const { reason, error } = asDead(dead.kv);
    return { id, kind: 'dead', reason, error };
  }
  if (result?.type === 'put') {
    const end = asEnd(result.kv);
    return end.state === 'completed'
      ? { id, kind: 'completed', result: end.result }
      : { id, kind: 'cancelled' };
  }
  if (job) return endWithoutTrace(id, changes);
  if (active && waits) return waitsAgain(layout, id, waits);
  if (claim?.type === 'put' && claim.kv.version > 1n)
    return { id, kind: 'progress', value: readContent(claim.kv)?.progress };
  if (cancel?.type === 'put' && cancel.kv.version === 1n) return { id, kind: 'cancelling' };
  if (dead) return { id, kind: 'dropped' };
  return undefined;
}

/** For a job of which no result is kept. No event if another program has deleted only its body. */
function endWithoutTrace(id: string, { active, cancel, left }: Changes): JobEvent | undefined {
  if (!active) return left && { id, kind: 'cancelled' };
  return cancel ? { id, kind: 'cancelled' } : { id, kind: 'completed', result: undefined };
}

function waitsAgain(layout: QueueLayout, id: string, waits: StoreEvent): JobEvent {
  const record = recordIn(waits.kv);
  const { because, error } = record;
  const attempt = endedAttempt(record);
  const until = timeIn(layout, waits);
  if (because === 'failed') return { id, kind: 'retrying', attempt, error, until };
  return because === 'crashed' ? { id, kind: 'crashed', attempt } : { id, kind: 'returned', until };
}

/** The attempt that has just ended: the record counts it already. */
function endedAttempt(record: JobRecord): number {
  return attemptOf(record) - 1;
}

/** The time for which a delayed job waits. */
function timeIn({ delayed }: QueueLayout, waits: StoreEvent | undefined): Date | undefined {
  const key = waits ? toText(waits.kv.key) : '';
  return key.startsWith(delayed) ? toDate(Number.parseInt(key.slice(delayed.length), 16)) : undefined;
}
