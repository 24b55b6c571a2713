import type * as Croner from 'croner';
import { truncate } from '../../base/format.js';
import { toDate } from '../../base/runtime.js';
import { emitWarning } from '../../base/warnings.js';

export interface ParsedCron {
  readonly isEveryHour: boolean;
  /** Returns the first matching local time after this one. `TimeZone` handles daylight saving changes. */
  readonly nextLocal: (after: number) => number | undefined;
}

interface Field {
  readonly min: number;
  readonly max: number;
  /** The abbreviations of the values, from `min` up. */
  readonly names?: readonly string[];
  readonly fullNames?: RegExp;
  /** The highest value that may be written, if it is not `max`. */
  readonly last?: number;
}

const syntax =
  'Use five fields: minute (0-59), hour (0-23), day (1-31), month (1-12) and weekday (SUN-SAT), or six with seconds first, or an alias such as "@daily".';
const weekdays = ['SUN', 'MON', 'TUE', 'WED', 'THU', 'FRI', 'SAT'];
const fields: readonly Field[] = [
  { min: 0, max: 59 },
  { min: 0, max: 59 },
  { min: 0, max: 23 },
  { min: 1, max: 31 },
  {
    min: 1,
    max: 12,
    names: ['JAN', 'FEB', 'MAR', 'APR', 'MAY', 'JUN', 'JUL', 'AUG', 'SEP', 'OCT', 'NOV', 'DEC'],
    fullNames: /\b(?:january|february|march|april|june|july|august|september|october|november|december)\b/gi,
  },
  {
    min: 0,
    max: 6,
    names: weekdays,
    fullNames: /\b(?:sun|mon|tues|wednes|thurs|fri|satur)day(?=L?\b)/gi,
    last: 7, // the week also ends with Sunday, as in BullMQ and Nest
  },
];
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

/**
 * Returns the form that is parsed and stored: `Monday` becomes `Mon`, `5/15` becomes `5-59/15`, and `22-6` becomes
 * `22-23,0-6`. The parser lacks full names, and wraps only weekdays, and only if they are numbered as in Quartz.
 */
export function withRanges(cron: string): string {
  return mapFields(cron, (text, field) => splitWrappedRanges(expandSteps(text, field), field));
}

function mapFields(cron: string, rewrite: (text: string, field: Field) => string): string {
  if (awsAdvice(cron) !== undefined) return cron; // stays invalid, or its minutes would be read as seconds
  const texts = cron.split(' ');
  return texts
    .map((text, i) => {
      const field = fields.at(i - texts.length);
      return field ? rewrite(abbreviate(text, field), field) : text;
    })
    .join(' ');
}

function abbreviate(text: string, { fullNames }: Field): string {
  return fullNames ? text.replace(fullNames, (name) => name.slice(0, 3)) : text;
}

function expandSteps(text: string, { max, last = max }: Field): string {
  return text.replace(/(?<=^|[,+])(\d+|[a-z]{3})(?=\/)/gi, `$1-${last}`);
}

/** Splits each range that ends before it starts. A step keeps counting across the split: `22-6/3` is 22, 1 and 4. */
function splitWrappedRanges(text: string, { min, max, names = [], last = max }: Field): string {
  const range = /(?<=^|[,+])(\d+|[a-z]{3})-(\d+|[a-z]{3})(\/\d+)?(#\d|#?L)?(?=,|$)/gi;
  const valueOf = (word: string): number =>
    names.includes(word.toUpperCase()) ? min + names.indexOf(word.toUpperCase()) : Number(word);
  return text.replace(range, (whole, start: string, end: string, stepText: string = '', nth: string = '') => {
    const from = valueOf(start);
    const to = /^sun$/i.test(end) ? NaN : valueOf(end); // as an end, SUN is 7 and never wraps
    if (!(from > to)) return whole;
    const size = max - min + 1;
    const step = stepText ? Number(stepText.slice(1)) : 1;
    // In ascending order, the parser reports the invalid value or step instead of the order.
    if (from > last || to < min || step < 1 || step > size) return `${end}-${start}${stepText}`;
    const write = (value: number): string => (/^\d/.test(start) ? `${value}` : (names[value - min] ?? ''));
    const part = (low: number, high: number): readonly string[] =>
      low > high ? [] : [low === high ? write(low) + nth : `${write(low)}-${write(high)}${stepText}${nth}`];
    const resumesAt = from + Math.ceil((max + 1 - from) / step) * step - size;
    return [...part(from, max), ...part(resumesAt, to)].join(',');
  });
}

/**
 * Validates an expression, and warns if it may mean something else in its apparent dialect.
 *
 * @returns a mistake that only a stored expression may have
 * @throws RangeError
 */
export function checkCron(parser: typeof Croner, cron: string, label: string): string | undefined {
  const what = `${label}: cron ${quoted(cron)}`;
  if (cron.length > maxLength) return tooLongMessage(cron, label);
  const { nextLocal } = parseCron(parser, cron, label);
  if (nextLocal(lastYearsStart) === undefined)
    throw new RangeError(`${what} never fires. ${awsAdvice(cron) ?? 'Check its day, month and weekday.'}`);
  if (cron.split(' ').at(-2) === '?')
    return `${what} has "?" as its month. ${awsAdvice(cron) ?? 'Write "*" for every month.'}`;
  warnOfMisreading(cron, what);
  return undefined;
}

function warnOfMisreading(cron: string, what: string): void {
  const misreading = misreadingOf(mapFields(cron, expandSteps));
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
  if (/\b(sun|0)-sun/i.test(weekday))
    return 'with a range from Sunday to the next Sunday, but in node-cron that range is only Sunday. Write "SUN-SAT" or "SUN".';
  return undefined;
}

/** AWS has a year instead of seconds, and requires a "?" as the day or the weekday. */
function awsAdvice(cron: string): string | undefined {
  const [minute, hour, day, month, weekday = '', ...year] = cron.replace(/^cron\(/, '').split(' ');
  if (year.length !== 1 || (day === '?') === (weekday === '?')) return undefined;
  const five = `${minute} ${hour} ${day} ${month} ${withNames(weekday, 1)}`.replaceAll('?', '*');
  return `If it comes from AWS, whose sixth field is the year, write ${quoted(five.replace(/(?<=^| )0\//g, '*/'))}.`;
}

/** Replaces the numbers of weekdays, but not those of steps or of `#`. */
function withNames(field: string, sunday: 0 | 1): string {
  return field.replace(/(?<![#/\d])[1-7](?!\d)/g, (number) => weekdays[(Number(number) - sunday) % 7] ?? '');
}

export function tooLongMessage(cron: string, label: string): string {
  return `${label}: cron ${quoted(cron)} has ${cron.length} characters, and the maximum for a new expression is ${maxLength}. Shorten it with ranges or steps.`;
}

/** Quotes a caller's string of any length for a message. */
export function quoted(text: string): string {
  return JSON.stringify(shortened(text));
}

function shortened(text: string): string {
  return truncate(text, 150);
}
