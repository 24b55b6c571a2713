/**
 * `npm run verify -- mutants [FILTER...]` applies one mutant at a time to the library, and expects the simulation to
 * violate an invariant.
 *
 * - A filter is a folder or file of `src`, or part of a mutant's name.
 * - `--stale` only lists the mutants that no longer fit the source.
 * - `--first-seed` searches another range of seeds.
 * - `--verbose` prints what killed each mutant.
 */
import { argumentsOf, numberOf, orUsage } from '../../project/arguments.js';
import { root } from '../../project/program.js';
import { check, output, writeReport } from '../simulation/check.js';
import { kill } from './kill.js';
import { mutants } from './mutants.js';
import { select } from './selection.js';
import { findStale } from './stale.js';

const { values, positionals: filters } = argumentsOf({
  options: {
    stale: { type: 'boolean', default: false },
    'first-seed': { type: 'string', default: '1' },
    verbose: { type: 'boolean', default: false },
  },
  allowPositionals: true,
});
output.isVerbose = values.verbose;
const firstSeed = orUsage(() => numberOf('first-seed', values['first-seed'], { isInteger: true }));
const chosen = orUsage(() => select(mutants, filters));
process.setMaxListeners(0); // each child process has an exit listener, and there is one per core
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1));

const stale = findStale(chosen);
const checks = [...stale].map(([{ name }, reason]) => check(`${name} (stale)`, false, reason));
const fitting = chosen.filter((mutant) => !stale.has(mutant));
if (values.stale) checks.push(...fitting.map(({ name }) => check(name, true)));
else
  await kill(fitting, firstSeed, (mutant, { isKilled, reason }) => {
    const { name } = mutant;
    const killer =
      'test' in mutant ? mutant.test.file : `${mutant.simulation.workload}, ${mutant.simulation.size}`;
    checks.push(check(`${name} (${killer})`, isKilled, reason.split('\n')[0]));
    if (checks.length % 20 === 0) console.log(`${checks.length} of ${chosen.length} checked`);
  });
writeReport(`${root}/test-results/mutants.json`, checks);
const failed = checks.filter(({ state }) => state === 'failed').length;
console.log(`${checks.length - failed} passed, ${failed} failed`);
process.exit(failed > 0 ? 1 : 0);
