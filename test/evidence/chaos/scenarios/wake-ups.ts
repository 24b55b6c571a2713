import { numberOf } from '../../history/facts.js';
import { lifetimesOf, lifetimesDirectlyUnder } from '../../history/lifetimes.js';
import { type Operation, operationsOf } from '../../history/record.js';
import { storedJobs } from '../../workload/stored-jobs.js';
import type { Evidence } from '../../workload/workload.js';
import { percentile, type ScenarioReport } from './scenario.js';

/** The limit for the p99 wake-up latency in a run without faults. */
const wakeUpMs = 2_000;
/** The limit for the slowest 1% of wake-ups, on a busy machine. A missed wake-up takes far longer. */
const lateMs = 5_000;

/** Checks invariant I9 for a run without client, member or network faults. */
export function checkWakeUps(report: ScenarioReport, workload: string, evidence: Evidence): void {
  const operations = operationsOf(evidence.entries);
  const times = [
    ...grantDelaysIn(evidence, operations),
    ...roundsIn(evidence, operations),
    ...jobsIn(evidence, operations),
  ];
  report.spread(`${workload}: wake-up latency`, times);
  report.expect(times.length > 0, `${workload}: no client waited`);
  if (times.length === 0) return;
  report.expect(percentile(times, 0.99) < wakeUpMs, `${workload}: wake-ups are late`);
  report.expect(percentile(times, 1) < lateMs, `${workload}: a wake-up was missed`);
}

/**
 * Returns the delay of each grant, measured from the deletion of the preceding ticket or the creation of its
 * own.
 */
function grantDelaysIn({ changes }: Evidence, operations: readonly Operation[]): number[] {
  const lifetimes = lifetimesOf(changes);
  const grants = operations.filter(
    ({ call, outcome }) => outcome === 'ok' && (call === 'acquire' || call === 'campaign'),
  );
  // Identify grants by token, because a process reuses ticket names.
  const granted = new Set(grants.map(({ output }) => numberOf(output, 'token')));
  return grants.flatMap(({ output, returnedAt }) => {
    const ticket = lifetimes.find(({ createRevision }) => createRevision === numberOf(output, 'token'));
    if (!ticket) return [];
    const tickets = lifetimesDirectlyUnder(lifetimes, ticket.key.slice(0, ticket.key.lastIndexOf('/') + 1));
    // In an election, a newer candidate may lead first because of its priority.
    const before = tickets.filter(
      (each) =>
        each !== ticket &&
        each.deletedAt < returnedAt &&
        (granted.has(each.createRevision) || each.createRevision < ticket.createRevision),
    );
    return [returnedAt - Math.max(ticket.createdAt, ...before.map(({ deletedAt }) => deletedAt))];
  });
}

/** Returns the delays between a barrier round filling up and each party being notified. */
function roundsIn({ changes, namespace }: Evidence, operations: readonly Operation[]): number[] {
  const tickets = lifetimesDirectlyUnder(lifetimesOf(changes), `${namespace}/double-barrier/d/in/`);
  // A round's generation is the create revision of its newest ticket.
  const filledAt = new Map(tickets.map(({ createRevision, createdAt }) => [createRevision, createdAt]));
  return operations.flatMap(({ call, outcome, output, returnedAt }) => {
    const at = filledAt.get(output['generation'] as number);
    return call === 'enter' && outcome === 'ok' && at !== undefined ? [returnedAt - at] : [];
  });
}

/** Returns, for each `receive` call, the longest time that it waited while a job was ready. */
function jobsIn({ changes, namespace }: Evidence, operations: readonly Operation[]): number[] {
  const receives = operations.filter(({ call, outcome }) => call === 'receive' && outcome === 'ok');
  const ready = storedJobs(changes, namespace, 'q').flatMap(({ phases }) =>
    phases.filter(({ kind }) => kind === 'ready').map(({ lifetime }) => lifetime),
  );
  return receives.flatMap(({ invokedAt, returnedAt }) => {
    const overlaps = ready.map(
      (lifetime) => Math.min(returnedAt, lifetime.deletedAt) - Math.max(invokedAt, lifetime.createdAt),
    );
    const longest = Math.max(-Infinity, ...overlaps.filter((ms) => Number.isFinite(ms)));
    return longest > 0 ? [longest] : [];
  });
}
