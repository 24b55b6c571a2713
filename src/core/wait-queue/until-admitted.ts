import type { Signal } from '../../base/cancellation.js';
import { weakMemo } from '../../base/collections.js';
import { Registry } from '../../base/registry.js';
import type { Session } from '../session/session.js';
import { SessionWaiters, type WaitListener } from './session-waiters.js';
import type { Ticket } from './ticket.js';
import { evaluate } from './verdict.js';

/** The waiters of each session, by their rule and wait queue. */
const waitersOf = weakMemo<Session, Registry<SessionWaiters>>(() => new Registry());

/**
 * Checks whether the rule admits a ticket, based on what the transaction that created it read.
 *
 * @throws ConflictError if the ticket can never be admitted
 */
export function isAdmittedImmediately(ticket: Ticket): boolean {
  if (ticket.entries.every(({ isFirst }) => isFirst)) return true;
  const verdict = evaluate(ticket, ticket.entries[0]?.initialState, () => {});
  if (typeof verdict === 'object') throw verdict.error;
  return verdict === 'admitted';
}

/**
 * Resolves when the rule admits a ticket in all its wait queues. The rule must be evaluated on the state at a
 * single revision. That state must contain the ticket and must not be older than the ticket's create
 * revision.
 *
 * A ticket that watches only its predecessor waits with `untilFirst` instead.
 *
 * @throws SessionLostError as soon as the session ends, regardless of the holder; ConflictError if another
 *   client removed the ticket or it can never be admitted; AuthError
 */
export async function untilAdmitted(
  ticket: Ticket,
  signal: Signal,
  listener: WaitListener,
): Promise<'admitted'> {
  const { request, session, entries } = ticket;
  const [entry, ...others] = entries;
  if (!entry || others.length > 0)
    throw new TypeError('a ticket in several wait queues must watch its predecessors');
  let verdict = evaluate(ticket, entry.initialState, listener.onBlocked);
  if (verdict === 'blocked') {
    session.options.runtime.probe('ticket.waiting');
    verdict = await waitersOf(session).use(
      `${request.spec.rule.id ?? ''} ${entry.waitQueue.prefix}`,
      () => new SessionWaiters(request, entry.waitQueue),
      (waiters) => waiters.verdictOn(ticket, signal, listener),
    );
  }
  if (verdict === 'gone') return ticket.explainGone(signal);
  if (typeof verdict === 'object') throw verdict.error;
  return 'admitted';
}
