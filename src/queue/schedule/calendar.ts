import { readable } from '../../base/format.js';
import { maxTextBytes } from '../../base/json.js';
import { checkIntegerRange } from '../../base/numbers.js';
import { checkOptions } from '../../base/wait.js';
import { warnOnce } from '../../base/warnings.js';
import { loadCronParser, parseCron, quoted, tooLongMessage } from './cron.js';
import { TimeZone } from './time-zone.js';

/** Specifies when a schedule fires: by a cron expression or at a fixed interval. */
export type Timing = CronTiming | IntervalTiming;

export interface CronTiming {
  /**
   * A cron expression with five fields: minute, hour, day of the month, month, and day of the week. With six
   * fields, the first is the second. Aliases such as `@daily`, names such as `MON` or `January`, and ranges that
   * wrap, such as `22-6`, also work. If both the day of the month and the day of the week are set, the schedule
   * fires on days that match either field.
   */
  readonly cron: string;
  /**
   * The time zone of the cron expression, for example `Europe/Berlin`. Abbreviations cause a warning.
   *
   * If the expression specifies hours, each matching time fires once per day, even across a daylight saving
   * change. A skipped time fires right after the change, and a repeated time fires only the first time. With
   * a step, such as every second hour, the gap between two occurrences can therefore be an hour longer or
   * shorter. If the expression matches every hour, the schedule fires whenever the local time matches, for
   * example every hour or every ten minutes.
   *
   * @default 'UTC'
   */
  readonly timeZone?: string | undefined;
  readonly everyMs?: undefined;
}

export interface IntervalTiming {
  /**
   * The interval in milliseconds, at least 1000. The first occurrence is one interval after the schedule is
   * created, by the clock of the process that creates it.
   */
  readonly everyMs: number;
  readonly cron?: undefined;
  readonly timeZone?: undefined;
}

/** A validated timing, in the form in which it is stored. */
export type CheckedTiming =
  | { readonly cron: string; readonly timeZone: string }
  | { readonly everyMs: number };

/** The occurrences of a schedule, as wall-clock times in milliseconds since the Unix epoch. */
export interface Calendar {
  /** Returns the first occurrence after this time, or undefined if there is none. */
  next(after: number): number | undefined;
  /**
   * Returns the last `count` occurrences that are after `after` and not after `until`, in order. The cost
   * depends on `count`, and only logarithmically on the number of occurrences in that range.
   */
  latest(count: number, after: number, until: number): readonly number[];
}

const dayMs = 86_400_000;
const minEveryMs = 1_000;
/** 100 years, so that multiples of the interval stay within the range of a Date. */
const maxEveryMs = 100 * 366 * dayMs;

/** Validates a timing, except for the mistakes that a stored schedule may have. @throws TypeError, RangeError */
export function checkTiming(when: Timing | string, label: string): CheckedTiming {
  const timing = typeof when === 'string' ? { cron: when } : when;
  checkOptions(timing, ['cron', 'timeZone', 'everyMs'], `${label}: when`);
  // JavaScript callers can pass values of any type.
  const { cron, timeZone, everyMs }: { cron?: unknown; timeZone?: unknown; everyMs?: unknown } = timing;
  if ((cron === undefined) === (everyMs === undefined))
    throw new TypeError(`${label} requires either { cron } or { everyMs }`);
  if (everyMs !== undefined) {
    if (timeZone !== undefined)
      throw new TypeError(`${label}: timeZone applies only to cron, not to everyMs`);
    const bounds = { min: minEveryMs, max: maxEveryMs };
    return { everyMs: checkIntegerRange(everyMs as number, `${label}: everyMs`, bounds) };
  }
  if (typeof cron !== 'string') throw new TypeError(`${label}: cron must be a string`);
  if (cron.length > maxTextBytes) throw new RangeError(tooLongMessage(cron, label)); // no stored schedule has it
  return { cron: cron.trim().replace(/\s+/g, ' '), timeZone: checkTimeZone(timeZone, label) };
}

/**
 * Creates the calendar of a stored timing.
 *
 * @param since the time from which `everyMs` counts
 * @throws RangeError for an expression that only another version of the parser accepts
 */
export async function calendarOf(timing: CheckedTiming, since: number, label: string): Promise<Calendar> {
  if (!('cron' in timing)) return intervalCalendar(timing.everyMs, since);
  const { isEveryHour, nextLocal } = parseCron(await loadCronParser(), timing.cron, label);
  const zone = TimeZone.named(timing.timeZone);
  return cronCalendar(isEveryHour ? nextEveryHour(zone, nextLocal) : nextOncePerDay(zone, nextLocal));
}

function checkTimeZone(timeZone: unknown = 'UTC', label: string): string {
  if (typeof timeZone !== 'string') throw new TypeError(`${label}: timeZone must be a string`);
  try {
    TimeZone.named(readable(timeZone));
  } catch {
    // The cause would only repeat the name, at any length.
    throw new RangeError(
      `${label}: unknown time zone ${quoted(timeZone)}. Use a name such as "Europe/Berlin".`,
    );
  }
  if (/^(?!UTC|GMT)[a-z]{3}$/i.test(timeZone))
    warnOnce(
      `${label}: the time zone abbreviation "${timeZone}" is read as "${TimeZone.named(timeZone).resolvedName}", whose offset or daylight saving time may not be what you mean. Use the full name of your time zone, such as "Europe/Berlin".`,
      `time zone ${timeZone.toUpperCase()}`,
    );
  return timeZone;
}

function cronCalendar(next: Next): Calendar {
  // Bisects, because occurrences can be dense long before `until`, as for every second in January.
  const latest: Calendar['latest'] = (count, after, until) => {
    const first = count > 0 ? next(after) : undefined;
    if (first === undefined || first > until) return [];
    const middle = Math.floor((first + until) / 2);
    const later = latest(count, middle, until);
    return [first, ...latest(count - later.length, first, middle), ...later].slice(-count);
  };
  return { next, latest };
}

/** Returns the first matching time after the given time. */
type Next = (after: number) => number | undefined;

/** For a cron expression that specifies hours: each matching local time occurs once. */
function nextOncePerDay(zone: TimeZone, nextLocal: Next): Next {
  return (after) => {
    let local = nextLocal(after + zone.offsetAt(after));
    while (local !== undefined) {
      const at = zone.toUtc(local);
      if (at > after) return at;
      // `after` is in a repeated hour, so skip the rest of that hour.
      local = nextLocal(local + zone.changeAfter(at) - 1 - at);
    }
    return undefined;
  };
}

/** For a cron expression that matches every hour: a repeated local time occurs twice. */
function nextEveryHour(zone: TimeZone, nextLocal: Next): Next {
  return (after) => {
    let from = after;
    let offset = zone.offsetAt(from);
    while (true) {
      const local = nextLocal(from + offset);
      if (local === undefined) return undefined;
      const at = local - offset;
      if (at - from > 2 * dayMs) {
        // No offset change can produce a match that much earlier, so skip ahead.
        from = at - dayMs;
        offset = zone.offsetAt(from);
      } else if (zone.offsetAt(at) === offset) {
        return at;
      } else {
        const change = zone.changeAfter(from);
        from = change - 1;
        offset = zone.offsetAt(change);
      }
    }
  };
}

function intervalCalendar(everyMs: number, since: number): Calendar {
  const at = (index: number): number => since + index * everyMs;
  const indexUpTo = (time: number): number => Math.max(0, Math.floor((time - since) / everyMs));
  return {
    next: (after) => at(indexUpTo(after) + 1),
    latest: (count, after, until) => {
      const last = indexUpTo(until);
      const first = Math.max(indexUpTo(after), last - count);
      return Array.from({ length: last - first }, (_, i) => at(first + 1 + i));
    },
  };
}
