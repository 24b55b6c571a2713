// `npm run bench -- neighbours`: how long each operation on a large queue delays the lock of another process.
import { parseArgs } from 'node:util';
import { builds } from '../comparison/builds.js';
import { formatGoal } from '../comparison/goals.js';
import { machine, table } from '../comparison/report.js';
import { writeResults } from '../comparison/results-file.js';
import { formatMedian } from '../comparison/statistics.js';
import { backlogs, unshared } from './backlogs.js';
import { Rig } from './rig.js';

/** `idleMs` exceeds the interval at which a default session is renewed. `runMs` is how long a worker runs. */
const sizes = {
  tiny: { jobs: 200, rounds: 1, idleMs: 0, runMs: 50 },
  short: { jobs: 50_000, rounds: 3, idleMs: 6_000, runMs: 500 },
  full: { jobs: 200_000, rounds: 3, idleMs: 6_000, runMs: 500 },
};

export async function main(args) {
  const { size, names, versions, write } = choose(args);
  const rigs = [];
  for (const name of names) {
    const groups = unshared.includes(name) ? versions.map((version) => [version]) : [versions];
    for (const group of groups) rigs.push(await Rig.run(backlogs[name], group, size));
  }
  const results = rigs.flatMap(({ delays, unitMs }) => delays.map((each) => ({ ...each, unitMs })));
  const parts = {
    'neighbours machine': machine([`etcd ${rigs[0].etcdVersion}`]),
    'neighbours delays': delayTable(results, versions),
    'neighbours stalls': stallTable(rigs, size),
  };
  console.log(`\n${[...Object.values(parts), goals(results)].filter(Boolean).join('\n\n')}`);
  if (write) writeResults(parts);
}

function choose(args) {
  const [flag, text] = [{ type: 'boolean' }, { type: 'string' }];
  const options = { tiny: flag, full: flag, write: flag, only: text, peers: text };
  const { tiny, full, write, only, peers } = parseArgs({ args, options }).values;
  if (write && (!full || tiny || only !== undefined || peers !== undefined))
    throw new Error(
      '--write needs --full and no other flag, because all published figures must come from one run',
    );
  return {
    size: tiny ? sizes.tiny : full ? sizes.full : sizes.short,
    names: subset('--only', only, Object.keys(backlogs)),
    versions: subset('--peers', peers, Object.keys(builds)),
    write,
  };
}

function subset(flag, list, all) {
  const chosen = list?.split(',') ?? all;
  if (chosen.every((name) => all.includes(name))) return chosen;
  throw new Error(`${flag} must be a comma-separated subset of: ${all.join(', ')}`);
}

function delayTable(results, versions) {
  const cellOf = ({ delayMs, unitMs }) =>
    `${formatMedian(scaled(delayMs, 1 / unitMs))} (${formatMedian(delayMs)} ms)`;
  const [first, ...others] = versions.map((name) => results.filter(({ version }) => version === name));
  const rows = first.map((result, i) => [
    result.backlog,
    result.title,
    ...[result, ...others.map((each) => each[i])].map(cellOf),
  ]);
  return table([['Jobs', 'Operation', ...versions.map((version) => builds[version].title)], ...rows]);
}

function stallTable(rigs, { jobs }) {
  const rows = rigs
    .flatMap(({ stalls }) => Object.entries(stalls))
    .map(([title, delayMs]) => [title, `${formatMedian(scaled(delayMs, 100_000 / jobs))} ms`]);
  return table([['Request', 'Stall per 100,000 keys'], ...rows]);
}

function goals(results) {
  return results
    .filter(({ version, atMost }) => version === 'conclave' && atMost !== undefined)
    .map(({ backlog, title, delayMs, unitMs, atMost }) =>
      formatGoal({ title: `${backlog}: ${title}, in plain counts`, value: delayMs.value / unitMs, atMost }),
    )
    .join('\n');
}

/** @param {import('../comparison/statistics.js').Median} figure */
function scaled({ value, min, max, spread }, factor) {
  return { value: factor * value, min: factor * min, max: factor * max, spread };
}
