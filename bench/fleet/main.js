// `npm run bench -- fleet`: many processes at different distances from etcd share a queue, a semaphore, a rate
// limiter or a counter. A fault of the current Conclave fails the run.
import { MissingDependencyError } from '../comparison/cache.js';
import { median } from '../comparison/statistics.js';
import { parseArguments, usage } from './arguments.js';
import { measureReal } from './real.js';
import { Table } from './table.js';
import { measureVirtual } from './virtual.js';

/** @param {string[]} args */
export async function main(args) {
  if (args.includes('--help')) return console.log(usage);
  let options;
  try {
    options = parseArguments(args);
  } catch (error) {
    console.error(`${error.message}\nSee npm run bench -- fleet --help`);
    process.exitCode = 64;
    return;
  }
  const { shapes, peers } = options;
  const labelOf = (name, peer) => (peers.length > 1 ? `${name} ${peer}` : name);
  const table = new Table([...shapes.keys()].flatMap((name) => peers.map((peer) => labelOf(name, peer))));
  let available = peers;
  for (const [name, shape] of shapes) {
    const results = await compare(shape, available, options);
    for (const [peer, rounds] of results) {
      table.printRow(labelOf(name, peer), { ...summarize(rounds, 'value'), faults: faultsOf(rounds) });
      if (options.isReal && rounds.length > 1)
        for (const [part, label] of Object.entries({ spread: '± %', min: 'min', max: 'max' }))
          table.printRow(`  ${label}`, summarize(rounds, part));
    }
    if (peers.includes('conclave') && !(results.has('conclave') && faultsOf(results.get('conclave')) === 0))
      process.exitCode = 1;
    available = [...results.keys()];
  }
}

/**
 * Measures one shape. The peers alternate, so that background load affects them equally.
 *
 * @returns {Promise<Map<string, object[]>>} the rounds of each peer that can run on this machine
 */
async function compare(shape, peers, { rounds, isReal, isProduction }) {
  const measure = isReal ? measureReal : measureVirtual;
  const measured = new Map(peers.map((peer) => [peer, []]));
  for (let round = 0; round < rounds; round++) {
    const order = [...measured.keys()];
    for (const peer of round % 2 === 0 ? order : order.toReversed()) {
      try {
        measured
          .get(peer)
          .push(await measure({ ...shape, seed: shape.seed + round }, peer, { isProduction }));
      } catch (error) {
        if (!(error instanceof MissingDependencyError)) throw error;
        console.log(`${peer} skipped: ${error.message}`);
        measured.delete(peer);
      }
    }
  }
  return measured;
}

/** @param {keyof import('../comparison/statistics.js').Median} part of the median of each figure */
function summarize(rounds, part) {
  const partOf = (name) => median(rounds.map((figures) => figures[name]))[part];
  return Object.fromEntries(Object.keys(rounds[0]).map((name) => [name, partOf(name)]));
}

/** Returns the total, because a median could hide a fault. */
function faultsOf(rounds) {
  return rounds.reduce((total, { faults }) => total + faults, 0);
}
