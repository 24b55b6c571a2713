import { expect, it } from 'vitest';
import { checkInt64, checkIntegerRange } from '../../src/base/numbers.js';

it.each([
  [1, {}],
  [Number.MAX_SAFE_INTEGER, {}],
  [0, { min: 0 }],
  [7, { max: 7 }],
])('accepts %d with the bounds %o', (value, bounds) => {
  expect(checkIntegerRange(value, 'count', bounds)).toBe(value);
});

it.each([
  [0, {}, /count.* 1\b.* 0$/],
  [1.5, {}, /count.* 1\.5/],
  [NaN, {}, /count.* NaN/],
  [Infinity, {}, /count.* Infinity/],
  [2 ** 53, {}, /count.* 9007199254740992/],
  [8, { max: 7 }, /count.* 1\b.* 7\b.* 8$/],
])('rejects %d with the bounds %o', (value, bounds, message) => {
  expect(() => checkIntegerRange(value, 'count', bounds)).toThrow(RangeError);
  expect(() => checkIntegerRange(value, 'count', bounds)).toThrow(message);
});

it('distinguishes a wrong type from a value that is out of range', () => {
  expect(() => checkIntegerRange('1' as unknown as number, 'count')).toThrow(TypeError);
  expect(() => checkInt64(1 as unknown as bigint, 'id')).toThrow(TypeError);
  expect(() => checkInt64(2n ** 63n, 'id')).toThrow(RangeError);
  expect(checkInt64(-(2n ** 63n), 'id')).toBe(-(2n ** 63n));
});
