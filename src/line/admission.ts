import type { Signal } from '../base/cancellation.js';
import { type LineState, positionOf } from './line.js';
import { isAdmitted } from './rules.js';
import type { OnBlocked, Ticket } from './ticket.js';
import { untilFirst } from './until-first.js';

/**
 * Checks whether the rule admits a ticket, based on what the transaction that created it read.
 *
 * @throws ConflictError if the ticket can never be admitted
 */
export function isAdmittedImmediately(ticket: Ticket): boolean {
  if (ticket.entries.every(({ isFirst }) => isFirst)) return true;
  const verdict = evaluate(ticket, ticket.entries[0]?.taken, () => {});
  if (typeof verdict === 'object') throw verdict.error;
  return verdict === 'admitted';
}

/**
 * Resolves when the rule admits a ticket in all its wait queues. The rule must be evaluated on the state at a
 * single revision. That state must contain the ticket and must not be older than the ticket's create
 * revision.
 *
 * @param onBlocked called with the tickets ahead, initially and after each observed change
 * @throws SessionLostError as soon as the session ends, regardless of the holder; ConflictError if another
 *   client removed the ticket or it can never be admitted; AuthError
 */
export function untilAdmitted(ticket: Ticket, signal: Signal, onBlocked: OnBlocked): Promise<'admitted'> {
  const until = ticket.request.spec.watches === 'predecessor' ? untilFirst : untilLineAdmits;
  return until(ticket, signal, onBlocked);
}

async function untilLineAdmits(ticket: Ticket, signal: Signal, onBlocked: OnBlocked): Promise<'admitted'> {
  const { request, session, entries } = ticket;
  const [entry, ...others] = entries;
  if (!entry || others.length > 0)
    throw new TypeError('a ticket in several wait queues must watch its predecessors');
  let verdict = evaluate(ticket, entry.taken, onBlocked);
  if (verdict === 'blocked') {
    session.options.runtime.probe('ticket.waiting');
    const predicate = (state: LineState): boolean =>
      (verdict = evaluate(ticket, state, onBlocked)) !== 'blocked';
    await request.views.view(entry.line).until(entry.taken, predicate, signal);
  }
  if (verdict === 'gone') return ticket.explainGone(signal);
  if (typeof verdict === 'object') throw verdict.error;
  return 'admitted';
}

type Verdict = 'blocked' | 'admitted' | 'gone' | { readonly error: unknown };

function evaluate(ticket: Ticket, state: LineState | undefined, onBlocked: OnBlocked): Verdict {
  const { createRevision, key, request } = ticket;
  // A state that predates this ticket says nothing about it.
  if (!state || state.revision < createRevision) return 'blocked';
  const { rule } = request.spec;
  const position = positionOf(state.tickets, key, createRevision);
  const mine = state.tickets[position];
  if (!mine) return 'gone';
  const older = state.tickets.slice(0, position);
  try {
    if (isAdmitted(rule, older, mine, state.settings)) return 'admitted';
  } catch (error) {
    return { error };
  }
  const [oldest] = older;
  const [line] = request.lines;
  if (oldest && line) onBlocked({ oldest, others: older.length - 1 }, line);
  return 'blocked';
}
