import { expect, it } from 'vitest';
import { runFleet } from '../../support/fleet.js';

it('a fleet in virtual time has the same figures for the same seed', async () => {
  const shape = { workers: 4, load: 0.5, jobs: 20 };
  const figures = await runFleet(shape);

  expect(figures).toMatchObject({ idealPerSecond: 10, faults: 0 });
  expect(await runFleet(shape)).toEqual(figures);
  expect(await runFleet({ ...shape, seed: 2 })).not.toEqual(figures);
});
