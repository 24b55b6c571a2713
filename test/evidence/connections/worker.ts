/**
 * A child process of `run.ts`. It receives the length of the run, runs one scenario and reports
 * the result.
 */
import { once } from 'node:events';
import { inspect } from 'node:util';

import { ScenarioReport } from '../chaos/scenarios/scenario.js';
import type { Check } from '../simulation/check.js';
import type { EnduranceTest } from './endurance.js';
import { enduranceTests } from './list.js';

// The parent is gone. Exiting also kills the processes that the scenario started.
process.once('disconnect', () => process.exit(1));
const endurance = enduranceTests.flat().find(({ title }) => title === process.argv[2]);
if (!endurance) throw new RangeError(`unknown endurance test ${process.argv[2]}`);
const [isLong] = (await once(process, 'message')) as [boolean];
const result = await run(endurance, isLong);
// Exit explicitly, so that a hung scenario cannot keep the process alive.
process.send?.(result, () => process.exit());

async function run(endurance: EnduranceTest, isLong: boolean): Promise<Check> {
  const name = endurance.title;
  const reason = endurance.skipReason();
  if (reason !== undefined) return { name, state: 'skipped', reason };
  const report = new ScenarioReport('connections', 0);
  const startedAt = performance.now();
  await endurance.run(report, isLong).catch((error: unknown) => report.expect(false, inspect(error)));
  const details = [
    `${Math.round((performance.now() - startedAt) / 1_000)} s`,
    ...Object.entries(report.figures).map(([what, value]) => `${what}: ${value}`),
    ...report.violations.map(({ what }) => what),
  ];
  return { name, state: report.violations.length === 0 ? 'passed' : 'failed', figures: details.join('; ') };
}
