/** A child process of `npm run simulate` that runs the scenarios on real clusters and reports the results. */
import { nameOf } from '../../support/rig/etcd-version.js';
import { chaosVersion } from '../chaos/rig/version.js';
import { scenarios } from '../chaos/scenarios/list.js';
import { runScenarios, type ScenarioResult } from '../chaos/scenarios/run-scenarios.js';
import type { Check } from './check.js';
import type { Extent } from './clusters.js';

/** The number of the soak scenario, which runs concurrently with all others. */
const soak = 29;

// The parent is gone. Exiting also stops everything that this process started.
process.once('disconnect', () => process.exit(1));
const [extent, ...only] = process.argv.slice(2) as [Extent, ...string[]];
const results =
  extent === 'full'
    ? await runLong(only.map(Number))
    : await runScenarios({ suite: 'standard', size: 'tenth', seed: 1 });
if (extent === 'all') results.push(...(await runScenarios({ suite: 'long', size: 'tenth', seed: 1 })));
// Exit explicitly, so that nothing that hangs keeps the process alive.
process.send?.(results.map(checkOf), () => process.exit());

/**
 * Runs the scenarios at full length, with the soak scenario in parallel.
 *
 * @param chosen the numbers of the scenarios, or an empty list for all
 */
async function runLong(chosen: readonly number[]): Promise<ScenarioResult[]> {
  const runSuite = async (
    suite: 'standard' | 'long',
    isSelected: (number: number) => boolean,
  ): Promise<ScenarioResult[]> => {
    const only = scenarios
      .filter((each) => each.suite === suite && isSelected(each.number))
      .map(({ number }) => number)
      .filter((number) => chosen.length === 0 || chosen.includes(number));
    return only.length > 0 ? runScenarios({ suite, size: 'full', only }) : [];
  };
  const soaking = runSuite('long', (number) => number === soak);
  return [
    ...(await runSuite('standard', () => true)),
    ...(await runSuite('long', (number) => number !== soak)),
    ...(await soaking),
  ];
}

function checkOf({
  name: title,
  passed,
  repetitions,
  figures,
  violations,
  seconds,
  skipped,
}: ScenarioResult): Check {
  const name = `${title} (${nameOf(chaosVersion)})`;
  if (skipped !== undefined) return { name, state: 'skipped', reason: skipped };
  const details = [
    `${repetitions} repetitions, ${Math.round(seconds)} s`,
    ...Object.entries(figures).map(([what, value]) => `${what}: ${value}`),
    ...violations.slice(0, 5).map(({ rule, what }) => `${rule}: ${what}`),
  ];
  return { name, state: passed ? 'passed' : 'failed', figures: details.join('; ') };
}
