import { setTimeout as delay } from 'node:timers/promises';
import type { Violation } from '../history/record.js';
import { Random } from '../../../src/testing/random.js';
import { targetedNames, targetedNemeses, targetedNemesis, isTargeted } from './targeted.js';
import type { InjectedFault } from './archive.js';
import { monotonicMs } from './client/history-file.js';
import { checkRun } from './check-run.js';
import { nemeses as allNemeses } from './nemesis/nemeses.js';
import { skipReasonOf, MissedError, type Nemesis } from './nemesis/nemesis.js';
import { pick } from './nemesis/targets.js';
import { chaosVersion } from './rig/version.js';
import { Testbed, type TestbedOptions } from './testbed.js';
import type { Evidence } from '../workload/workload.js';

export interface RunOptions extends TestbedOptions {
  /**
   * The names of the faults, which are drawn by seed and injected one at a time. If empty, no faults are
   * injected.
   */
  readonly nemeses: readonly string[];
  /** Injects each of `nemeses` once, in order, before the random faults and their `seconds` start. @default false */
  readonly eachFirst?: boolean;
  /** The names of faults that start before the others and last for the whole run. @default [] */
  readonly throughout?: readonly string[];
  /** How long to keep injecting faults. */
  readonly seconds: number;
  /** The range of a fault's duration, in milliseconds. @default [300, 3500] */
  readonly lengthMs?: readonly [low: number, high: number];
  /** The range of the quiet time between two faults. @default [100, 1000] */
  readonly pauseMs?: readonly [low: number, high: number];
  /** The maximum number of faults. @default no limit */
  readonly limit?: number;
  /** Keeps the archive even if there were no violations. @default false */
  readonly keep?: boolean;
}

export interface RunResult {
  readonly violations: readonly Violation[];
  readonly evidence: Evidence;
  readonly schedule: readonly InjectedFault[];
  /** The time from the last fault until every client had completed a round. */
  readonly settledMs: number;
  /** The number of etcd leader elections after the cluster first became healthy. */
  readonly elections: number;
  /** The archive directory, if it was kept. */
  readonly directory: string | undefined;
}

/**
 * Runs a workload under faults on a new cluster, and checks the result. On failure, prints the archive's
 * location and a command that repeats the run.
 */
export async function run(options: RunOptions): Promise<RunResult> {
  await using testbed = await Testbed.start(options);
  try {
    const term = await testbed.rig.term();
    const schedule = await injectFaults(testbed, options);
    const recovery = await testbed.settle();
    const elections = (await testbed.rig.term()) - term;
    const ended = await testbed.end();
    const evidence = await testbed.evidence();
    const violations = [...recovery.violations, ...ended, ...checkRun(testbed.workload, evidence)];
    const kept = { schedule, ...(options.keep !== undefined && { keep: options.keep }) };
    const directory = testbed.conclude(evidence, violations, kept);
    if (violations.length > 0) console.log(`to repeat: ${commandOf(options)}`);
    return { violations, evidence, schedule, settledMs: recovery.tookMs, elections, directory };
  } catch (error) {
    console.log(`to repeat: ${commandOf(options)}`);
    throw error;
  }
}

const maxMisses = 20;

/** Injects faults sequentially until the time has elapsed. All faults are undone before it returns. */
export async function injectFaults(testbed: Testbed, options: RunOptions): Promise<InjectedFault[]> {
  const random = new Random(options.seed).split(0);
  const possible = named(testbed, options.nemeses);
  const permanent = named(testbed, options.throughout ?? []);
  for (const each of permanent) testbed.record(each.name);
  const undos = await Promise.all(permanent.map((each, i) => each.inject(testbed, random.split(-1 - i))));
  const { lengthMs = [300, 3_500], pauseMs = [100, 1_000], limit = Infinity } = options;
  const schedule: InjectedFault[] = [];
  for (const nemesis of options.eachFirst === true ? possible : []) {
    const length = random.between(...lengthMs);
    schedule.push(await injectFault(testbed, nemesis, { random: random.split(schedule.length), length }));
    await delay(random.between(...pauseMs));
  }
  const end = performance.now() + options.seconds * 1_000;
  const passed = async (ms: number): Promise<unknown> =>
    delay(Math.min(ms, Math.max(0, end - performance.now())));
  // On a busy machine, clients may not reach the targeted probe points in time.
  const hasOnlyMissed = (): boolean =>
    possible.length > 0 && schedule.length < maxMisses && schedule.every(({ isMissed }) => isMissed);
  while ((performance.now() < end && schedule.length < limit) || hasOnlyMissed()) {
    await passed(random.between(...pauseMs));
    // Always draw these values, so that later draws do not depend on whether a fault was injected.
    const length = random.between(...lengthMs);
    const faultRandom = random.split(schedule.length);
    if (possible.length === 0) await passed(length);
    else
      schedule.push(await injectFault(testbed, pick(faultRandom, possible), { random: faultRandom, length }));
  }
  for (const undo of undos) await undo();
  return schedule;
}

/** The names under which the workloads' checkers know some of the faults. */
const kindsOf: Readonly<Record<string, readonly string[]>> = {
  'out of space': ['noSpace'],
  'the wall clock of a client jumps': ['jumpWall'],
  'the disk of the leader stalled': ['expire'],
};

/** Whether a fault can cause stale reads. In etcd 3.4, pausing a member can, but pausing a client cannot. */
export function maySoonReadStale(nemesis: string): boolean {
  return /^(a member|the leader) (stopped|frozen)|stalled/.test(nemesis);
}

async function injectFault(
  testbed: Testbed,
  nemesis: Nemesis,
  { random, length }: { readonly random: Random; readonly length: number },
): Promise<InjectedFault> {
  const from = monotonicMs();
  const { name } = nemesis;
  testbed.record(name, { readsStale: maySoonReadStale(name) });
  for (const kind of kindsOf[name] ?? []) testbed.record(kind);
  try {
    const undo = await nemesis.inject(testbed, random);
    await delay(length);
    await undo();
    return { nemesis: nemesis.name, from, to: monotonicMs() };
  } catch (error) {
    if (error instanceof MissedError) return { nemesis: name, from, to: monotonicMs(), isMissed: true };
    return { nemesis: nemesis.name, from, to: monotonicMs(), error: String(error) };
  }
}

/**
 * Validates fault names before a cluster is started.
 *
 * @throws RangeError for an unknown name
 */
export function checkNemeses(names: readonly string[]): void {
  const known = allNemeses.map(({ name }) => name);
  const unknown = names.find((name) => !known.includes(name) && !isTargeted(name));
  if (unknown === undefined) return;
  const all = [...known, ...targetedNames];
  throw new RangeError(
    `unknown nemesis '${unknown}'; expected one of\n${all.map((name) => `  ${name}`).join('\n')}`,
  );
}

/** @throws RangeError for an unknown name, or a fault that this rig does not support */
function named(testbed: Testbed, names: readonly string[]): Nemesis[] {
  checkNemeses(names);
  const known = [...allNemeses, ...targetedNemeses(testbed)];
  return names.map((name) => {
    const found = known.find((each) => each.name === name) ?? targetedNemesis(testbed, name);
    if (!found) throw new RangeError(`unknown nemesis '${name}'`);
    const skipReason = skipReasonOf(found, testbed.rig);
    if (skipReason !== undefined) throw new RangeError(`the nemesis '${name}' ${skipReason}`);
    return found;
  });
}

function commandOf(options: RunOptions): string {
  return `CHAOS_ETCD=${chaosVersion} npm run chaos -- '${JSON.stringify(options)}'`;
}
