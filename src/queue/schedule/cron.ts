import type * as Croner from 'croner';
import { truncate } from '../../base/format.js';
import { toDate } from '../../base/runtime.js';
import { emitWarning } from '../../base/warnings.js';

export interface ParsedCron {
  readonly isEveryHour: boolean;
  /** Returns the first matching local time after this one. `TimeZone` handles daylight saving changes. */
  readonly nextLocal: (after: number) => number | undefined;
}

const syntax =
  'Use five fields: minute (0-59), hour (0-23), day (1-31), month (1-12) and weekday (SUN-SAT), or six with seconds first, or an alias such as "@daily".';
const weekdays = ['SUN', 'MON', 'TUE', 'WED', 'THU', 'FRI', 'SAT'];
/** The last value of each field. The week ends with Sunday, as in BullMQ and Nest. */
const lastValues = [59, 59, 23, 31, 12, 7];
/**
 * The parser gives up after 400 years, which can take 0.4 s, or after the year 9999. The last 30 years
 * have every date on every weekday.
 */
const lastYearsStart = toDate(0).setUTCFullYear(9970);
/** An expression that lists every value of every field has fewer than 600 characters. */
const maxLength = 2_000;
/** Expressions can come from an application's users, and would then exhaust the keys of `warnOnce`. */
const maxWarnings = 20;
const warned = new Set<string>();
let cronParser: typeof Croner | undefined;

/** Imports the parser lazily, so that applications without cron schedules never load it. */
export async function loadCronParser(): Promise<typeof Croner> {
  cronParser ??= await import('croner');
  return cronParser;
}

/** @throws RangeError */
export function parseCron({ CronDate, CronPattern }: typeof Croner, cron: string, label: string): ParsedCron {
  try {
    const pattern = patternOf(CronPattern, cron);
    return {
      isEveryHour: pattern.hour.every(Boolean),
      nextLocal: (after) => new CronDate(toDate(after), 0).increment(pattern, {}, false)?.getTime(),
    };
  } catch (error) {
    // The parser counts fields, days and months from 0, and offers a seventh field.
    const reason = String(error)
      .replace(/^.*?CronPattern: |(?<=Invalid value for \w+):.*|\.$/g, '')
      .replace(/^configuration entry \w+/, 'a field')
      .replace(/^(mode|invalid configuration).*/, 'wrong number of fields, or unknown alias');
    const advice = awsAdvice(cron) ?? syntax;
    throw new RangeError(`${label}: cron ${quoted(cron)}: ${shortened(reason)}. ${advice}`, { cause: error });
  }
}

/**
 * Parses an expression so that stored schedules keep their meaning, whatever the parser's version: `SUN-SUN` is
 * every day, a list that starts with `*` still restricts its field, and `LW` cannot be in a list.
 */
function patternOf(CronPattern: typeof Croner.CronPattern, cron: string): Croner.CronPattern {
  const pattern = new CronPattern(withRanges(cron).replace(/sun-sun/gi, '0-7'), undefined, {
    mode: '5-or-6-parts',
  });
  const [weekday = '', , day = ''] = cron.split(' ').reverse();
  if (weekday.includes(',')) pattern.starDOW = false;
  if (day.includes(',')) {
    if (pattern.lastWeekday) throw new TypeError('CronPattern: LW cannot be in a list');
    pattern.starDOM = /^(L,)*[*?](,L)*$/i.test(day);
  }
  return pattern;
}

/** Rewrites steps such as `5/15` as `5-59/15`, which is the form that is parsed and stored. */
export function withRanges(cron: string): string {
  if (awsAdvice(cron) !== undefined) return cron; // stays invalid, or its minutes would be read as seconds
  const start = /(?<=^|[,+])(\d+|[a-z]{3})(?=\/)/gi;
  const fields = cron.split(' ');
  return fields.map((field, i) => field.replace(start, `$1-${lastValues.at(i - fields.length)}`)).join(' ');
}

/**
 * Validates an expression, and warns if it may mean something else in its apparent dialect.
 *
 * @returns a mistake that only a stored expression may have
 * @throws RangeError
 */
export function checkCron(parser: typeof Croner, cron: string, label: string): string | undefined {
  const what = `${label}: cron ${quoted(cron)}`;
  if (cron.length > maxLength)
    return `${what} has ${cron.length} characters, and the maximum for a new expression is ${maxLength}. Shorten it with ranges or steps.`;
  const { nextLocal } = parseCron(parser, cron, label);
  if (nextLocal(lastYearsStart) === undefined)
    throw new RangeError(`${what} never fires. ${awsAdvice(cron) ?? 'Check its day, month and weekday.'}`);
  if (cron.split(' ').at(-2) === '?')
    return `${what} has "?" as its month. ${awsAdvice(cron) ?? 'Write "*" for every month.'}`;
  warnOfMisreading(cron, what);
  return undefined;
}

function warnOfMisreading(cron: string, what: string): void {
  const misreading = misreadingOf(withRanges(cron));
  if (misreading === undefined || warned.has(cron) || warned.size >= maxWarnings) return;
  warned.add(cron);
  emitWarning(`${what} is read ${misreading}`);
}

function misreadingOf(cron: string): string | undefined {
  const [weekday = '', month, day = '', ...time] = cron.split(' ').reverse();
  const [hour, minute, second] = time;
  if (time.includes('?'))
    return `as ${shortened(`second ${second ?? 0}, minute ${minute}, hour ${hour}, day ${day}, month ${month}`)}, where "?" matches every value. ${awsAdvice(cron) ?? 'Write "*" for that, or else a number.'}`;
  if (
    second !== undefined &&
    day === '?' &&
    withNames(weekday, 1) !== weekday &&
    !/\b0\b|^1-7$/.test(weekday)
  )
    return `with the weekday ${quoted(withNames(weekday, 0))}, but in Quartz it means ${quoted(withNames(weekday, 1))}. Write the names that you mean.`;
  if (
    [day, weekday].some((field) => field.startsWith('*/')) &&
    !/^[*?]$/.test(day) &&
    !/^[*?]$|^\+/.test(weekday)
  )
    return `as matching its day or its weekday, but in crontab it must match both. For both, write the weekday as ${quoted(`+${weekday}`)}. For either, replace the "*" of the step with a range.`;
  return undefined;
}

/** AWS has a year instead of seconds, and requires a "?" as the day or the weekday. */
function awsAdvice(cron: string): string | undefined {
  const [minute, hour, day, month, weekday = '', ...year] = cron.replace(/^cron\(/, '').split(' ');
  if (year.length !== 1 || (day === '?') === (weekday === '?')) return undefined;
  const fields = `${minute} ${hour} ${day} ${month} ${withNames(weekday, 1)}`.replaceAll('?', '*');
  return `If it comes from AWS, whose sixth field is the year, write ${quoted(fields.replace(/(?<=^| )0\//g, '*/'))}.`;
}

/** Replaces the numbers of weekdays, but not those of steps or of `#`. */
function withNames(field: string, sunday: 0 | 1): string {
  return field.replace(/(?<![#/\d])[1-7](?!\d)/g, (number) => weekdays[(Number(number) - sunday) % 7] ?? '');
}

/** Quotes a caller's string of any length for a message. */
export function quoted(text: string): string {
  return JSON.stringify(shortened(text));
}

function shortened(text: string): string {
  return truncate(text, 150);
}
