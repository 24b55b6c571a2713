import { setTimeout as delay } from 'node:timers/promises';
import type { Violation } from '../history/record.js';
import { Random } from '../../../src/testing/random.js';
import { aimedNames, aimedNemeses, aimedNemesis, isAimed } from './aimed.js';
import type { Struck } from './archive.js';
import { monotonicMs } from './client/paper.js';
import { judge } from './judge.js';
import { nemeses as allNemeses } from './nemesis/nemeses.js';
import { lackOf, MissedError, type Nemesis } from './nemesis/nemesis.js';
import { pick } from './nemesis/targets.js';
import { Stage, type StageOptions } from './stage.js';
import type { Evidence } from '../workload/workload.js';

export interface RunOptions extends StageOptions {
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
  readonly schedule: readonly Struck[];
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
  await using stage = await Stage.start(options);
  try {
    const term = await stage.rig.term();
    const schedule = await suffer(stage, options);
    const calm = await stage.settle();
    const elections = (await stage.rig.term()) - term;
    const ended = await stage.end();
    const evidence = await stage.evidence();
    const violations = [...calm.violations, ...ended, ...judge(stage.workload, evidence)];
    const kept = { schedule, ...(options.keep !== undefined && { keep: options.keep }) };
    const directory = stage.conclude(evidence, violations, kept);
    if (violations.length > 0) console.log(`to repeat: ${commandOf(options)}`);
    return { violations, evidence, schedule, settledMs: calm.tookMs, elections, directory };
  } catch (error) {
    console.log(`to repeat: ${commandOf(options)}`);
    throw error;
  }
}

const maxMisses = 20;

/** Injects faults sequentially until the time has elapsed. All faults are undone before it returns. */
export async function suffer(stage: Stage, options: RunOptions): Promise<Struck[]> {
  const random = new Random(options.seed).split(0);
  const possible = named(stage, options.nemeses);
  const lasting = named(stage, options.throughout ?? []);
  for (const each of lasting) stage.tell(each.name);
  const undos = await Promise.all(lasting.map((each, i) => each.begin(stage, random.split(-1 - i))));
  const { lengthMs = [300, 3_500], pauseMs = [100, 1_000], limit = Infinity } = options;
  const schedule: Struck[] = [];
  for (const nemesis of options.eachFirst === true ? possible : []) {
    const length = random.between(...lengthMs);
    schedule.push(await strike(stage, nemesis, { random: random.split(schedule.length), length }));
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
    const chance = random.split(schedule.length);
    if (possible.length === 0) await passed(length);
    else schedule.push(await strike(stage, pick(chance, possible), { random: chance, length }));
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

async function strike(
  stage: Stage,
  nemesis: Nemesis,
  { random, length }: { readonly random: Random; readonly length: number },
): Promise<Struck> {
  const from = monotonicMs();
  const { name } = nemesis;
  stage.tell(name, { readsStale: maySoonReadStale(name) });
  for (const kind of kindsOf[name] ?? []) stage.tell(kind);
  try {
    const undo = await nemesis.begin(stage, random);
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
  const unknown = names.find((name) => !known.includes(name) && !isAimed(name));
  if (unknown === undefined) return;
  const all = [...known, ...aimedNames];
  throw new RangeError(
    `there is no nemesis '${unknown}'; there are\n${all.map((name) => `  ${name}`).join('\n')}`,
  );
}

/** @throws RangeError for an unknown name, or a fault that this rig does not support */
function named(stage: Stage, names: readonly string[]): Nemesis[] {
  checkNemeses(names);
  const known = [...allNemeses, ...aimedNemeses(stage)];
  return names.map((name) => {
    const found = known.find((each) => each.name === name) ?? aimedNemesis(stage, name);
    if (!found) throw new RangeError(`there is no nemesis '${name}'`);
    const lack = lackOf(found, stage.rig);
    if (lack !== undefined) throw new RangeError(`the nemesis '${name}' ${lack}`);
    return found;
  });
}

function commandOf(options: RunOptions): string {
  return `npm run chaos -- '${JSON.stringify(options)}'`;
}
