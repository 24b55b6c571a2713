import { expect, it } from 'vitest';
import { runFleet, startShapes } from '../support/fleet.js';

/** The round trips that performance.md lists. */
const expected: Readonly<Record<string, number>> = {
  plain: 2,
  delayed: 3,
  retried: 3,
  'new group': 3,
  'idle group': 2,
  'next of group': 4,
};

it.each([...startShapes])('the start delay of a job is as documented: %s', async (label, shape) => {
  const { roundTrips, faults } = await runFleet(shape);

  expect(faults).toBe(0);
  expect(Math.round(roundTrips)).toBe(expected[label]);
});
