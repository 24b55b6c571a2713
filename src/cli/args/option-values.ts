import { timestampMistake } from '../../base/numbers.js';
import type { Rate } from '../../index.js';
import { type Failure, usageError } from '../failure.js';

const unitMs: Readonly<Record<string, number>> = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 };
const unit = /ms|s(?:ec(?:ond)?s?)?|m(?:in(?:ute)?s?)?|h(?:(?:ou)?rs?)?|d(?:ays?)?/;
const part = new RegExp(String.raw`(\d+(?:\.\d+)?)\s*(${unit.source})\s*`, 'gi');
const duration = new RegExp(`^(?:${part.source})+$`, 'i');

/** The longest delay that a Node timer supports. */
const maxTimeoutMs = 2 ** 31 - 1;

/**
 * Parses a duration such as `500ms`, `15s`, `1m30s`, `1.5 min`, `2h`, `1d` or `0`. Any other number without a
 * unit is rejected as ambiguous: the library uses milliseconds, while most command-line tools use seconds.
 *
 * @returns the duration in milliseconds
 */
export function parseDuration(text: string, option: string): number {
  if (text === '0') return 0;
  if (/^\d+(\.\d+)?$/.test(text))
    throw usageError(`${option}: ${text} has no unit. Use ${text}s or ${text}ms`);
  if (!duration.test(text)) throw unexpected(option, 'a duration such as 500ms, 15s or 1m30s', text);
  const sum = [...text.matchAll(part)].reduce((ms, [, digits, name = '']) => {
    const unitName = name.toLowerCase() === 'ms' ? 'ms' : name.charAt(0).toLowerCase();
    return ms + Number(digits) * (unitMs[unitName] ?? NaN);
  }, 0);
  const ms = Number(sum.toFixed(3)); // 0.07 * 1000 is slightly more than 70
  if (timestampMistake(ms, option) !== undefined)
    throw unexpected(option, 'a duration, not a timestamp', text);
  if (Number.isSafeInteger(ms)) return ms;
  throw unexpected(option, 'a whole number of milliseconds', text);
}

/** Parses a duration for which months are plausible, and therefore rejects `1M`. */
export function parseLongDuration(text: string, option: string): number {
  const ms = parseDuration(text, option);
  const advice = adviceForM(text);
  if (advice) throw usageError(`${option}: ${text} is ambiguous. ${advice}`);
  return ms;
}

/** Spells out both meanings of `1M`, a month for systemd and rclone. In `1H30M` and `1M30S`, it has only one. */
function adviceForM(text: string): string | undefined {
  const [, digits = 0, rest = ''] = /^([\d.]+)\s*M(?![a-zA-Z]|\s*[\d.]+\s*[mM]?[sS])(.*)/.exec(text) ?? [];
  const count = Number(digits);
  if (count === 0) return undefined;
  return `Use ${count}m${rest} for minutes, or ${Number((count * 30).toFixed(3))}d${rest} for months`;
}

/** Parses a duration that must fit in a Node timer. */
export function parseTimeout(text: string, option: string): number {
  const ms = parseDuration(text, option);
  if (ms <= maxTimeoutMs) return ms;
  throw unexpected(option, 'at most 24 days', text);
}

/** Parses the lifetime of a key as whole seconds, the unit of a lease TTL. */
export function parseSeconds(text: string, option: string): number {
  const seconds = parseLongDuration(text, option) / 1_000;
  if (Number.isInteger(seconds) && seconds > 0) return seconds;
  throw unexpected(option, 'a whole number of seconds, at least 1s', text);
}

/** Parses a rate such as `100/1m`, `5/30s` or `10/s`. */
export function parseRate(text: string, option: string): Rate {
  const [, max, window] = /^(\d+)\s*\/\s*(.+)$/.exec(text) ?? [];
  if (!max || !window) throw unexpected(option, 'a count per duration, such as 10/s or 100/5m', text);
  const per = /^[a-z]/i.test(window) && duration.test(`1${window}`) ? `1${window}` : window;
  const perMs = parseDuration(per, option);
  if (perMs === 0 || perMs > 7 * 86_400_000) throw unexpected(option, 'a duration from 1ms to 7d', window);
  if (adviceForM(per))
    throw usageError(
      `${option}: ${text} is ambiguous. Use m for minutes, or a duration of at most 7d instead of months`,
    );
  return { max: parseCount(max, option), perMs };
}

/** Parses an ISO 8601 time. It needs a zone, because a server's zone is often not the operator's. */
export function parseTime(text: string, option: string): Date {
  if (text.endsWith(']')) return parseZonedTime(text, option);
  const [, day] = /^(\d{4}-\d\d-\d\d)T\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:?\d\d)$/.exec(text) ?? [];
  const time = new Date(text);
  // Date turns February 30 into a day in March. Temporal does not, but it rejects the valid time 24:00.
  if (day && !Number.isNaN(time.getTime()) && new Date(day).toISOString().startsWith(day)) return time;
  throw unexpected(option, 'a time with a zone, such as 2030-01-31T09:00Z or 2030-01-31T10:00+01:00', text);
}

/** Parses what a `Temporal.ZonedDateTime` prints. An offset must agree with the zone. */
function parseZonedTime(text: string, option: string): Date {
  try {
    return new Date(Temporal.ZonedDateTime.from(text, { disambiguation: 'reject' }).epochMilliseconds);
  } catch {
    throw unexpected(
      option,
      'a valid and unambiguous time in its zone, such as 2030-01-31T10:00[Europe/Berlin]',
      text,
    );
  }
}

/** Parses a positive integer. */
export function parseCount(text: string, option: string): number {
  const count = /^\d+$/.test(text) ? Number(text) : NaN;
  if (Number.isSafeInteger(count) && count > 0) return count;
  throw unexpected(option, 'a positive integer', text);
}

/** Returns a parser for an integer from `min` to `max`. */
export function integerFrom(min: number, max: number): (text: string, option: string) => number {
  return (text, option) => {
    if (/^\d+$/.test(text) && Number(text) >= min && Number(text) <= max) return Number(text);
    throw unexpected(option, `an integer from ${min} to ${max}`, text);
  };
}

/**
 * Parses a revision or a lease ID. A `0x` prefix selects hexadecimal, the base in which etcdctl prints
 * leases.
 */
export function parseInt64(text: string, option: string): bigint {
  if (/^(\d+|0x[0-9a-f]+)$/i.test(text)) return BigInt(text);
  throw unexpected(option, 'a non-negative integer', text);
}

const choice = new Intl.ListFormat('en', { type: 'disjunction' });

/** Returns a parser that accepts one of `words`, ignoring case. */
export function oneOf<Word extends string>(words: readonly Word[]): (text: string, option: string) => Word {
  return (text, option) => {
    const word = words.find((each) => each.toLowerCase() === text.toLowerCase());
    if (word !== undefined) return word;
    throw unexpected(option, choice.format(words).toLowerCase(), text);
  };
}

export function unexpected(option: string, expected: string, text: string): Failure {
  return usageError(`${option}: expected ${expected}, got ${JSON.stringify(text)}`);
}

export function parsePort(text: string, option: string): number {
  const port = /^\d{1,5}$/.test(text) ? Number(text) : NaN;
  if (port <= 65_535) return port;
  throw unexpected(option, 'a port from 0 to 65535', text);
}
