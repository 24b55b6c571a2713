import { toText } from '../../base/bytes.js';
import { ConflictError } from '../../base/errors.js';
import type { KeyValue } from '../../store/model/results.js';

/**
 * The largest signed 64-bit integer. Staying within this range lets clients in other languages read the
 * value.
 */
export const maxInt64: bigint = 2n ** 63n - 1n;
export const minInt64: bigint = -(2n ** 63n);

/** A change of a stored number that any process can apply: add `amount` if the value is from `min` to `max`. */
export interface Update {
  readonly amount: bigint;
  readonly min: bigint;
  readonly max: bigint;
}

export function isInRange(value: bigint): boolean {
  return minInt64 <= value && value <= maxInt64;
}

/** Parses a stored number, which must be a plain decimal string. A missing key counts as 0. */
export function parseNumber(kv: KeyValue | undefined): bigint | undefined {
  if (!kv) return 0n;
  const text = toText(kv.value);
  const value = /^(0|-?[1-9]\d{0,18})$/.test(text) ? BigInt(text) : undefined;
  return value !== undefined && isInRange(value) ? value : undefined;
}

/** Parses a stored number like `parseNumber`. @throws ConflictError for any other value, which it quotes */
export function readNumber(kv: KeyValue | undefined, title: string): bigint {
  if (!kv) return 0n;
  const value = parseNumber(kv);
  if (value !== undefined) return value;
  const text = toText(kv.value);
  throw new ConflictError(
    `${title}: the stored value ${JSON.stringify(text.slice(0, 40))} is not a decimal 64-bit integer; it was written by a newer version of Conclave or by another client`,
  );
}

/**
 * @throws TypeError unless the value is a bigint or a number; RangeError unless it is an integer that fits in
 *   signed 64 bits
 */
export function toInt64(value: bigint | number, what: string): bigint {
  if (typeof value === 'number' && !Number.isSafeInteger(value))
    throw new RangeError(`${what} must be a safe integer or a bigint, got ${value}`);
  if (typeof value !== 'number' && typeof value !== 'bigint')
    throw new TypeError(`${what} must be a bigint or a number`);
  const integer = BigInt(value);
  if (!isInRange(integer))
    throw new RangeError(`${what} must fit in a signed 64-bit integer, got ${integer}`);
  return integer;
}
