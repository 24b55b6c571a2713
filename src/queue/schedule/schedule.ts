import { toText } from '../../base/bytes.js';
import { decodeName } from '../../base/keys.js';
import { isoTime, toDate } from '../../base/runtime.js';
import type { KeyValue } from '../../store/model/results.js';
import type { Calendar, CheckedTiming } from './calendar.js';
import { type Backoff, decode, type JobBody } from '../model/records.js';

/**
 * How a schedule handles occurrences that were missed because no process was running or a clock jumped
 * forward:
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
/** How many missed instants fire with `all`. */
export const maxCatchUp = 100;
/** An instant that is later than this was missed. Another process takes over from a lost one in less time. */
const lateMs = 60_000;

/** What the caller of `Queue.schedule` has defined. */
export interface ScheduleDefinition {
  readonly timing: CheckedTiming;
  readonly catchUp: CatchUp;
  /** undefined: `allow`. Older versions of this library do not know `skip`, and fire. */
  readonly overlap?: 'skip' | undefined;
  /** The set to which it belongs: see `Queue.scheduleAll`. */
  readonly set?: string | undefined;
  readonly job: Pick<JobBody, 'value' | 'priority' | 'attempts' | 'backoff' | 'group'>;
}

/** A schedule as it is stored. All times are of the wall clock, milliseconds since 1970. */
export interface ScheduleRecord extends ScheduleDefinition {
  /** The time from which `everyMs` counts. */
  readonly since: number;
  /** All instants up to this one have fired or are left out. */
  readonly upTo: number;
  /** The most recent occurrence that fired. */
  readonly last?: number;
}

/** A schedule, as returned by `Queue.schedules`. */
export interface Schedule {
  readonly name: string;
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
  readonly attempts: number;
  readonly backoff: Required<Backoff>;
  readonly group: string | undefined;
  /** The most recent occurrence that fired. */
  readonly last: Date | undefined;
  /**
   * The next occurrence, by the clock of this process. It is `undefined` if there is none, or if this version
   * of Conclave cannot compute it.
   */
  readonly next: Date | undefined;
}

/** undefined if another program wrote it. @throws ConflictError if a newer version of this library did */
export function scheduleIn(kv: KeyValue): ScheduleRecord | undefined {
  const record = decode(kv);
  return record && 'timing' in record && 'job' in record ? (record as ScheduleRecord) : undefined;
}

/**
 * The record that replaces the stored one when a schedule is defined again. It is the same object if nothing has changed, so
 * that every process can define its schedules when it starts.
 *
 * A new timing begins now, and missed instants of the old one do not fire. It never begins before the latest instant that
 * has fired, since clocks differ.
 */
export function updatedSchedule(
  old: ScheduleRecord | undefined,
  fresh: ScheduleDefinition,
  now: number,
): ScheduleRecord {
  const { timing } = fresh;
  if (!old) return { ...fresh, since: now, upTo: now };
  if (textOf(old.timing) !== textOf(timing)) {
    const { last } = old;
    return { ...fresh, since: now, upTo: Math.max(now, last ?? 0), ...(last !== undefined && { last }) };
  }
  return textOf(changeable(old)) === textOf(changeable(fresh)) ? old : { ...old, ...fresh };
}

/** What applies from the next job on. */
function changeable({ catchUp, overlap, set, job }: ScheduleDefinition): unknown {
  return { catchUp, overlap, set, job };
}

/** The instants to fire now, in order, and the new `upTo` of the record after that. undefined if nothing is due. */
export function dueInstants(
  { catchUp, overlap, upTo }: ScheduleRecord,
  calendar: Calendar,
  now: number,
): { readonly instants: readonly number[]; readonly upTo: number } | undefined {
  const instants = calendar.latest(catchUp === 'all' && overlap !== 'skip' ? maxCatchUp : 1, upTo, now);
  const last = instants.at(-1);
  if (last === undefined) return undefined;
  return { instants: catchUp === 'none' && last < now - lateMs ? [] : instants, upTo: last };
}

/** The id of the job that a schedule puts for an instant. */
export function firedId(name: string, instant: number): string {
  return `${name}@${isoTime(instant)}`;
}

export function toSchedule(name: string, record: ScheduleRecord, next: number | undefined): Schedule {
  const { timing, catchUp, overlap = 'allow', set, job, last } = record;
  const { value, priority, attempts, backoff, group } = job;
  return {
    name,
    cron: 'cron' in timing ? timing.cron : undefined,
    timeZone: 'cron' in timing ? timing.timeZone : undefined,
    everyMs: 'everyMs' in timing ? timing.everyMs : undefined,
    ...{ value, catchUp, overlap, set, priority, attempts, backoff, group },
    last: last === undefined ? undefined : toDate(last),
    next: next === undefined ? undefined : toDate(next),
  };
}

export function nameIn({ key }: KeyValue, schedules: string): string {
  return decodeName(toText(key).slice(schedules.length));
}

/** Whether both fire at the same instants. */
export function isSameTiming(a: ScheduleRecord, b: ScheduleRecord): boolean {
  return a.since === b.since && textOf(a.timing) === textOf(b.timing);
}

/** For comparisons: equal values give equal texts, as the stored one was read from such a text. */
function textOf(part: unknown): string {
  return JSON.stringify(part);
}
