import { InjectedFaults } from '../injected-faults.js';
import { grouped } from '../../workload/grouped.js';
import { parseFacts, textOf } from '../facts.js';
import { grantsOf, type WaitQueueEvidence, ticketsOf } from '../wait-queue.js';
import type { Lifetime } from '../lifetimes.js';
import { type Entry, type Facts, notesOf, type Violation } from '../record.js';
import { statesDuring } from '../states.js';

/** Entries recorded at one moment of virtual time are less than this far apart. Timers are farther apart. */
const momentMs = 0.1;

export interface PositionEvidence extends Pick<
  WaitQueueEvidence,
  'ticketPrefix' | 'operations' | 'lifetimes'
> {
  readonly entries: readonly Entry[];
  /** The prefix of the session keys. */
  readonly sessions: string;
}

/**
 * I11, for wait queues in which the tasks of a process share one position, as at a mutex: checks that the
 * process keeps the position as long as any of its tasks waits, until its turn has come.
 *
 * By I4, no ticket is overtaken. So if a process always has a waiting task, every other process gets at most
 * one turn between two of its turns, however quickly its tasks give up.
 *
 * This check works only in virtual time, where a task waits for the position from the moment of its call.
 * Operations that do not wait are marked with `tries`.
 */
export function checkSharedPositions(evidence: PositionEvidence): Violation[] {
  const waits = grouped(
    attemptsOf(evidence).filter(({ tries }) => !tries),
    ({ client }) => client,
  );
  return abandoned(evidence).flatMap(({ ticket, session, client }) => {
    if (mayBeFromRejectedRelease(evidence, ticket, client)) return [];
    // A task that called before the session existed joined the wait queue at some later time.
    const inSession = (waits.get(client) ?? []).filter(({ from }) => from > session.createdAt);
    if (hasMissedItsTurn(evidence, ticket, inSession)) return [];
    const wait = joined(inSession).find(
      ({ from, to }) => from + momentMs < ticket.createdAt && ticket.deletedAt < to - momentMs,
    );
    return wait ? [violation(client, ticket, `one of its tasks waited from ${wait.from} to ${wait.to}`)] : [];
  });
}

/**
 * I11, for wait queues in which each task has its own position, as at a semaphore: checks that a task keeps
 * the position until it gives up. So the number of positions that a process has abandoned never exceeds the
 * number of its calls that ended without a grant.
 */
export function checkOwnPositions(evidence: PositionEvidence): Violation[] {
  const failures = grouped(
    attemptsOf(evidence).filter(({ isGranted }) => !isGranted),
    ({ client }) => client,
  );
  return [...grouped(abandoned(evidence), ({ session }) => session)].flatMap(([session, positions]) =>
    positions
      .sort((a, b) => a.ticket.deletedAt - b.ticket.deletedAt)
      .flatMap(({ ticket, client }, before) => {
        // A call that does not wait may leave the wait queue before it returns.
        const hasFailed = ({ from, to, tries }: Attempt): boolean =>
          to > session.createdAt && (tries ? from : to) < ticket.deletedAt + momentMs;
        const count = (failures.get(client) ?? []).filter(hasFailed).length;
        return count > before ? [] : [violation(client, ticket, `${count} of its tasks had given up`)];
      }),
  );
}

interface Span {
  readonly from: number;
  readonly to: number;
}

interface Attempt extends Span {
  readonly client: string;
  readonly tries: boolean;
  readonly isGranted: boolean;
}

/** Returns the `acquire` calls in the order in which they started. */
function attemptsOf({ entries, operations }: PositionEvidence): Attempt[] {
  // An operation with an unknown outcome has no return time, so read that time from the entries.
  const endedAt = new Map(entries.flatMap((each) => (each.kind === 'return' ? [[each.id, each.at]] : [])));
  return operations
    .filter(({ call }) => call === 'acquire')
    .map(({ id, client, input, outcome, invokedAt: from }) => {
      const tries = input['tries'] === true;
      return { client, from, to: endedAt.get(id) ?? Infinity, tries, isGranted: outcome === 'ok' };
    });
}

interface AbandonedTicket {
  readonly ticket: Lifetime;
  readonly session: Lifetime;
  readonly client: string;
}

/** Returns the tickets that were deleted without a grant while their session was still alive. */
function abandoned(evidence: PositionEvidence): AbandonedTicket[] {
  const { lifetimes, operations, sessions } = evidence;
  const isSession = ({ key }: Lifetime): boolean =>
    key.startsWith(sessions) && !key.includes('/', sessions.length);
  const sessionOf = new Map(lifetimes.filter(isSession).map((lifetime) => [lifetime.lease, lifetime]));
  const granted = new Set(grantsOf(operations).map(({ token }) => token));
  return ticketsOf(evidence).flatMap((ticket) => {
    const session = sessionOf.get(ticket.lease);
    const isLost = !session || session.deleteRevision <= ticket.deleteRevision;
    const client = holderOf(ticket);
    if (isLost || granted.has(ticket.createRevision)) return [];
    return isExcused(evidence, ticket, client) || isUndoneOverQuota(evidence, ticket, client)
      ? []
      : [{ ticket, session, client }];
  });
}

/**
 * Returns whether a fault explains the deletion. If the response that created the ticket is lost and etcd then
 * rejects the client, the client cannot identify the ticket and only removes it. And a client that crashes as
 * it gives up does not record that its call has ended.
 */
function isExcused(evidence: PositionEvidence, { createdAt, deletedAt }: Lifetime, client: string): boolean {
  const isRejection = (id: string): boolean =>
    evidence.operations.some((each) => each.id === id && each.client === client && each.error === 'AUTH');
  return evidence.entries.some((entry) =>
    entry.kind === 'return'
      ? createdAt < entry.at && entry.at < deletedAt && isRejection(entry.id)
      : entry.kind === 'note' && entry.what === 'sudden crash' && Math.abs(entry.at - deletedAt) < momentMs,
  );
}

/**
 * A call that gets the quota error first removes the ticket that etcd may have created anyway, and then rejects. It
 * may time out during that removal. Behind a proxy, the error can be the response to a later duplicate of the request.
 */
function isUndoneOverQuota(evidence: PositionEvidence, ticket: Lifetime, client: string): boolean {
  const { createdAt, deletedAt } = ticket;
  const faults = new InjectedFaults(evidence.entries);
  const creation = { from: createdAt, to: createdAt };
  const mayBeRejected =
    faults.mayBeOverQuota({ from: deletedAt, to: deletedAt }) &&
    (faults.mayBeOverQuota(creation) || faults.mayHaveResent(creation));
  return evidence.operations.some(
    (each) =>
      each.client === client &&
      (each.error === 'RESOURCE_EXHAUSTED' || (mayBeRejected && each.error === 'WAIT_TIMEOUT')) &&
      each.invokedAt < createdAt &&
      deletedAt < each.returnedAt,
  );
}

/**
 * A ticket that is first is removed if the tasks that waited when its check was sent all give up before the response.
 * That check follows the end of another call, or the release that created the ticket.
 */
function hasMissedItsTurn(evidence: PositionEvidence, ticket: Lifetime, waits: readonly Span[]): boolean {
  const { createRevision, createdAt, deletedAt } = ticket;
  const older = ticketsOf(evidence).filter((each) => each.createRevision < createRevision);
  const firstAt = Math.max(createdAt, ...older.map((each) => each.deletedAt));
  const remaining = waits.filter(({ to }) => deletedAt < to - momentMs);
  const sentBy = Math.min(...remaining.map(({ from }) => from)) + momentMs;
  const isFromRelease = evidence.operations.some(
    ({ call, invokedAt, returnedAt }) =>
      call === 'release' && invokedAt < createdAt && createdAt < returnedAt + momentMs,
  );
  const followsAnother = (wait: Span): boolean =>
    isFromRelease ||
    waits.some((other) => other !== wait && wait.from < other.to + momentMs && other.to < sentBy);
  const isCovered = (wait: Span): boolean =>
    wait.from < sentBy && firstAt < wait.to && !remaining.includes(wait);
  return firstAt < sentBy && waits.some((wait) => isCovered(wait) && followsAnother(wait));
}

/**
 * While a release waits for a new password, the other tasks of its process join the wait queue by themselves. The
 * ticket that the release creates for them, in an attempt before or after that wait, is then not needed.
 */
function mayBeFromRejectedRelease(
  { entries, operations }: PositionEvidence,
  { createdAt }: Lifetime,
  client: string,
): boolean {
  const passwords = notesOf(entries).filter(
    ({ what, facts }) => what === 'password' && facts['client'] === client,
  );
  return operations.some(
    (each) =>
      each.client === client &&
      each.call === 'release' &&
      each.outcome === 'ok' &&
      each.invokedAt < createdAt &&
      createdAt < each.returnedAt + momentMs &&
      statesDuring(passwords, each).some(({ facts }) => !facts['isCurrent']),
  );
}

/** Returns the client name that is stored in a ticket. */
function holderOf({ versions }: Lifetime): string {
  return textOf((parseFacts(versions[0]?.value ?? '')['holder'] ?? {}) as Facts, 'name');
}

/** Merges overlapping spans. */
function joined(spans: readonly Span[]): Span[] {
  const merged: Span[] = [];
  for (const span of spans) {
    const last = merged.at(-1);
    if (!last || span.from > last.to - momentMs) merged.push(span);
    else merged.splice(-1, 1, { from: last.from, to: Math.max(last.to, span.to) });
  }
  return merged;
}

function violation(client: string, { key, deleteRevision }: Lifetime, reason: string): Violation {
  return {
    rule: 'I11',
    what: `${client} gave up its position ${key} at revision ${deleteRevision}: ${reason}`,
  };
}
