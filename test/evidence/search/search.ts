import type { Violation } from '../history/record.js';
import { type Finding, Findings } from '../simulation/findings.js';
import type { Trial } from '../simulation/trial.js';
import { Schedule } from './schedule.js';

export interface TrialResult {
  /** Empty if the trial passed. */
  readonly violations: readonly Violation[];
  readonly cpuMs: number;
}

/** Runs one trial at a time. */
export interface Runner {
  /** Resolves with undefined if the trial was interrupted. */
  run(trial: Trial): Promise<TrialResult | undefined>;
}

/** Integers, so that sums are exact. */
export interface Totals {
  /** The number of trials, including the failed ones. */
  readonly seeds: number;
  readonly cpuMs: number;
  readonly failed: number;
}

export interface SearchOptions {
  readonly workloads: readonly string[];
  readonly firstSeed: number;
  readonly runners: readonly Runner[];
  /** No trial starts after this signal aborts. Running trials are awaited, because one of them may be hanging. */
  readonly signal: AbortSignal;
  /** Called when a kind of violation first appears. */
  readonly onFinding: (finding: Finding) => void;
}

export interface SearchResult extends Totals {
  /** The most frequent kind comes first. */
  readonly findings: readonly Finding[];
  readonly byWorkload: Readonly<Record<string, Totals>>;
}

export const noSeeds: Totals = { seeds: 0, cpuMs: 0, failed: 0 };

/** Runs seeds until the signal aborts, and continues after failures. */
export async function search(options: SearchOptions): Promise<SearchResult> {
  const { workloads, firstSeed, runners, signal, onFinding } = options;
  const schedule = new Schedule(workloads, firstSeed);
  const findings = new Findings();
  const byWorkload: Record<string, Totals> = {};
  const keepBusy = async (runner: Runner): Promise<void> => {
    while (!signal.aborted) {
      const { trial, finish } = schedule.take();
      const startedAt = performance.now();
      const result = await runner.run(trial);
      finish(performance.now() - startedAt);
      if (result === undefined) continue;
      const { violations, cpuMs } = result;
      const totals = { seeds: 1, cpuMs, failed: violations.length > 0 ? 1 : 0 };
      byWorkload[trial.workload] = sum(byWorkload[trial.workload] ?? noSeeds, totals);
      for (const finding of findings.add(trial, violations)) onFinding(finding);
    }
  };
  await Promise.all(runners.map(keepBusy));
  return {
    ...Object.values(byWorkload).reduce(sum, noSeeds),
    findings: findings.all.sort((a, b) => b.seeds - a.seeds),
    byWorkload,
  };
}

export function sum(a: Totals, b: Totals): Totals {
  return { seeds: a.seeds + b.seeds, cpuMs: a.cpuMs + b.cpuMs, failed: a.failed + b.failed };
}

/** Rounds down, so that the figure never claims more than was run. */
export function cpuHoursOf({ cpuMs }: Totals): string {
  return (Math.floor(cpuMs / 36_000) / 100).toFixed(2);
}
