import { checkIntegerRange } from '../../base/numbers.js';
import { toDate } from '../../base/runtime.js';
import { checkOptions } from '../../base/wait.js';
import { TimeZone } from './time-zone.js';

/** Specifies when a schedule fires: by a cron expression or at a fixed interval. */
export type Timing = CronTiming | IntervalTiming;

export interface CronTiming {
  /**
   * A cron expression with five fields: minute, hour, day of the month, month, and day of the week. With six
   * fields, the first is the second. Aliases such as `@daily` also work. If both the day of the month and the
   * day of the week are set, the schedule fires on days that match either field.
   */
  readonly cron: string;
  /**
   * The time zone of the cron expression, for example `Europe/Berlin`.
   *
   * If the expression specifies hours, each matching time fires once per day, even across a daylight saving
   * change. A skipped time fires right after the change, and a repeated time fires only the first time. With
   * a step, such as every second hour, the gap between two occurrences can therefore be an hour longer or
   * shorter. If the hour field is `*`, the schedule fires whenever the local time matches, for example every
   * hour or every ten minutes.
   *
   * @default 'UTC'
   */
  readonly timeZone?: string;
  readonly everyMs?: never;
}

export interface IntervalTiming {
  /**
   * The interval in milliseconds, at least 1000. The first occurrence is one interval after the schedule is
   * created.
   */
  readonly everyMs: number;
  readonly cron?: never;
  readonly timeZone?: never;
}

/** A timing as it is stored. */
export type CheckedTiming =
  { readonly cron: string; readonly timeZone: string } | { readonly everyMs: number };

/** The instants of a schedule: wall clock, milliseconds since 1970. */
export interface Calendar {
  /** The first instant after this time; undefined if there is none. */
  next(after: number): number | undefined;
  /**
   * The latest `count` instants after `after` and up to `until`, in order. Takes time for `count` instants, not for all that
   * there are.
   */
  latest(count: number, after: number, until: number): readonly number[];
}

const dayMs = 86_400_000;
const minEveryMs = 1_000;
/** A hundred years: multiples of the interval have to stay within the range of a Date. */
const maxEveryMs = 100 * 366 * dayMs;
/** How far back the search for the latest instants of a cron expression begins. */
const firstLookMs = 60_000;

/** No I/O. @param now wall clock @throws TypeError, RangeError */
export async function checkTiming(timing: Timing, now: number, what: string): Promise<CheckedTiming> {
  checkOptions(timing, ['cron', 'timeZone', 'everyMs'], `${what}: when`);
  // From plain JavaScript it may be anything.
  const { cron, timeZone, everyMs }: { cron?: unknown; timeZone?: unknown; everyMs?: unknown } = timing;
  if ((cron === undefined) === (everyMs === undefined))
    throw new TypeError(`${what} requires either { cron } or { everyMs }`);
  if (everyMs !== undefined) {
    if (timeZone !== undefined) throw new TypeError(`${what}: timeZone applies only to cron, not to everyMs`);
    return {
      everyMs: checkIntegerRange(everyMs as number, `${what}: everyMs`, { min: minEveryMs, max: maxEveryMs }),
    };
  }
  const checked = { cron: checkCron(cron, what), timeZone: checkTimeZone(timeZone, what) };
  if ((await cronCalendar(checked, what)).next(now) === undefined)
    throw new RangeError(`${what}: cron ${JSON.stringify(checked.cron)} never fires`);
  return checked;
}

/**
 * @param since the time from which `everyMs` counts
 * @throws RangeError for an expression that only another version of the parser accepts
 */
export async function calendarOf(timing: CheckedTiming, since: number, what: string): Promise<Calendar> {
  return 'cron' in timing ? cronCalendar(timing, what) : intervalCalendar(timing.everyMs, since);
}

function checkCron(cron: unknown, what: string): string {
  if (typeof cron !== 'string') throw new TypeError(`${what}: cron must be a string`);
  const fields = cron.trim().split(/\s+/);
  // The parser would accept dates and years as well.
  if (fields.length !== 5 && fields.length !== 6 && !(fields.length === 1 && fields[0]?.startsWith('@')))
    throw new RangeError(
      `${what}: cron ${JSON.stringify(cron)} must have five fields, or six with seconds first, or be an alias such as "@daily"`,
    );
  return fields.join(' ');
}

function checkTimeZone(timeZone: unknown = 'UTC', what: string): string {
  if (typeof timeZone !== 'string') throw new TypeError(`${what}: timeZone must be a string`);
  try {
    new Intl.DateTimeFormat('en', { timeZone });
  } catch (error) {
    throw new RangeError(`${what}: unknown time zone ${JSON.stringify(timeZone)}`, { cause: error });
  }
  return timeZone;
}

/** Loads the parser only here: programs without cron schedules do not need it. */
async function cronCalendar(
  { cron, timeZone }: { readonly cron: string; readonly timeZone: string },
  what: string,
): Promise<Calendar> {
  const { Cron } = await import('croner');
  const parse = (): InstanceType<typeof Cron> => {
    try {
      // It only tells which local times match. What the clocks do on the days when they are changed is up to `TimeZone`.
      return new Cron(cron, { paused: true, utcOffset: 0, mode: '5-or-6-parts' });
    } catch (error) {
      const why = error instanceof Error ? error.message : String(error);
      throw new RangeError(`${what}: cron ${JSON.stringify(cron)}: ${why}`, { cause: error });
    }
  };
  const parsed = parse();
  const zone = new TimeZone(timeZone);
  const nextLocal = (after: number): number | undefined => parsed.nextRun(toDate(after))?.getTime();
  const next = isEveryHour(cron) ? nextByClock(zone, nextLocal) : nextOfDay(zone, nextLocal);
  const between = (after: number, until: number): readonly number[] => {
    const instants: number[] = [];
    for (let at = next(after); at !== undefined && at <= until; at = next(at)) instants.push(at);
    return instants;
  };
  return {
    next,
    latest: (count, after, until) => {
      for (let lookMs = firstLookMs; ; lookMs *= 4) {
        const from = Math.max(after, until - lookMs);
        const instants = between(from, until);
        if (instants.length >= count || from === after) return instants.slice(-count);
      }
    },
  };
}

/** @param cron as `checkCron` returns it */
function isEveryHour(cron: string): boolean {
  const hour = cron.split(' ').at(-4);
  return cron === '@hourly' || (hour !== undefined && /^([*?]|0-23)(\/1)?$/.test(hour));
}

/** The first time after another one. */
type Next = (after: number) => number | undefined;

/** The instants of a cron expression that names hours: each local time once. */
function nextOfDay(zone: TimeZone, nextLocal: Next): Next {
  return (after) => {
    let local = nextLocal(after + zone.offsetAt(after));
    while (local !== undefined) {
      const at = zone.firstInstantOf(local);
      if (at > after) return at;
      local = nextLocal(local);
    }
    return undefined;
  };
}

/** The instants of a cron expression for every hour: whenever the clocks show a time that matches. */
function nextByClock(zone: TimeZone, nextLocal: Next): Next {
  return (after) => {
    let from = after;
    let offset = zone.offsetAt(from);
    while (true) {
      const local = nextLocal(from + offset);
      if (local === undefined) return undefined;
      const at = local - offset;
      if (at - from > 2 * dayMs) {
        // No local time matches until then, whatever the clocks do.
        from = at - dayMs;
        offset = zone.offsetAt(from);
      } else if (zone.offsetAt(at) === offset) {
        return at;
      } else {
        const change = zone.changeBetween(from, at);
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
