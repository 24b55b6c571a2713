import { expect, it } from 'vitest';
import { runFleet, startShapes } from '../support/fleet.js';
import { byFormat } from '../support/queue-format.js';

/** The round trips that performance.md lists. */
const expected: Readonly<Record<string, number>> = {
  plain: 2,
  delayed: byFormat(3, 2),
  retried: byFormat(3, 2),
  'new group': byFormat(3, 2),
  'idle group': 2,
  'next of group': byFormat(4, 1),
};

it.each([...startShapes])('the start delay of a job is as documented: %s', async (label, shape) => {
  const { roundTrips, faults } = await runFleet(shape);

  expect(faults).toBe(0);
  expect(Math.round(roundTrips)).toBe(expected[label]);
});
