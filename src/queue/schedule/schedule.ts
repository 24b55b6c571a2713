import { createHash } from 'node:crypto';
import { toText } from '../../base/bytes.js';
import { stringifyDeep } from '../../base/json.js';
import { decodeName } from '../../base/keys.js';
import { fromIsoTime, isoTime, isTime, toDate } from '../../base/runtime.js';
import type { KeyValue } from '../../store/model/results.js';
import { decode, type JobBody, type JobSettings, type NewBody } from '../model/records.js';
import { outdated } from '../model/version.js';
import type { Calendar, CheckedTiming } from './calendar.js';

/**
 * How a schedule handles occurrences that were missed because no process was running or a clock jumped
 * forward. Changing its expression, time zone or interval discards them. Otherwise:
 *
 * - `none`: occurrences that are more than a minute late are skipped.
 * - `last`: only the most recent missed occurrence fires.
 * - `all`: every missed occurrence fires, in order, up to the most recent 100.
 */
export type CatchUp = 'none' | 'last' | 'all';

export const catchUps: readonly CatchUp[] = ['none', 'last', 'all'];
/**
 * How a schedule handles an occurrence while the job of an earlier occurrence is still waiting or running:
 *
 * - `allow`: the occurrence fires anyway.
 * - `skip`: the occurrence is skipped.
 */
export type Overlap = 'allow' | 'skip';

export const overlaps: readonly Overlap[] = ['allow', 'skip'];
/** The maximum number of missed occurrences that fire with `catchUp: 'all'`. */
export const maxCatchUp = 100;
/** An occurrence that is overdue by more than this counts as missed. A failover takes less time. */
const lateMs = 60_000;
/** A schedule that is ahead by less is due to ordinary clock skew, and resumes soon. */
const aheadMs = 300_000;

/** A schedule as defined by the caller of `Queue.schedule`. */
export interface ScheduleDefinition {
  readonly timing: CheckedTiming;
  readonly catchUp: CatchUp;
  /** Undefined means `allow`. */
  readonly overlap?: 'skip' | undefined;
  /** The set that the schedule belongs to. See `Queue.scheduleAll`. */
  readonly set?: string | undefined;
  readonly job: Pick<JobBody, 'value' | 'priority' | 'group'> & JobSettings;
}

/** A stored schedule. All times are wall-clock times in milliseconds since the Unix epoch. */
export interface ScheduleRecord extends ScheduleDefinition {
  /** The time from which `everyMs` counts. */
  readonly since: number;
  /** Every occurrence up to and including this time has fired or was skipped. */
  readonly upTo: number;
  /** The most recent occurrence that fired. */
  readonly last?: number;
}

/** A schedule, as returned by `Queue.schedules`. */
export interface Schedule {
  readonly name: string;
  /** The stored expression, in which `5/15` is `5-59/15`, `22-6` is `22-23,0-6`, and `Monday` is `Mon`. */
  readonly cron: string | undefined;
  /** The time zone of `cron`, or `undefined` for an interval schedule. */
  readonly timeZone: string | undefined;
  readonly everyMs: number | undefined;
  readonly value: unknown;
  readonly catchUp: CatchUp;
  readonly overlap: Overlap;
  /** The set name passed to `scheduleAll`, or `undefined` if the schedule was created with `schedule`. */
  readonly set: string | undefined;
  readonly priority: number;
  /** If the schedule set no `attempts` or `backoff`, this is the default, which a worker's option replaces. */
  readonly attempts: number;
  readonly backoff: { readonly minMs: number; readonly maxMs: number };
  readonly group: string | undefined;
  /** The most recent occurrence that fired. */
  readonly last: Date | undefined;
  /**
   * The next occurrence, by the clock of this process. It is `undefined` if there is none, or if this version
   * of Conclave cannot compute it.
   */
  readonly next: Date | undefined;
}

/** The fields that only a job from a schedule has. */
export interface ScheduleOrigin {
  /** The name of the schedule that enqueued the job, if one did. */
  readonly schedule?: string;
  /** The occurrence that the job was enqueued for, if it has a `schedule`. It stays the same if the job runs late. */
  readonly scheduledAt?: Date;
}

/**
 * Decodes a stored schedule. Returns undefined if another application wrote the key.
 *
 * @throws ConflictError if a newer version of Conclave wrote it
 */
export function scheduleIn(kv: KeyValue): ScheduleRecord | undefined {
  const record = decode(kv);
  return record && 'timing' in record && 'job' in record ? (record as ScheduleRecord) : undefined;
}

/**
 * Returns the record to store when a schedule is defined. If nothing has changed, it returns `old` itself, so
 * that every process can define its schedules at startup without a write.
 *
 * A new timing starts now, and missed occurrences of the old timing do not fire. It never starts before the
 * last occurrence that fired, because clocks differ between processes.
 */
export function updatedSchedule(
  old: ScheduleRecord | undefined,
  definition: ScheduleDefinition,
  now: number,
): ScheduleRecord {
  const { timing } = definition;
  if (!old) return { ...definition, since: now, upTo: now };
  if (!isSameJson(old.timing, timing)) {
    const { last } = old;
    return { ...definition, since: now, upTo: Math.max(now, last ?? 0), ...(last !== undefined && { last }) };
  }
  return isSameJson(settingsOf(old), settingsOf(definition)) ? old : { ...old, ...definition };
}

/** Changes when the schedule is redefined or created again. Its key's revision also changes when it fires. */
export function scheduleVersion(kv: KeyValue, record: ScheduleRecord): string {
  const definition = stringifyDeep([record.timing, record.since, settingsOf(record)]);
  return `${kv.createRevision}.${createHash('sha256').update(definition).digest('hex').slice(0, 16)}`;
}

/** @throws ConflictError if there is a schedule with another version */
export function checkScheduleVersion(expected: string, kv: KeyValue | undefined): void {
  const record = kv && scheduleIn(kv);
  if (kv && !(record && scheduleVersion(kv, record) === expected))
    throw outdated('The schedule was replaced');
}

/** Returns the settings that can change without restarting the timing. */
function settingsOf({ catchUp, overlap, set, job }: ScheduleDefinition): unknown {
  return { catchUp, overlap, set, job };
}

/**
 * Returns the occurrences to fire now, in order, and the `upTo` to store once they have fired. Returns
 * undefined if nothing is due.
 */
export function dueOccurrences(
  { catchUp, overlap, upTo }: ScheduleRecord,
  calendar: Calendar,
  now: number,
): { readonly occurrences: readonly number[]; readonly upTo: number } | undefined {
  const occurrences = calendar.latest(catchUp === 'all' && overlap !== 'skip' ? maxCatchUp : 1, upTo, now);
  const last = occurrences.at(-1);
  if (last === undefined) return undefined;
  return { occurrences: catchUp === 'none' && last < now - lateMs ? [] : occurrences, upTo: last };
}

/** Checks whether a wrong clock has advanced a schedule, which then does not fire until that time. */
export function isAhead({ upTo }: Pick<ScheduleRecord, 'upTo'>, now: number): boolean {
  return isTime(upTo) && upTo - now > aheadMs;
}

/** The remedy, for the log and for the diagnosis. */
export const aheadAdvice =
  'Correct the clock that is wrong. If it was ahead, call unschedule, and create the schedule again.';

/** Returns the id of the job that a schedule enqueues for an occurrence. */
export function firedId(name: string, occurrence: number): string {
  return `${name}@${isoTime(occurrence)}`;
}

/** Reverses `firedId`. A caller can choose such an id too. */
export function parseFiredId(id: string): { readonly name: string; readonly occurrence: number } | undefined {
  const [, name, time = ''] = /^(.+)@(\d{4}-\d\d-\d\dT[\d:.]+Z)$/s.exec(id) ?? [];
  return name === undefined ? undefined : { name, occurrence: fromIsoTime(time) };
}

/** Returns undefined unless a schedule enqueued the job. */
export function originOf(id: string, body: NewBody | undefined): Required<ScheduleOrigin> | undefined {
  const fired = body?.isScheduled && parseFiredId(id);
  return fired ? { schedule: fired.name, scheduledAt: toDate(fired.occurrence) } : undefined;
}

export function toSchedule(name: string, record: ScheduleRecord, next: number | undefined): Schedule {
  const { timing, catchUp, overlap = 'allow', set, job, last } = record;
  const { value, priority, attempts, backoff, group } = job;
  return {
    name,
    cron: 'cron' in timing ? timing.cron : undefined,
    timeZone: 'cron' in timing ? timing.timeZone : undefined,
    everyMs: 'everyMs' in timing ? timing.everyMs : undefined,
    value,
    catchUp,
    overlap,
    set,
    priority,
    attempts,
    backoff,
    group,
    last: last === undefined ? undefined : toDate(last),
    next: next === undefined ? undefined : toDate(next),
  };
}

export function nameIn({ key }: KeyValue, schedules: string): string {
  return decodeName(toText(key).slice(schedules.length));
}

/** Returns whether two schedules have the same occurrences. */
export function isSameTiming(a: ScheduleRecord, b: ScheduleRecord): boolean {
  return a.since === b.since && isSameJson(a.timing, b.timing);
}

/** Compares by JSON text. The key order is stable, because the stored value was parsed from such a string. */
function isSameJson(a: unknown, b: unknown): boolean {
  return stringifyDeep(a) === stringifyDeep(b);
}
