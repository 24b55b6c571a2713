import { numberOf } from '../../history/facts.js';
import { livesOf, livesRightBelow } from '../../history/lives.js';
import { type Operation, operationsOf } from '../../history/record.js';
import { storedJobs } from '../../workload/stored-jobs.js';
import type { Evidence } from '../../workload/workload.js';
import { percentile, type Stand } from './scenario.js';

/** The limit for the p99 wake-up latency in a run without faults. */
const wakeUpMs = 2_000;
/** The limit for the slowest 1% of wake-ups, on a busy machine. A missed wake-up takes far longer. */
const lateMs = 5_000;

/** Checks invariant I9 for a run without client, member or network faults. */
export function judgeWakeUps(stand: Stand, workload: string, evidence: Evidence): void {
  const operations = operationsOf(evidence.entries);
  const times = [
    ...turnsIn(evidence, operations),
    ...roundsIn(evidence, operations),
    ...jobsIn(evidence, operations),
  ];
  stand.spread(`${workload}: waited for what was there`, times);
  stand.expect(times.length > 0, `${workload}: nobody has waited`);
  if (times.length === 0) return;
  stand.expect(percentile(times, 0.99) < wakeUpMs, `${workload}: wake-ups are late`);
  stand.expect(percentile(times, 1) < lateMs, `${workload}: a wake-up was missed`);
}

/**
 * Returns the delay of each grant, measured from the deletion of the preceding ticket or the creation of its
 * own.
 */
function turnsIn({ changes }: Evidence, operations: readonly Operation[]): number[] {
  const lives = livesOf(changes);
  const grants = operations.filter(
    ({ call, outcome }) => outcome === 'ok' && (call === 'acquire' || call === 'campaign'),
  );
  // Identify grants by token, because a process reuses ticket names.
  const granted = new Set(grants.map(({ output }) => numberOf(output, 'token')));
  return grants.flatMap(({ output, returnedAt }) => {
    const ticket = lives.find(({ createRevision }) => createRevision === numberOf(output, 'token'));
    if (!ticket) return [];
    const line = livesRightBelow(lives, ticket.key.slice(0, ticket.key.lastIndexOf('/') + 1));
    // In an election, a newer candidate may lead first because of its priority.
    const before = line.filter(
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
  const tickets = livesRightBelow(livesOf(changes), `${namespace}/double-barrier/d/in/`);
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
  const ready = storedJobs(changes, namespace, 'q').flatMap(({ places }) =>
    places.filter(({ kind }) => kind === 'ready').map(({ life }) => life),
  );
  return receives.flatMap(({ invokedAt, returnedAt }) => {
    const together = ready.map(
      (life) => Math.min(returnedAt, life.deletedAt) - Math.max(invokedAt, life.createdAt),
    );
    const longest = Math.max(-Infinity, ...together.filter((ms) => Number.isFinite(ms)));
    return longest > 0 ? [longest] : [];
  });
}
