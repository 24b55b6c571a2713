// Compares Conclave with the fastest alternatives. Prints each result as it is measured, then a Markdown
// report, then which goals were met. A missed goal does not fail the run; an error that invalidates the
// results, such as a violation of mutual exclusion, does.
import { parseArgs } from 'node:util';
import { Field } from './field.js';
import { goalsOf, judge } from './goals.js';
import { writePage, writePlot } from './page.js';
import { plot } from './plot.js';
import { report } from './report.js';
import { compare } from './rounds.js';

/**
 * A benchmark suite.
 *
 * @typedef {object} Subject
 * @property {string} marks the prefix of the suite's markers in the manual
 * @property {Record<string, import('./field.js').Peer>} peers
 * @property {new (command: string[], server: import('./server.js').Server) => import('./side.js').Side} Side
 * @property {Record<'tiny' | 'short' | 'full', { rounds: number }>} sizes workload sizes for tests, quick
 *   runs and the manual
 * @property {(size: object) => import('./scenarios.js').Scenario[]} scenarios
 * @property {(size: object) => import('./extremes.js').Extreme[]} extremes
 * @property {string} [plot] the file name of the throughput chart in the manual
 */

/** @param {string[]} args @param {Subject} subject */
export async function main(args, subject) {
  const { size, only, taking, write } = choose(args, subject);
  const { peers } = subject;
  const field = await Field.open(subject, taking);
  for (const each of field.missing) console.log(`skipped: ${each}`);
  if (!('conclave' in field.sides)) {
    await field.close();
    process.exitCode = 1;
    return;
  }

  const isChosen = ({ name }) => only === undefined || only === name;
  const compared = [];
  for (const scenario of subject.scenarios(size).filter(isChosen)) {
    const results = await compare(scenario, field.sides, size.rounds);
    compared.push({ scenario, results });
    const rates = Object.entries(results).map(([name, { rate }]) => `${name} ${Math.round(rate.value)}`);
    console.log(`${scenario.name}: ${rates.join(', ')} per second`);
  }
  const measured = [];
  for (const extreme of subject.extremes(size).filter(isChosen)) {
    measured.push(await extreme.measure(field));
    console.log(`${extreme.name}: ${measured.at(-1).figures}`);
  }
  const parts = report({ subject, field, compared, extremes: measured });
  await field.close();

  if (write) {
    writePage(parts);
    if (subject.plot) writePlot(subject.plot, plot(compared, peers));
  } else console.log(`\n${Object.values(parts).filter(Boolean).join('\n\n')}`);
  const goals = [
    ...compared.flatMap((each) => goalsOf(each, compared, peers)),
    ...measured.flatMap((each) => each.goals),
  ];
  console.log(`\n${goals.map(judge).join('\n')}`);
}

function choose(args, { peers, sizes, scenarios, extremes }) {
  const { values } = parseArgs({
    args,
    options: {
      full: { type: 'boolean', default: false }, // The size used in the manual; takes ten minutes.
      tiny: { type: 'boolean', default: false }, // For testing the benchmark itself.
      only: { type: 'string' }, // Runs a single scenario.
      peers: { type: 'string', default: Object.keys(peers).join(',') },
      write: { type: 'boolean', default: false }, // Writes the results to the manual.
    },
  });
  const { full, tiny, only, write } = values;
  const size = full ? sizes.full : tiny ? sizes.tiny : sizes.short;
  const names = [...scenarios(size), ...extremes(size)].map(({ name }) => name);
  if (only !== undefined && !names.includes(only))
    throw new Error(`--only must be one of: ${names.join(', ')}`);
  const taking = values.peers.split(',');
  if (!taking.every((name) => name in peers) || !taking.includes('conclave'))
    throw new Error(
      `--peers must include conclave, and be a comma-separated subset of: ${Object.keys(peers).join(', ')}`,
    );
  if (only !== undefined && write)
    throw new Error(
      '--write cannot be combined with --only, because all published figures must come from one run',
    );
  return { size, only, taking, write };
}
