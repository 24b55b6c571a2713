import { parseFacts, textOf } from '../facts.js';
import type { Lifetime } from '../lifetimes.js';
import type { Change, Operation, Violation } from '../record.js';

/**
 * Errors that only a lost session explains, because the workloads delete nothing manually and request only
 * what exists.
 */
const unexpected: ReadonlySet<string> = new Set(['CONFLICT', 'ALREADY_EXISTS', 'ALREADY_HELD']);
/** Errors that no fault explains. */
const inexplicable: ReadonlySet<string> = new Set([
  'COMPACTED',
  'FUTURE_REVISION',
  'AUTH',
  'UNSUPPORTED',
  'INVALID_REQUEST',
  'INVALID_VALUE',
]);

/** A period during which a client's event loop was blocked. */
export interface Stall {
  readonly client: string;
  readonly from: number;
  readonly to: number;
}

interface ReasonOptions {
  /** The prefix of the session keys. */
  readonly sessions: string;
  /** The session TTL. A session that survives a reported loss by more than this was not lost. */
  readonly ttlMs: number;
  /**
   * The stalls, in order. They do not count toward the TTL, because a stalled client cannot revoke a lost
   * lease that a late renewal has extended.
   */
  readonly stalls?: readonly Stall[];
  /**
   * The changes, for their Raft terms. A lost session may outlive its TTL if etcd elects a leader: the client
   * cannot revoke the lease during the election, and the new leader restarts the TTL.
   */
  readonly changes?: readonly Change[];
  /** When the clients were closed. A closed client no longer revokes a lost lease either. */
  readonly closedAt?: number;
}

/**
 * I10: checks that every error has a cause. No ticket is missing before a session has ended, and a client
 * that releases a valid hold gets no report of a loss.
 */
export function checkReasons(
  operations: readonly Operation[],
  lifetimes: readonly Lifetime[],
  { sessions, ttlMs, stalls = [], changes = [], closedAt = Infinity }: ReasonOptions,
): Violation[] {
  const own = lifetimes.filter(({ key }) => key.startsWith(sessions) && !key.includes('/', sessions.length));
  // A transfer also depends on the session of its target.
  const hasLostSession = ({ call, client, returnedAt }: Operation): boolean =>
    own.some(
      (session) => session.deletedAt <= returnedAt && (call === 'transfer' || mayBelongTo(session, client)),
    );
  // A duplicate of the request that opened the session may re-create its key long after the session ended.
  const sessionOf = ({ lease, createdAt }: Lifetime): Lifetime | undefined =>
    own.find((each) => each.lease === lease && each.deletedAt >= createdAt);
  const termAt = (revision: number): number | undefined =>
    changes.findLast((change) => change.revision <= revision)?.term;
  const tickets = new Map(lifetimes.map((lifetime) => [lifetime.key, lifetime]));
  return operations.flatMap((operation) => {
    const { call, client, error = '', input, returnedAt } = operation;
    const report = (what: string): Violation[] => [
      { rule: 'I10', what: `${client} at ${returnedAt}: ${what}` },
    ];
    if (unexpected.has(error) && !hasLostSession(operation)) return report(`${call} rejected with ${error}`);
    if (error !== 'HOLD_LOST' || !['release', 'resign'].includes(call)) return [];
    const ticket = tickets.get(textOf(input, 'key'));
    if (!ticket || ticket.deletedAt > returnedAt) return [];
    const session = sessionOf(ticket);
    if (!session) return [];
    const revokedBy = stalls
      .filter((stall) => stall.client === client && stall.to > returnedAt)
      .reduce(
        (by, { from, to }) => (from < by ? by + to - Math.max(from, returnedAt) : by),
        returnedAt + ttlMs,
      );
    if (Math.min(session.deletedAt, closedAt) <= revokedBy) return [];
    // An election after the lease should have expired does not explain why it survived.
    const next = changes.find(({ at }) => at > revokedBy);
    if (termAt(next?.revision ?? Infinity) !== termAt(ticket.createRevision)) return [];
    return report(`${ticket.key} was reported lost on release, but its session stayed alive`);
  });
}

function mayBelongTo({ versions }: Lifetime, client: string): boolean {
  const { holder } = parseFacts(versions[0]?.value ?? '') as { readonly holder?: { readonly name?: string } };
  return (holder?.name ?? client) === client;
}

/** I10: checks for errors that no fault can explain. */
export function checkUnexpectedErrors(operations: readonly Operation[]): Violation[] {
  return operations
    .filter(({ error = '' }) => inexplicable.has(error))
    .map(({ call, client, error = '', returnedAt }) => {
      return { rule: 'I10', what: `${client} at ${returnedAt}: ${call} rejected with ${error}` };
    });
}
