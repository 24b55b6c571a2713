import { isPersistentKey } from '../../../src/base/keys.js';
import { healedAt, InjectedFaults, stallsOf } from '../history/injected-faults.js';
import { checkLosses } from '../history/invariants/losses.js';
import { checkOwnPositions, checkSharedPositions } from '../history/invariants/positions.js';
import { checkUnexpectedErrors, checkReasons } from '../history/invariants/reasons.js';
import { checkLeftovers } from '../history/invariants/leftovers.js';
import { checkWitness } from '../history/invariants/tokens.js';
import { type Bounds, checkWakeUps } from '../history/invariants/waiting.js';
import { checkLock } from '../history/check-lock.js';
import type { WaitQueueEvidence } from '../history/wait-queue.js';
import { type Lifetime, lifetimesOf } from '../history/lifetimes.js';
import type { LockKind } from '../history/lock-kinds.js';
import { type Entry, notesOf, type Operation, operationsOf, type Violation } from '../history/record.js';
import { withUniqueKeys } from '../history/unique-keys.js';
import { Witness } from '../history/witness.js';
import type { Evidence } from './workload.js';

/** One lock or election of a workload. */
export interface CheckedWaitQueue {
  readonly kind: LockKind;
  /** The prefix of the tickets, relative to the namespace, such as `lock/m/`. */
  readonly keyPrefix: string;
  /** The operations on this lock: `acquire`, `release` and `write`. */
  readonly operations: readonly Operation[];
  /**
   * Whether this lock is part of a multi-lock, which is granted only once all its parts are held.
   *
   * @default false
   */
  readonly isPart?: boolean;
  /**
   * Whether the tasks of a process share one position in the wait queue, or each has its own.
   *
   * @default positions are not checked
   */
  readonly positions?: 'shared' | 'own';
}

/** The evidence of a run, with derived data that is computed once for all checkers. */
export interface IndexedEvidence extends Evidence {
  readonly operations: readonly Operation[];
  readonly lifetimes: readonly Lifetime[];
  readonly witness: Witness;
}

export function indexEvidence(recorded: Evidence): IndexedEvidence {
  const evidence = withUniqueKeys(recorded);
  const operations = operationsOf(evidence.entries);
  const witness = new Witness(operations);
  return { ...evidence, operations, lifetimes: lifetimesOf(evidence.changes), witness };
}

/**
 * Checks the properties that all kinds of locks and elections share: I1 to I4, I8, I10, and linearizability.
 */
export function checkWaitQueues(
  indexed: IndexedEvidence,
  waitQueues: readonly CheckedWaitQueue[],
): Violation[] {
  const { entries, changes, lifetimes, operations, namespace, ttlMs, closedAt = Infinity } = indexed;
  const faults = new InjectedFaults(entries);
  const isRejected = ({ error, client, invokedAt, returnedAt }: Operation): boolean =>
    error === 'AUTH' && faults.mayHaveRejected({ from: invokedAt, to: returnedAt }, client);
  return [
    ...waitQueues.flatMap((waitQueue) => checkWaitQueue(indexed, waitQueue)),
    ...checkWitness(operations),
    ...checkInterference(entries),
    ...checkLeftovers({
      namespace,
      lifetimes,
      mayStay: (key) => isPersistentKey(key) || key.startsWith(`${namespace}/delay/`),
    }),
    ...checkLosses(entries, lifetimes, lossBounds(indexed)),
    ...checkUnexpectedErrors(operations.filter((operation) => !isRejected(operation))),
    ...checkReasons(operations, lifetimes, {
      sessions: `${namespace}/session/`,
      ttlMs,
      stalls: stallsOf(entries),
      closedAt,
      changes,
    }),
  ];
}

/**
 * Without faults, a client learns of a loss from its next renewal at the latest. A client may have exited
 * after its last entry.
 */
function lossBounds({ entries, ttlMs, lagMs = 0 }: IndexedEvidence): Bounds {
  const lastOf = new Map<string, number>();
  for (const entry of entries) if (entry.kind !== 'return') lastOf.set(entry.client, entry.at);
  return {
    healedAt: healedAt(entries),
    boundMs: ttlMs + lagMs,
    endedAt: (client) => lastOf.get(client) ?? 0,
  };
}

const positionCheckers = { shared: checkSharedPositions, own: checkOwnPositions };

function checkWaitQueue(indexed: IndexedEvidence, waitQueue: CheckedWaitQueue): Violation[] {
  const { kind, keyPrefix, operations, isPart = false, positions } = waitQueue;
  if (operations.length === 0) return [];
  const { entries, namespace, ttlMs, lagMs = 0 } = indexed;
  const evidence: WaitQueueEvidence = {
    ...indexed,
    kind,
    ticketPrefix: `${namespace}/${keyPrefix}`,
    operations,
  };
  const faults = new InjectedFaults(entries);
  const bounds = { healedAt: healedAt(entries), boundMs: 2 * ttlMs + 5 * lagMs };
  return [
    ...checkLock(evidence),
    // In real time, it is not known whether a task was already in the wait queue or still joining it.
    ...(positions && lagMs === 0
      ? positionCheckers[positions]({ ...evidence, entries, sessions: `${namespace}/session/` })
      : []),
    ...(isPart ? [] : checkWakeUps(evidence, bounds, (client) => faults.awaitsResponseUntil(client))),
  ];
}

/** Reports writes by another client to a key that a hold should have protected from it. */
function checkInterference(entries: readonly Entry[]): Violation[] {
  return notesOf(entries)
    .filter(({ what }) => what === 'interference')
    .map(({ client, facts, at }) => {
      return { rule: 'I3', what: `${client}, ${JSON.stringify(facts)}: modified by another client at ${at}` };
    });
}
