import { isPersistentKey } from '../../../src/base/keys.js';
import { judgeLosses } from '../history/invariants/losses.js';
import { judgeOwnPlaces, judgeSharedPlaces } from '../history/invariants/places.js';
import { judgeErrors, judgeReasons } from '../history/invariants/reasons.js';
import { judgeRemains } from '../history/invariants/remains.js';
import { judgeWitness } from '../history/invariants/tokens.js';
import { type Bounds, judgeWakeUps } from '../history/invariants/waiting.js';
import { judgeLock } from '../history/judge-lock.js';
import type { LineEvidence } from '../history/line.js';
import { type Life, livesOf } from '../history/lives.js';
import type { LockKind } from '../history/lock-kinds.js';
import { type Entry, notesOf, type Operation, operationsOf, type Violation } from '../history/record.js';
import { withOwnNames } from '../history/own-names.js';
import { Witness } from '../history/witness.js';
import { healedAt, isStruck, stallsOf } from './struck.js';
import type { Evidence } from './workload.js';

/** One lock or election of a workload. */
export interface JudgedLine {
  readonly kind: LockKind;
  /** The prefix of the tickets, relative to the namespace, such as `lock/m/`. */
  readonly folder: string;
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
  readonly places?: 'shared' | 'own';
}

/** The evidence of a run, with derived data that is computed once for all checkers. */
export interface Case extends Evidence {
  readonly operations: readonly Operation[];
  readonly lives: readonly Life[];
  readonly witness: Witness;
}

export function caseOf(recorded: Evidence): Case {
  const evidence = withOwnNames(recorded);
  const operations = operationsOf(evidence.entries);
  const witness = new Witness(operations);
  return { ...evidence, operations, lives: livesOf(evidence.changes), witness };
}

/**
 * Checks the properties that all kinds of locks and elections share: I1 to I4, I8, I10, and linearizability.
 */
export function judgeLines(read: Case, lines: readonly JudgedLine[]): Violation[] {
  const { entries, changes, lives, operations, namespace, ttlMs, closedAt = Infinity } = read;
  const mayBeRejected = isStruck(entries, 'deny', 'rotatePassword');
  return [
    ...lines.flatMap((line) => judgeLine(read, line)),
    ...judgeWitness(operations),
    ...judgeInterference(entries),
    ...judgeRemains({
      namespace,
      lives,
      mayStay: (key) => isPersistentKey(key) || key.startsWith(`${namespace}/delay/`),
    }),
    ...judgeLosses(entries, lives, lossBounds(read)),
    ...judgeErrors(operations.filter(({ error }) => error !== 'AUTH' || !mayBeRejected)),
    ...judgeReasons(operations, lives, {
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
function lossBounds({ entries, ttlMs, lagMs = 0 }: Case): Bounds {
  const lastOf = new Map<string, number>();
  for (const entry of entries) if (entry.kind !== 'return') lastOf.set(entry.client, entry.at);
  return {
    healedAt: healedAt(entries),
    boundMs: ttlMs + lagMs,
    endedAt: (client) => lastOf.get(client) ?? 0,
  };
}

const judgesOfPlaces = { shared: judgeSharedPlaces, own: judgeOwnPlaces };

function judgeLine(read: Case, line: JudgedLine): Violation[] {
  const { kind, folder, operations, isPart = false, places } = line;
  if (operations.length === 0) return [];
  const { entries, namespace, ttlMs, lagMs = 0 } = read;
  const evidence: LineEvidence = { ...read, kind, line: `${namespace}/${folder}`, operations };
  return [
    ...judgeLock(evidence),
    // In real time, it is not known whether a task was already in the wait queue or still joining it.
    ...(places && lagMs === 0
      ? judgesOfPlaces[places]({ ...evidence, entries, sessions: `${namespace}/session/` })
      : []),
    ...(isPart
      ? []
      : judgeWakeUps(evidence, { healedAt: healedAt(entries), boundMs: 2 * ttlMs + 5 * lagMs })),
  ];
}

/** Reports writes by another client to a key that a hold should have protected from it. */
function judgeInterference(entries: readonly Entry[]): Violation[] {
  return notesOf(entries)
    .filter(({ what }) => what === 'interference')
    .map(({ client, facts, at }) => {
      return { rule: 'I3', what: `${client}, ${JSON.stringify(facts)}: not as it was, at ${at}` };
    });
}
