import { operationsOf } from '../../history/record.js';
import { run } from '../run.js';
import { deathsIn } from './orphaned-tickets.js';
import type { Scenario, ScenarioReport } from './scenario.js';
import { expectCoverage, expectInjected } from './under-faults.js';

const nemeses = [
  'a client killed',
  'the holder killed',
  'a member killed',
  'the leader killed',
  'a member stopped',
  'a client killed at ticket.taken',
  'a client killed at hold.granted',
  'a client killed at hold.release',
];

async function killAndCheck(report: ScenarioReport, repetitions: number): Promise<void> {
  const { seed } = report;
  const { violations, schedule, evidence, settledMs } = await run({
    ...{ workload: 'register', tier: 'loopback', clients: 6, ttlMs: 2_000, seed },
    ...{ nemeses, limit: repetitions, seconds: 60 * 60, lengthMs: [100, 1_200], pauseMs: [0, 600] },
  });
  const seconds = ((schedule.at(-1)?.to ?? 0) - (schedule[0]?.from ?? 0)) / 1_000;
  const clients = deathsIn(evidence.entries).length;
  const members = schedule.filter(({ nemesis }) => / (member|leader) killed$/.test(nemesis)).length;
  if (repetitions >= 30)
    report.expect(clients > 0 && members > 0, 'only clients were killed, or only members');
  report.add(violations);
  expectInjected(report, 'register', schedule);
  expectCoverage(report, 'register', evidence);
  const operations = operationsOf(evidence.entries);
  const count = (call: string): string => {
    const calls = operations.filter((each) => each.call === call);
    const ok = calls.filter(({ outcome }) => outcome === 'ok').length;
    return `${ok} of ${calls.length}`;
  };
  report.figure('killed', `${clients} clients and ${members} members in ${Math.round(seconds)} s`);
  report.figure('locks acquired, increments', `${count('acquire')}, ${count('write')} acknowledged`);
  report.figure('recovery after the last fault', `${Math.round(settledMs)} ms`);
}

const title =
  'Members and clients are killed under lock traffic: holds never overlap, no confirmed write is lost, and all clients make progress';

// guarantees.md: one-holder
// guarantees.md: guarded-writes
// guarantees.md: process-crash
export const kills: Scenario = {
  number: 8,
  title,
  suite: 'standard',
  needs: [],
  repetitions: { full: 30, tenth: 6 },
  run: killAndCheck,
};

// guarantees.md: one-holder
// guarantees.md: process-crash
export const manyKills: Scenario = {
  ...kills,
  suite: 'long',
  repetitions: { full: 200, tenth: 20 },
};
