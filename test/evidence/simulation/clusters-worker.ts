/** A child process of `npm run simulate` that runs the scenarios on real clusters and reports the results. */
import { scenarios } from '../chaos/scenarios/list.js';
import { runScenarios, type ScenarioResult } from '../chaos/scenarios/run-scenarios.js';
import type { Check } from './check.js';

/** The number of the soak scenario, which runs concurrently with all others. */
const soak = 29;

// The parent is gone. Exiting also stops everything that this process started.
process.once('disconnect', () => process.exit(1));
const [, , isLong, ...only] = process.argv;
const results =
  isLong === 'true'
    ? await runLong(only.map(Number))
    : await runScenarios({ suite: 'standard', size: 'tenth', seed: 1 });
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
  name,
  passed,
  repetitions,
  figures,
  violations,
  seconds,
  skipped,
}: ScenarioResult): Check {
  if (skipped !== undefined) return { name, state: 'skipped', reason: skipped };
  const details = [
    `${repetitions} repetitions, ${Math.round(seconds)} s`,
    ...Object.entries(figures).map(([what, value]) => `${what}: ${value}`),
    ...violations.slice(0, 5).map(({ rule, what }) => `${rule}: ${what}`),
  ];
  return { name, state: passed ? 'passed' : 'failed', figures: details.join('; ') };
}
