// Compares Conclave with the fastest alternatives. Prints each result as it is measured, then a Markdown
// report, then which goals were met. Neither a missed goal nor a fault of another library fails the run. A
// fault of the current Conclave, such as a violation of mutual exclusion, does.
import { parseArgs } from 'node:util';
import { Testbed } from './testbed.js';
import { goalsOf, formatGoal } from './goals.js';
import { writeResults, writePlot } from './results-file.js';
import { plot } from './plot.js';
import { progress, report } from './report.js';
import { compare, compareOrRepeat } from './rounds.js';

/**
 * A benchmark suite.
 *
 * @typedef {object} Suite
 * @property {string} markerPrefix the prefix of the suite's markers in results.md
 * @property {Record<string, import('./testbed.js').Peer>} peers
 * @property {typeof import('./servers.js').servers} [servers] starts the servers, if they are not the usual
 *   single processes
 * @property {new (command: string[], server: import('./server.js').Server) => import('./driver.js').Driver} Driver
 * @property {Record<'tiny' | 'short' | 'full', { rounds: number }>} sizes workload sizes for tests, quick
 *   runs and results.md
 * @property {(size: object) => import('./scenarios.js').Scenario[]} scenarios
 * @property {(size: object) => import('./stress-tests.js').StressTest[]} stressTests
 * @property {string} [baseline] the peer to which the report relates Conclave's times
 * @property {boolean} [hasLongRounds] whether a full run does not repeat a noisy scenario with longer rounds
 * @property {string} [plot] the file name of the throughput chart
 */

/** @param {string[]} args @param {Suite} suite */
export async function main(args, suite) {
  const choices = choose(args, suite);
  const testbed = await Testbed.open(suite, choices.peerNames);
  for (const [name, reason] of Object.entries(testbed.missing)) console.log(`${name} skipped: ${reason}`);
  try {
    if ('conclave' in testbed.drivers) await run(suite, testbed, choices);
    else process.exitCode = 1;
  } finally {
    await testbed.close();
  }
}

async function run(suite, testbed, { size, full, only, write }) {
  const { peers } = suite;
  const isChosen = ({ name }) => only === undefined || only.includes(name);
  const measure = full && !suite.hasLongRounds ? compareOrRepeat : compare;
  const compared = [];
  for (const scenario of suite.scenarios(size).filter(isChosen)) {
    compared.push(await measure(scenario, testbed.drivers, size.rounds));
    print(scenario.name, progress(compared.at(-1)));
  }
  const measured = [];
  for (const stressTest of suite.stressTests(size).filter(isChosen)) {
    measured.push(await stressTest.measure(testbed));
    print(stressTest.name, measured.at(-1).figures);
  }

  const parts = report({ suite, testbed, compared, stressTests: measured });
  if (write) {
    writeResults(parts);
    if (suite.plot) writePlot(suite.plot, plot(compared, peers));
  } else console.log(`\n${Object.values(parts).join('\n\n')}`);
  const goals = [
    ...compared.flatMap((each) => goalsOf(each, peers)),
    ...measured.flatMap((each) => each.goals),
  ];
  console.log(`\n${goals.map(formatGoal).join('\n')}`);
}

function print(name, figures) {
  console.log(`[${Math.round(process.uptime())} s] ${name}: ${figures}`);
}

function choose(args, { peers, sizes, scenarios, stressTests }) {
  const { values } = parseArgs({
    args,
    options: {
      full: { type: 'boolean', default: false }, // The size used in results.md.
      tiny: { type: 'boolean', default: false }, // For testing the benchmark itself.
      rounds: { type: 'string' }, // Replaces the size's number of rounds.
      'round-ms': { type: 'string' }, // Replaces the size's duration of a round.
      only: { type: 'string' }, // Comma-separated names of scenarios.
      peers: { type: 'string', default: Object.keys(peers).join(',') },
      write: { type: 'boolean', default: false }, // Writes the results to results.md.
    },
  });
  const { full, tiny, write } = values;
  const only = values.only?.split(',');
  const size = { ...(full ? sizes.full : tiny ? sizes.tiny : sizes.short) };
  for (const [flag, field] of Object.entries({ rounds: 'rounds', 'round-ms': 'durationMs' })) {
    if (values[flag] === undefined) continue;
    if (!/^[1-9]\d*$/.test(values[flag]))
      throw new Error(`--${flag} must be a positive integer, got "${values[flag]}"`);
    size[field] = Number(values[flag]);
  }
  const names = [...scenarios(size), ...stressTests(size)].map(({ name }) => name);
  if (only !== undefined && !only.every((name) => names.includes(name)))
    throw new Error(`--only must be a comma-separated subset of: ${names.join(', ')}`);
  const peerNames = values.peers.split(',');
  if (!peerNames.every((name) => name in peers) || !peerNames.includes('conclave'))
    throw new Error(
      `--peers must include conclave, and be a comma-separated subset of: ${Object.keys(peers).join(', ')}`,
    );
  if (only !== undefined && write)
    throw new Error(
      '--write cannot be combined with --only, because all published figures must come from one run',
    );
  return { size, full, only, peerNames, write };
}
