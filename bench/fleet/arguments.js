// The command line of the fleet benchmark.
import { parseArgs } from 'node:util';
import { builds } from '../comparison/builds.js';
import { defaults, hasGroups, shapeOf } from './shape.js';
import { realSuites, suites } from './suites.js';
import { legend } from './table.js';

export const usage = `Usage: npm run bench -- fleet [SUITE...] [PARAMETER=VALUE,...] [OPTION...]

  fleet                              every suite, in virtual time
  fleet steady groups farMs=20       some suites, with other parameters
  fleet workers=10,50 load=0.5,0.9   your own shapes: every combination of the values
  fleet --real                       ${Object.keys(realSuites).join(', ')}: on etcd, and with BullMQ on Redis

Options:
  --real        use the etcd and redis-server on the PATH, with their data in memory
  --production  use three members of etcd on disk, with TLS and a restricted role, and Redis on disk
  --rounds N    report the median of N rounds, each with the next seed (default: 3, or 1 in virtual time)
  --peers LIST  compare conclave, bullmq, or checkout: the built checkout that BENCH_CHECKOUT names

Suites: ${Object.keys(suites).join(', ')}

Parameters (see bench/fleet/shape.js): ${Object.keys(defaults).join(', ')}

A row such as "50x5 200ms" has 50 processes with a concurrency of 5, and handlers of 200 ms. Columns:
${legend}`;

const virtualMode = { suites, parameters: {}, peers: 'conclave', rounds: '1' };
const realMode = {
  suites: realSuites,
  parameters: { minMs: 6_000, warmUpMs: 3_000, jobs: 0 },
  peers: 'conclave,bullmq',
  rounds: '3',
};

/** @param {string[]} args @throws RangeError, TypeError for invalid arguments */
export function parseArguments(args) {
  const { values, positionals } = parseArgs({
    args,
    allowPositionals: true,
    options: {
      real: { type: 'boolean', default: false },
      production: { type: 'boolean', default: false },
      rounds: { type: 'string' },
      peers: { type: 'string' },
    },
  });
  const isReal = values.real || values.production;
  const mode = isReal ? realMode : virtualMode;
  const { peers: list = mode.peers, rounds = mode.rounds } = values;
  if (!/^[1-9]\d*$/.test(rounds))
    throw new RangeError(`--rounds must be a positive integer, got "${rounds}"`);
  const peers = [...new Set(list.split(','))];
  peers.forEach(checkPeer);
  if (!isReal && peers.includes('bullmq'))
    throw new RangeError('bullmq cannot run in virtual time; add --real');
  const shapes = shapesOf(positionals, mode);
  for (const [label, shape] of shapes) {
    const { crashed, stalled, etcdMs, maxTxnOps, kind } = shape;
    const groups = hasGroups(shape);
    if (isReal && (crashed || stalled || etcdMs || maxTxnOps !== defaults.maxTxnOps))
      throw new RangeError(
        `${label}: crashed, stalled, etcdMs and maxTxnOps need virtual time; omit --real and --production`,
      );
    if (peers.includes('bullmq') && (!['queue', 'debounce'].includes(kind) || groups))
      throw new RangeError(`${label}: BullMQ has no ${groups ? 'groups' : kind}; use --peers conclave`);
    if (peers.includes('bullmq') && shape.batch)
      throw new RangeError(`${label}: BullMQ has no batches; use --peers conclave`);
    if (peers.includes('bullmq') && shape.failures)
      throw new RangeError(`${label}: failures is not implemented for BullMQ; use --peers conclave`);
  }
  return { shapes, peers, rounds: Number(rounds), isReal, isProduction: values.production };
}

function checkPeer(peer) {
  if (peer === 'bullmq' || Object.hasOwn(builds, peer)) return;
  throw new RangeError(
    `unknown peer "${peer}"; expected conclave, bullmq, or checkout with BENCH_CHECKOUT set`,
  );
}

/** @returns {Map<string, import('./shape.js').Shape>} by label */
function shapesOf(args, mode) {
  const known = { ...suites, ...mode.suites };
  const names = args.length === 0 ? Object.keys(mode.suites) : args.filter((arg) => !arg.includes('='));
  const unknown = names.find((name) => !Object.hasOwn(known, name));
  if (unknown !== undefined)
    throw new RangeError(`unknown suite "${unknown}"; expected one of: ${Object.keys(known).join(', ')}`);
  const bases =
    names.length === 0 ? [['', {}]] : names.flatMap((name) => known[name].map((base) => [name, base]));
  const variants = combinationsOf(args.filter((arg) => arg.includes('=')));
  return new Map(
    bases.flatMap(([name, { label, ...base }]) =>
      variants.map((variant) => {
        const shape = shapeOf({ ...mode.parameters, ...base, ...variant });
        return [labelOf(label ? `${name}, ${label}` : name, shape, variant), shape];
      }),
    ),
  );
}

/** @param {string[]} assignments such as `workers=10,50` */
function combinationsOf(assignments) {
  let combinations = [{}];
  for (const assignment of assignments) {
    const [name, ...texts] = assignment.split(/[=,]/);
    const values = texts.map((text) => (text !== '' && Number.isFinite(Number(text)) ? Number(text) : text));
    combinations = combinations.flatMap((others) => values.map((value) => ({ ...others, [name]: value })));
  }
  return combinations;
}

function labelOf(suite, { workers, concurrency, large, largeConcurrency, batch, handlerMs }, variant) {
  const sizes = `${workers - large}x${concurrency}${large ? `+${large}x${largeConcurrency}` : ''}`;
  const others = Object.entries(variant)
    .filter(
      ([name]) =>
        !['workers', 'concurrency', 'large', 'largeConcurrency', 'batch', 'handlerMs'].includes(name),
    )
    .map((entry) => entry.join('='));
  return [suite, sizes, `${handlerMs}ms`, ...(batch ? [`batch=${batch}`] : []), ...others].join(' ').trim();
}
