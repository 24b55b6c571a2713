import { invariant } from '../../base/invariant.js';
import { type WaitQueueState, positionOf } from './wait-queue.js';
import { isAdmitted, isAdmittedNow } from './rules.js';
import type { OnBlocked, Ticket } from './ticket.js';

/**
 * What one state of a wait queue means for a ticket: it must keep waiting, its rule admits it, it no longer
 * exists, or its wait fails with an error.
 */
export type Verdict = 'blocked' | 'admitted' | 'gone' | { readonly error: unknown };

/** Evaluates a ticket's rule on one state of its wait queue, and reports any blockers to `onBlocked`. */
export function evaluate(ticket: Ticket, state: WaitQueueState | undefined, onBlocked: OnBlocked): Verdict {
  const { createRevision, key, request } = ticket;
  // A state that predates this ticket says nothing about it.
  if (!state || state.revision < createRevision) return 'blocked';
  const { rule } = request.spec;
  const position = positionOf(state.tickets, key, createRevision);
  const mine = state.tickets[position];
  if (!mine) return 'gone';
  const older = state.tickets.slice(0, position);
  const predecessor = older.at(-1);
  invariant?.(
    request.isUnordered === true || predecessor?.createRevision !== createRevision,
    'an ordered ticket has its own create revision',
  );
  try {
    if (isAdmitted(rule, older, mine, state.settings)) {
      invariant?.(
        !rule.id || !predecessor || isAdmittedNow(rule, older.slice(0, -1), predecessor, state.settings),
        'a rule with an id admits a ticket only if it admits its predecessor',
      );
      return 'admitted';
    }
  } catch (error) {
    return { error };
  }
  const [oldest] = older;
  const [waitQueue] = request.waitQueues;
  if (oldest && waitQueue) onBlocked({ oldest, others: older.length - 1 }, waitQueue);
  return 'blocked';
}
