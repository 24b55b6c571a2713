import { expect, it } from 'vitest';
import { runFleet } from '../../support/fleet.js';
import { releases } from './released.js';

it('workers and producers of all versions share one queue, and start each job once and in order', async () => {
  const versions = ['conclave', ...releases.map(({ commit }) => commit)];
  const shape = { workers: 3 * versions.length, producers: versions.length, load: 0.5, jobs: 120 };

  const figures = await runFleet(shape, versions.join('+'));

  expect(figures).toMatchObject({ faults: 0, unused: 0 });
  expect(figures.percentOfIdeal).toBeGreaterThan(95);
});

it('a half-upgraded fleet keeps up when idle workers die', async () => {
  const figures = await runFleet({ load: 0.3, crashed: 0.3, jobs: 150 }, 'conclave+5411ad2');

  expect(figures.percentOfIdeal).toBeGreaterThan(90);
});
