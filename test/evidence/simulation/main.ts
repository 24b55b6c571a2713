/**
 * `npm run simulate` runs the simulation and the scenarios on real clusters. `npm run chaos:long` (`--long`) runs
 * them at full length, in one to two hours.
 *
 * - `--short` runs only the corpus and a fixed number of seeds of most workloads. It needs no etcd.
 * - `--only PART` runs some parts; `--long --scenario 18` and `--connection idle` select within a part.
 * - `--workload`, `--size` and `--seed` replay one seed. `--workload`, `--seconds` and `--first-seed` run more seeds, and
 *   check that they reach the workload's rare states. To look for bugs, use `npm run search`.
 *
 * Prints one line per part, and failures in full. `--verbose` and `--long` print every check.
 */
import { spawnSync } from 'node:child_process';
import { constants, setPriority } from 'node:os';
import { inspect } from 'node:util';
import { argumentsOf, numberOf, oneOf, orUsage } from '../../project/arguments.js';
import { root } from '../../project/program.js';
import { Batch } from './batch.js';
import { type Check, check, output, summaryOf, writeReport } from './check.js';
import { forbidNondeterminism } from './guard.js';
import { partsOf, type Part, shortPartsOf } from './parts.js';
import { simulatedWorkloadNamed, simulatedWorkloads } from './workloads.js';

const { values } = argumentsOf({
  options: {
    workload: { type: 'string', multiple: true },
    size: { type: 'string' },
    seed: { type: 'string' },
    'first-seed': { type: 'string' },
    seconds: { type: 'string' },
    only: { type: 'string', multiple: true },
    scenario: { type: 'string', multiple: true },
    connection: { type: 'string' },
    short: { type: 'boolean', default: false },
    long: { type: 'boolean', default: false },
    verbose: { type: 'boolean', default: false },
  },
});
output.isVerbose = values.verbose || values.long;
const usual = simulatedWorkloads.filter((each) => !(values.short && each.skipsShortRun));
const chosen = orUsage(() => values.workload?.map(simulatedWorkloadNamed)) ?? usual;
const size = orUsage(() => {
  if (values.size !== undefined && values.seed === undefined)
    throw new RangeError('--size applies to a single seed; add --seed');
  return oneOf('size', values.size ?? 'micro', ['micro', 'full'] as const);
});
const [seed, firstSeed, seconds] = orUsage(() => [
  wanted('seed', { isInteger: true }),
  wanted('first-seed', { isInteger: true }),
  wanted('seconds'),
]);
const scenarios = orUsage(() =>
  values.scenario?.map((number) => numberOf('scenario', number, { isInteger: true })),
);
orUsage(() => {
  const other = (['long', 'seconds'] as const).find((option) => values[option]);
  if (values.short && other)
    throw new RangeError(`--short cannot be combined with --${other}; omit one of them`);
  if (scenarios && !values.long)
    throw new RangeError('--scenario selects a scenario of the long run; add --long');
});
const selectsSeeds = [values.workload, seconds, firstSeed].some((option) => option !== undefined);

if (seed !== undefined) await runOne(seed);
else await runAll(values.only ?? requestedParts());

/** Returns the parts that the options select, or undefined for all parts. */
function requestedParts(): readonly string[] | undefined {
  const parts = [
    ...(scenarios ? ['scenarios'] : []),
    ...(values.connection === undefined ? [] : ['connections']),
    ...(selectsSeeds ? ['seeds'] : []),
  ];
  return parts.length > 0 ? parts : undefined;
}

function wanted(
  option: 'seed' | 'first-seed' | 'seconds',
  kind?: { isInteger: boolean },
): number | undefined {
  const text = values[option];
  return text === undefined ? undefined : numberOf(option, text, kind);
}

async function runOne(seed: number): Promise<void> {
  forbidNondeterminism(); // as in the process in which the seed failed
  for (const workload of chosen) {
    const batch = new Batch(workload);
    await batch.runSeed(seed, size);
    console.log(batch.failure?.text ?? `${workload.name}, ${size}, seed ${seed}: no violation`);
    if (batch.failure) process.exitCode = 1;
  }
}

async function runAll(only: readonly string[] | undefined): Promise<void> {
  const { short, long } = values;
  // Each long run explores new seeds.
  const seedsFrom = firstSeed ?? (long ? Math.floor(Date.now() / 1_000) : 1);
  const all = (short ? shortPartsOf : partsOf)({
    workloads: chosen,
    isLong: long,
    seconds: seconds ?? (long ? 1_500 : 60),
    atLeast: seconds === undefined ? (long ? 1_000 : 400) : 1,
    // In `.ci/run`, the short run gets only the CPU time that the tests leave.
    maxSeconds: seconds === undefined ? (long || short ? 6_000 : 1_200) : 3 * seconds + 10,
    scenarios,
    connection: values.connection,
    firstSeed: seedsFrom,
  });
  for (const name of only ?? []) orUsage(() => oneOf('only', name, Object.keys(all)));
  const chosenParts = Object.entries(all).filter(([name]) => only?.includes(name) ?? true);
  const checks: Check[] = [];
  const runAndCollect = async ([part, run]: readonly [string, Part]): Promise<void> => {
    checks.push(...(await runPart(part, run)));
  };
  const [onClusters, sequential] = divide(chosenParts, ([name]) =>
    ['scenarios', 'connections', 'versions'].includes(name),
  );
  if (onClusters.length > 0) requireEtcd();
  // The parts on real clusters mostly wait, so the others run beside them at low priority. `versions` runs alone,
  // because two sets of scenarios would starve each other on two cores.
  const [alone, concurrent] = divide(onClusters, ([name]) => name === 'versions');
  for (const part of alone) await runAndCollect(part);
  const running = Promise.all(concurrent.map(runAndCollect));
  if (concurrent.length > 0) setPriority(constants.priority.PRIORITY_LOW);
  for (const part of sequential) await runAndCollect(part);
  await running;
  report(checks);
}

function requireEtcd(): void {
  for (const script of ['ensure-etcd.js', 'build-etcd.js']) {
    const { status } = spawnSync(process.execPath, [`${root}/scripts/${script}`], { stdio: 'inherit' });
    if (status !== 0) process.exit(1);
  }
}

async function runPart(name: string, run: Part): Promise<readonly Check[]> {
  if (output.isVerbose) console.log(`\n-- ${name}`);
  const startedAt = performance.now();
  // A part that throws counts as a failed check, and the other parts continue.
  const checks = await run().catch((error: unknown) => [check(`${name} finishes`, false, inspect(error))]);
  const seconds = (performance.now() - startedAt) / 1_000;
  console.log(summaryOf(name, checks, seconds));
  return checks;
}

function divide<T>(all: readonly T[], isFirst: (each: T) => boolean): [T[], T[]] {
  return [all.filter(isFirst), all.filter((each) => !isFirst(each))];
}

function report(checks: readonly Check[]): void {
  writeReport(`${root}/test-results/${values.long ? 'chaos-long' : 'simulate'}.json`, checks);
  const count = (state: Check['state']): number => checks.filter((check) => check.state === state).length;
  console.log(`${count('passed')} passed, ${count('failed')} failed`);
  if (count('failed') > 0) process.exitCode = 1;
}
