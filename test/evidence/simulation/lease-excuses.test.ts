import { expect, it } from 'vitest';
import type { Fault } from './faults.js';
import { LeaseExcuses } from './lease-excuses.js';

const period = { at: 10_000, by: 0, forMs: 1_000 };
const suspend: Fault = { ...period, do: 'suspend' };
const excusesOf = (slot: number, ...faults: Fault[]): LeaseExcuses =>
  new LeaseExcuses({ faults, ttlMs: 2_000 }, slot);
const times = [9_000, 10_500, 13_000, 14_000];

it('excuses only the client of a fault, until one TTL after the fault', () => {
  const stale: Fault = { ...period, do: 'staleTerms' };
  expect(times.filter((now) => excusesOf(0, stale).mayBeMisled(now))).toEqual([10_500, 13_000]);
  expect(times.filter((now) => excusesOf(0, suspend).mayHaveLateTimers(now))).toEqual([10_500, 13_000]);
  expect(excusesOf(1, stale).mayBeMisled(10_500)).toBe(false);
  expect(excusesOf(1, suspend).mayHaveLateTimers(10_500)).toBe(false);
});

it.each([
  [{ at: 10_200, by: 0, ms: -500 }, true],
  [{ at: 10_200, by: 0, ms: 500 }, false],
  [{ at: 10_200, by: 1, ms: -500 }, false],
  [{ at: 1_000, by: 0, ms: -500 }, false],
])('with the jump %o, a suspend misleads its client: %s', (jump, expected) => {
  expect(excusesOf(0, suspend, { ...jump, do: 'jumpWall' }).mayBeMisled(11_500)).toBe(expected);
});
