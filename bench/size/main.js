// `npm run bench -- size`: how time, memory and event loop blocks grow with the amount of data.
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { parseArgs, promisify } from 'node:util';
import { machine, table } from '../comparison/report.js';
import { servers } from '../comparison/servers.js';
import { formatMedian, formatNumber, median } from '../comparison/statistics.js';
import { scenarioNames } from './scenario.js';

const program = join(import.meta.dirname, 'real.js');
const options = {
  only: { type: 'string', default: scenarioNames.join() },
  sizes: { type: 'string', default: '1000,10000' },
  peers: { type: 'string', default: 'conclave' },
  rounds: { type: 'string', default: '1' },
  count: { type: 'boolean' },
};
const realColumns = {
  seconds: 'Time, s',
  cpuMs: 'CPU, ms',
  blockMs: 'Longest block, ms',
  heapMB: 'Heap, MB',
};
const countedColumns = { requests: 'Requests', steps: 'Steps', maxTurnSteps: 'In the longest turn' };

export async function main(args) {
  const { values } = parseArgs({ args, options });
  const names = values.only.split(',');
  const sizes = values.sizes.split(',').map(Number);
  const rounds = Number(values.rounds);
  const unknown = names.find((name) => !scenarioNames.includes(name));
  if (unknown !== undefined)
    throw new RangeError(`unknown scenario "${unknown}"; expected one of: ${scenarioNames.join(', ')}`);
  if (![...sizes, rounds].every((number) => Number.isInteger(number) && number > 0))
    throw new RangeError(
      `--sizes and --rounds must be positive integers, got ${values.sizes} and ${values.rounds}`,
    );

  console.log(`Sizes: ${sizes.map(formatNumber).join(' / ')}\n`);
  await (values.count
    ? printCounted(names, sizes)
    : printReal(names, sizes, values.peers.split(','), rounds));
}

async function printCounted(names, sizes) {
  const { countSteps } = await import('./counted.js');
  const rows = [
    ['Scenario', 'Phase', ...Object.values(countedColumns), 'Busiest overall', 'Busiest in that turn'],
  ];
  for (const name of names) {
    const runs = [];
    for (const size of sizes) runs.push({ size, phases: await countSteps(name, size) });
    for (const [phase, { busiest, busiestInTurn }] of Object.entries(runs.at(-1).phases))
      rows.push([name, phase, ...cellsOf(runs, phase, countedColumns), busiest, busiestInTurn]);
  }
  console.log(table(rows));
}

async function printReal(names, sizes, peers, rounds) {
  const rows = [['Scenario', 'Phase', 'Version', ...Object.values(realColumns)]];
  let runs;
  for (const name of names) {
    runs = [];
    for (let round = 0; round < rounds; round++)
      for (const size of sizes) for (const peer of peers) runs.push(await measure(name, size, peer));
    for (const phase of Object.keys(runs[0].phases)) {
      for (const peer of peers) {
        const runsOfPeer = runs.filter((run) => run.peer === peer);
        rows.push([name, phase, peer, ...cellsOf(runsOfPeer, phase, realColumns)]);
      }
    }
  }
  console.log(`${table(rows)}\n\n${machine([`etcd ${runs[0].etcdVersion}`])}`);
}

async function measure(name, size, peer) {
  const etcd = await servers.etcd();
  try {
    const args = [...process.execArgv, '--expose-gc', program, name, size, peer, etcd.address];
    const { stdout } = await promisify(execFile)(process.execPath, args, { timeout: 600_000 });
    return { size, peer, phases: JSON.parse(stdout), etcdVersion: etcd.version };
  } finally {
    await etcd.stop();
  }
}

/** Returns a cell for each column, with the median at each size. */
function cellsOf(runs, phase, columns) {
  const bySize = [...new Set(runs.map(({ size }) => size))].map((size) =>
    runs.filter((run) => run.size === size),
  );
  return Object.keys(columns).map((column) =>
    bySize
      .map((rounds) => formatMedian(median(rounds.map(({ phases }) => phases[phase][column]))))
      .join(' / '),
  );
}
