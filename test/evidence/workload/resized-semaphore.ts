import type { SemaphoreState } from '../../../src/index.js';
import { numberOf, parseFacts } from '../history/facts.js';
import { checkUnexpectedErrors } from '../history/invariants/reasons.js';
import { checkLeftovers } from '../history/invariants/leftovers.js';
import { describeGrant, grantsOf, weightIn } from '../history/wait-queue.js';
import { existsAt, type Lifetime, lifetimesDirectlyUnder } from '../history/lifetimes.js';
import { semaphore } from '../history/lock-kinds.js';
import type { Change, Facts, Operation, Violation } from '../history/record.js';
import { revisionBy } from '../history/witness.js';
import { type IndexedEvidence, indexEvidence } from './check-wait-queues.js';
import { acquire, release, randomWait, randomInt } from './locking.js';
import type { Workload } from './workload.js';

const name = 'resized';
const limits = [2, 3, 4];

/** A semaphore whose limit changes while clients hold permits, wait for them and inspect it. */
// guarantees.md: permit-limit
export const resizedSemaphore: Workload = {
  name: 'resized-semaphore',
  clients: 3,
  needsNoSession: true,

  async runRound(context) {
    const { random, conclave } = context;
    const lock = conclave.semaphore(name);
    const { limit } = await context.call('inspect', name, {}, () => lock.inspect(), factsOf);
    if (limit === undefined || random.next() < 0.3) {
      const next = limits[randomInt(context, 0, limits.length - 1)] ?? 0;
      return context.call('resize', name, { limit: next }, () => lock.resize(next));
    }
    const permits = randomInt(context, 1, 3);
    const hold = await acquire(context, name, { permits }, () =>
      lock.acquire({ permits, ...randomWait(context) }),
    );
    await context.pause(random.between(0, 600));
    await release(context, name, hold);
  },

  sometimes: ['resize: ok', 'acquire: CONFLICT', 'ticket.waiting', 'lost', 'session.recovered'],

  check: (evidence) => checkLimits(indexEvidence(evidence), name),
};

/** Checks the grants, resizes and inspections of a semaphore against the limits in etcd's history. */
export function checkLimits(indexed: IndexedEvidence, semaphoreName: string): Violation[] {
  const { operations, lifetimes, namespace } = indexed;
  const tickets = lifetimesDirectlyUnder(lifetimes, `${namespace}/semaphore/${semaphoreName}/t/`);
  const resizes = limitChanges(indexed, semaphoreName);
  const admittedAt = admissions(tickets, resizes);
  const early = grantsOf(operations).filter(
    ({ token, returnedAt }) => (admittedAt.get(token) ?? Infinity) > revisionBy(indexed, returnedAt),
  );
  return [
    ...early.map((grant) => ({ rule: 'I1', what: `${describeGrant(grant)} was granted over the limit` })),
    ...checkResizes(operations, resizes),
    ...checkInspections(operations, { tickets, resizes, admittedAt }),
    ...checkUnexpectedErrors(operations),
    ...checkLeftovers(indexed),
  ];
}

/** Returns the writes and deletions of the stored limit. */
export function limitChanges({ changes, namespace }: IndexedEvidence, semaphoreName: string): Change[] {
  return changes.filter(({ key }) => key === `${namespace}/semaphore/${semaphoreName}/limit`);
}

export function factsOf({ revision, limit, holders, waiters }: SemaphoreState): Facts {
  const tokens = [...holders, ...waiters].map(({ fencingToken }) => fencingToken).join();
  return { revision: Number(revision), limit: limit ?? 0, tokens, holders: holders.length };
}

/** Returns the stored limit at a revision. */
function limitAt(resizes: readonly Change[], revision: number): number | undefined {
  const last = resizes.findLast((each) => each.revision <= revision);
  return last?.type === 'put' ? Number(last.value) : undefined;
}

/** Returns the limit that a ticket records, or 0. */
function recordedLimit({ versions }: Lifetime): number {
  return Number(parseFacts(versions[0]?.value ?? '')['limit'] ?? 0);
}

/**
 * Returns, by token, the first revision at which a ticket and all older ones fit the limit. Lowering the
 * limit does not undo an admission.
 */
function admissions(tickets: readonly Lifetime[], resizes: readonly Change[]): Map<number, number> {
  const revisions = [
    ...tickets.flatMap(({ createRevision, deleteRevision }) => [createRevision, deleteRevision]),
    ...resizes.map(({ revision }) => revision),
  ];
  const admittedAt = new Map<number, number>();
  for (const revision of revisions.filter(Number.isFinite).sort((a, b) => a - b)) {
    const stored = limitAt(resizes, revision);
    let limit = Infinity;
    let total = 0;
    for (const ticket of tickets.filter((each) => existsAt(each, revision))) {
      const { createRevision: token, versions } = ticket;
      limit = stored ?? Math.min(limit, recordedLimit(ticket));
      total += weightIn(semaphore(limit), versions[0]?.value ?? '');
      if (total <= limit && !admittedAt.has(token)) admittedAt.set(token, revision);
    }
  }
  return admittedAt;
}

/**
 * Checks that a confirmed resize is applied once, one that failed with UNAVAILABLE never, and any other at
 * most once.
 */
function checkResizes(operations: readonly Operation[], resizes: readonly Change[]): Violation[] {
  return limits.flatMap((limit) => {
    const calls = operations.filter(({ call, input }) => call === 'resize' && input['limit'] === limit);
    const least = calls.filter(({ outcome }) => outcome === 'ok').length;
    const most = calls.filter(({ error }) => error !== 'UNAVAILABLE').length;
    const applied = resizes.filter(({ type, value }) => type === 'put' && Number(value) === limit).length;
    if (applied >= least && applied <= most) return [];
    return [
      { rule: 'I3', what: `the limit was set to ${limit} ${applied} times, expected ${least} to ${most}` },
    ];
  });
}

interface Stored {
  readonly tickets: readonly Lifetime[];
  readonly resizes: readonly Change[];
  readonly admittedAt: ReadonlyMap<number, number>;
}

/**
 * `inspect` shows the limit and the tickets of its revision. Under a stored limit it may count a waiter as a
 * holder. It does the reverse only for a ticket that is older than a deletion of the limit.
 */
function checkInspections(operations: readonly Operation[], stored: Stored): Violation[] {
  const { tickets, resizes, admittedAt } = stored;
  return operations.flatMap(({ call, outcome, client, output }) => {
    if (call !== 'inspect' || outcome !== 'ok') return [];
    const revision = numberOf(output, 'revision');
    const existing = tickets.filter((each) => existsAt(each, revision));
    const tokens = existing.map((each) => each.createRevision);
    const holders = tokens.filter((token) => (admittedAt.get(token) ?? Infinity) <= revision).length;
    const storedLimit = limitAt(resizes, revision);
    const recorded = existing.map(recordedLimit).filter((each) => each > 0);
    const limit = storedLimit ?? (recorded.length > 0 ? Math.min(...recorded) : 0);
    const wasDeleted = resizes.some(
      (each) =>
        each.type === 'delete' && (tokens[0] ?? Infinity) < each.revision && each.revision <= revision,
    );
    const surplus = numberOf(output, 'holders') - holders;
    const hasHolders = wasDeleted || (storedLimit === undefined ? surplus === 0 : surplus >= 0);
    if (output['tokens'] === tokens.join() && output['limit'] === limit && hasHolders) return [];
    const expected = JSON.stringify({ limit, tokens, holders });
    return [{ rule: 'I10', what: `${client} inspected ${JSON.stringify(output)}, expected ${expected}` }];
  });
}
