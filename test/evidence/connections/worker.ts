/**
 * A child process of `play.ts`. It waits to be told whether to do a long run, runs one scenario and reports
 * the result.
 */
import { once } from 'node:events';
import { inspect } from 'node:util';

import { Stand } from '../chaos/scenarios/scenario.js';
import type { Check } from '../simulation/check.js';
import type { Endurance } from './endurance.js';
import { endurances } from './list.js';

// The parent is gone. Exiting also kills the processes that the scenario started.
process.once('disconnect', () => process.exit(1));
const endurance = endurances.flat().find(({ title }) => title === process.argv[2]);
if (!endurance) throw new RangeError(`there is no endurance ${process.argv[2]}`);
const [isLong] = (await once(process, 'message')) as [boolean];
const result = await play(endurance, isLong);
// Exit explicitly, so that a hung scenario cannot keep the process alive.
process.send?.(result, () => process.exit());

async function play(endurance: Endurance, isLong: boolean): Promise<Check> {
  const name = endurance.title;
  const reason = endurance.lack();
  if (reason !== undefined) return { name, state: 'skipped', reason };
  const stand = new Stand('connections', 0);
  const began = performance.now();
  await endurance.run(stand, isLong).catch((error: unknown) => stand.expect(false, inspect(error)));
  const told = [
    `${Math.round((performance.now() - began) / 1_000)} s`,
    ...Object.entries(stand.figures).map(([what, value]) => `${what}: ${value}`),
    ...stand.violations.map(({ what }) => what),
  ];
  return { name, state: stand.violations.length === 0 ? 'passed' : 'failed', figures: told.join('; ') };
}
