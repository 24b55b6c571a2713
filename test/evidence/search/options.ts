import { randomInt } from 'node:crypto';
import { availableParallelism } from 'node:os';
import { parseArgs } from 'node:util';
import { numberOf } from '../../project/arguments.js';
import { simulatedWorkloadNamed, simulatedWorkloads } from '../simulation/workloads.js';

export interface Options {
  readonly minutes: number;
  readonly workloads: readonly string[];
  readonly firstSeed: number;
  readonly processes: number;
}

/** `Random` uses the low 32 bits of a seed, so larger seeds repeat smaller ones. */
const seedLimit = 2 ** 32;
/** Fixed seeds are small, and `chaos:long` starts at the Unix time, so both stay below this until 2038. */
const firstFreshSeed = 2 ** 31;
/** More seeds than a search runs of one workload and size. */
const headroom = 2 ** 27;
/** A week. A timer cannot be much longer. */
const maxMinutes = 10_080;

/** @throws TypeError or RangeError if the arguments are invalid */
export function optionsOf(args: readonly string[]): Options {
  const { values } = parseArgs({
    args: [...args],
    options: {
      minutes: { type: 'string' },
      workload: { type: 'string', multiple: true },
      'first-seed': { type: 'string' },
      processes: { type: 'string', default: String(availableParallelism()) },
    },
  });
  const { workload, 'first-seed': firstSeed, processes } = values;
  const workloads = workload?.map(simulatedWorkloadNamed) ?? simulatedWorkloads;
  return {
    minutes: minutesOf(values.minutes),
    workloads: [...new Set(workloads.map(({ name }) => name))],
    firstSeed: firstSeed === undefined ? randomInt(firstFreshSeed, seedLimit - headroom) : seedOf(firstSeed),
    processes: numberOf('processes', processes, { isInteger: true, min: 1 }),
  };
}

function minutesOf(text: string | undefined): number {
  if (text === undefined)
    throw new RangeError('--minutes is required, as in: npm run search -- --minutes 10');
  const minutes = Number(text);
  if (minutes > 0 && minutes <= maxMinutes) return minutes;
  throw new RangeError(
    `--minutes takes a number above 0 and up to ${maxMinutes}, got ${JSON.stringify(text)}`,
  );
}

function seedOf(text: string): number {
  const seed = numberOf('first-seed', text, { isInteger: true });
  if (seed < seedLimit) return seed;
  throw new RangeError(`--first-seed must be below ${seedLimit}, because seeds have 32 bits, got ${text}`);
}
