import { expect, it } from 'vitest';
import { counted, durationText, exactDurationText, plural, truncate } from '../../src/base/format.js';

it.each([
  [-5_000, '0 s', '0 s'],
  [NaN, '0 s', '0 s'],
  [999, '0 s', '0 s'],
  [59_999, '59 s', '59 s'],
  [192_000, '3 m 12 s', '3 m'],
  [3_605_000, '1 h 0 m', '1 h'],
  [183_599_000, '2 d 2 h', '2 d'],
])('rounds %d ms down to %s, or to %s with one unit', (ms, two, one) => {
  expect([durationText(ms), durationText(ms, 1)]).toEqual([two, one]);
});

it.each([
  [0, '0 ms'],
  [1_500, '1500 ms'],
  [5_400_000, '90 m'],
  [86_400_000, '1 d'],
])('formats %d ms without rounding as %s', (ms, text) => {
  expect(exactDurationText(ms)).toBe(text);
});

it('uses the singular only for a count of 1', () => {
  expect([0, 1, 1_204].map((count) => counted(count, 'job'))).toEqual(['0 jobs', '1 job', '1,204 jobs']);
  expect([1, 2].map((count) => plural(count, 'is', 'are'))).toEqual(['is', 'are']);
  expect(counted(2, 'job waiting', 'jobs waiting')).toBe('2 jobs waiting');
});

it.each([
  ['abc', 3, 'abc'],
  ['abcd', 3, 'abc…'],
  ['a', 0, '…'],
  ['a🔒', 3, 'a🔒'],
  ['a🔒b', 3, 'a🔒…'],
  ['a🔒b', 2, 'a…'],
])('truncates %s after %i code units to %s', (text, length, truncated) => {
  expect(truncate(text, length)).toBe(truncated);
});

it('truncates with the given mark', () => {
  expect(truncate('abcd', 2, '...')).toBe('ab...');
});
