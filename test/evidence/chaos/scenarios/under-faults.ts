import { type Entry, type Note, notesOf, operationsOf } from '../../history/record.js';
import type { InjectedFault } from '../archive.js';
import { holdCoverage, isVacuous } from '../check-run.js';
import { run, type RunOptions, type RunResult } from '../run.js';
import type { Evidence } from '../../workload/workload.js';
import type { ScenarioReport } from './scenario.js';

/** Faults that kill or pause the holder or a random client. */
export const deaths: readonly string[] = [
  'a client killed',
  'the holder killed',
  'a client stopped',
  'the holder stopped',
];

export const deathsOfMembers: readonly string[] = [
  'a member killed',
  'the leader killed',
  'a member stopped',
];

export const crashesAndPauses: readonly string[] = [
  'the holder stopped past its TTL',
  'the holder killed',
  'the leader killed',
  'a member stopped',
];

/** Runs a workload under faults, and reports its violations and operation counts. */
export async function runUnderFaults(
  report: ScenarioReport,
  options: Omit<RunOptions, 'seed' | 'tier'> & Partial<Pick<RunOptions, 'tier'>>,
): Promise<RunResult> {
  const result = await run({ tier: 'loopback', seed: report.seed, ...options });
  report.add(result.violations);
  const counts = new Map<string, number>();
  for (const { call, outcome } of operationsOf(result.evidence.entries))
    if (outcome === 'ok') counts.set(call, (counts.get(call) ?? 0) + 1);
  report.figure(
    `${options.workload}: done`,
    [...counts].map(([call, times]) => `${times} ${call}`).join(', '),
  );
  if (options.nemeses.length > 0) expectInjected(report, options.workload, result.schedule);
  if (counts.has('acquire') || counts.has('campaign'))
    expectCoverage(report, options.workload, result.evidence);
  report.figure(`${options.workload}: recovery after the last fault`, `${Math.round(result.settledMs)} ms`);
  return result;
}

/**
 * Fails if no fault was injected or an injection failed, because such a run proves nothing.
 *
 * @param what a label for the workload
 */
export function expectInjected(
  report: ScenarioReport,
  what: string,
  schedule: readonly InjectedFault[],
): void {
  const failed = schedule.filter(({ error }) => error !== undefined);
  report.expect(failed.length === 0, `${what}: faults that could not be injected: ${JSON.stringify(failed)}`);
  const injected = schedule.filter(({ isMissed }) => !isMissed).length - failed.length;
  report.figure(`${what}: faults`, `${injected} of ${schedule.length}`);
  report.expect(injected > 0, `${what}: no fault was injected`);
}

/** Fails if I1 checked none of many holds, because such a run proves nothing. */
export function expectCoverage(report: ScenarioReport, what: string, evidence: Evidence): void {
  const holds = holdCoverage(evidence);
  report.figure(`${what}: holds checked by I1`, `${holds.checked} of ${holds.granted}`);
  report.expect(!isVacuous(holds), `${what}: I1 checked none of ${holds.granted} holds`);
}

/** Returns the notes that report a lost hold. */
export function lossesIn(entries: readonly Entry[]): Note[] {
  return notesOf(entries).filter(({ what }) => what === 'lost');
}
