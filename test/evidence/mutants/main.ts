/**
 * `npm run verify -- mutants [FILTER...]` applies one mutant at a time to a copy of the library, and expects its
 * test to fail and its simulation to violate an invariant.
 *
 * - A filter is a folder or file of `src`, a test id, or part of a mutant's name.
 * - `--only=test` or `--only=simulation` runs one kind.
 * - `--first-seed` searches another range of seeds.
 * - `--verbose` prints what killed each mutant.
 */
import { fileURLToPath } from 'node:url';
import { argumentsOf, numberOf, oneOf, orUsage } from '../../project/arguments.js';
import { type Check, writeReport } from '../simulation/check.js';
import { killBySimulation } from './kill-by-simulation.js';
import { killByTest } from './kill-by-test.js';
import { isSimulated, isTested } from './mutant.js';
import { mutants } from './mutants.js';
import { select } from './selection.js';
import type { Verdict } from './verdict.js';

/** The root of the checkout. This file runs from its compiled copy in `.evidence`. */
const root = fileURLToPath(new URL('../../../../', import.meta.url));
const { values, positionals: filters } = argumentsOf({
  options: {
    only: { type: 'string' },
    'first-seed': { type: 'string', default: '1' },
    verbose: { type: 'boolean', default: false },
  },
  allowPositionals: true,
});
const firstSeed = orUsage(() => numberOf('first-seed', values['first-seed'], { isInteger: true }));
const { tested, simulated } = orUsage(() => {
  const chosen = select(mutants, filters);
  const only = values.only === undefined ? undefined : oneOf('only', values.only, ['test', 'simulation']);
  if (only && !chosen.some((mutant) => only in mutant))
    throw new RangeError(`no mutant that matches ${filters.join(', ')} has a ${only}; omit --only`);
  return {
    tested: only === 'simulation' ? [] : chosen.filter(isTested),
    simulated: only === 'test' ? [] : chosen.filter(isSimulated),
  };
});
process.setMaxListeners(0); // each child process has an exit listener, and there is one per core
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1));

const checks: Check[] = [];
console.log(`mutants to kill: ${tested.length} by a test, ${simulated.length} by the simulation`);
await killByTest(tested, root, ({ name, test }, verdict) => record(`${name} (#${test})`, verdict));
await killBySimulation(simulated, firstSeed, ({ name, simulation: { workload, size } }, verdict) =>
  record(`${name} (${workload}, ${size})`, verdict),
);
writeReport(`${root}test-results/mutants.json`, checks);
const failed = checks.filter(({ state }) => state === 'failed').length;
console.log(`${checks.length - failed} passed, ${failed} failed`);
process.exit(failed > 0 ? 1 : 0);

function record(name: string, { isKilled, reason }: Verdict): void {
  if (!isKilled) console.log(`NOT KILLED ${name}: ${reason}`);
  else if (values.verbose) console.log(`killed ${name}: ${reason.split('\n')[0]?.slice(0, 100)}`);
  checks.push({ name, state: isKilled ? 'passed' : 'failed' });
  if (checks.length % 20 === 0)
    console.log(`${checks.length} of ${tested.length + simulated.length} checked`);
}
