import { quoted } from './format.js';

export interface Bounds {
  /** @default 1 */
  readonly min?: number;
  /** @default Number.MAX_SAFE_INTEGER */
  readonly max?: number;
}

/**
 * Returns the value if it is a number. This catches values from environment variables, which are strings.
 *
 * @throws TypeError otherwise
 */
export function checkNumber(value: number, what: string): number {
  if (typeof value === 'number') return value;
  const given: unknown = value;
  const found = typeof given === 'string' ? `the string ${quoted(given)}` : String(given);
  throw new TypeError(`${what} must be a number, got ${found}`);
}

/**
 * Validates and returns a duration in milliseconds, which may be months or Infinity.
 *
 * @param advice says what to do if it is a timestamp
 * @throws TypeError, RangeError
 */
export function checkDuration(ms: number, what: string, advice?: string): number {
  if (checkNumber(ms, what) >= 0) return checkNotTimestamp(ms, what, advice);
  throw new RangeError(`${what} must be 0 or more, got ${ms}`);
}

/** Like `checkDuration`, but returns 0 for a finite negative value, such as `dueAt - Date.now()` of a late caller. */
export function checkDelay(ms: number, what: string, advice?: string): number {
  return Number.isFinite(ms) && ms < 0 ? 0 : checkDuration(ms, what, advice);
}

/** Like `checkDuration`, but rejects 0. */
export function checkPositiveDuration(ms: number, what: string): number {
  if (checkNumber(ms, what) > 0) return checkNotTimestamp(ms, what);
  throw new RangeError(`${what} must be greater than 0, got ${ms}`);
}

/** Returns a duration. @throws RangeError if `timestampMistake` recognizes it */
export function checkNotTimestamp(ms: number, what: string, advice?: string): number {
  const mistake = timestampMistake(ms, what, advice);
  if (mistake === undefined) return ms;
  throw new RangeError(mistake);
}

/**
 * Describes a duration that would be a time from 2020 to 2065. That range needs no clock, and excludes 50 and
 * 100 years, which applications use for "forever".
 */
export function timestampMistake(
  ms: number,
  what: string,
  advice = 'Subtract Date.now() from it.',
): string | undefined {
  const isTimestamp = ms > 1.6e12 && ms < 3e12;
  return isTimestamp
    ? `${what} must be a duration, got ${ms}, which looks like a timestamp. ${advice}`
    : undefined;
}

/**
 * Returns the value if it is an integer within the bounds.
 *
 * @throws TypeError if it is not a number; RangeError if it is fractional or out of bounds
 */
export function checkIntegerRange(
  value: number,
  what: string,
  { min = 1, max = Number.MAX_SAFE_INTEGER }: Bounds = {},
): number {
  checkNumber(value, what);
  if (Number.isSafeInteger(value) && value >= min && value <= max) return value;
  const bounds = max === Number.MAX_SAFE_INTEGER ? ` of at least ${min}` : ` from ${min} to ${max}`;
  throw new RangeError(`${what} must be an integer${bounds}, got ${value}`);
}

/** etcd uses signed 64-bit integers. A larger value would be silently truncated when it is encoded. */
const maxInt64 = 2n ** 63n - 1n;
const minInt64 = -(2n ** 63n);

/**
 * Returns the value if it fits in a signed 64-bit integer.
 *
 * @throws TypeError if it is not a bigint; RangeError if it does not fit
 */
export function checkInt64(value: bigint, what: string): bigint {
  if (typeof value !== 'bigint') throw new TypeError(`${what} must be a bigint`);
  if (value > maxInt64 || value < minInt64)
    throw new RangeError(`${what} must fit in a signed 64-bit integer, got ${value}`);
  return value;
}
