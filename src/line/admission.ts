import type { Signal } from '../base/cancellation.js';
import { type LineState, placeOf } from './line.js';
import { isAdmitted } from './rules.js';
import type { OnBlocked, Ticket } from './ticket.js';
import { untilFirst } from './until-first.js';

/**
 * Checks whether the rule admits a ticket, based on what the transaction that created it read.
 *
 * @throws ConflictError if the ticket can never be admitted
 */
export function isAdmittedAtOnce(ticket: Ticket): boolean {
  if (ticket.spots.every(({ isFirst }) => isFirst)) return true;
  const verdict = judge(ticket, ticket.spots[0]?.taken, () => {});
  if (typeof verdict === 'object') throw verdict.error;
  return verdict === 'admitted';
}

/**
 * Resolves when the rule admits a ticket in all its wait queues. The evidence must come from a single
 * revision that contains the ticket and is not older than its create revision.
 *
 * @param onBlocked called with the tickets ahead, initially and after each observed change
 * @returns `yields` if the ticket wants to move behind a younger ticket; it still exists in that case
 * @throws SessionLostError as soon as the session ends, regardless of the holder; ConflictError if another
 *   client removed the ticket or it can never be admitted; AuthError
 */
export function untilAdmitted(
  ticket: Ticket,
  signal: Signal,
  onBlocked: OnBlocked,
): Promise<'admitted' | 'yields'> {
  const until = ticket.request.spec.follows === 'predecessor' ? untilFirst : untilLineAdmits;
  return until(ticket, signal, onBlocked);
}

async function untilLineAdmits(
  ticket: Ticket,
  signal: Signal,
  onBlocked: OnBlocked,
): Promise<'admitted' | 'yields'> {
  const { request, session, spots } = ticket;
  const [spot, ...others] = spots;
  if (!spot || others.length > 0)
    throw new TypeError('a ticket in several wait queues must watch its predecessors');
  let verdict = judge(ticket, spot.taken, onBlocked);
  if (verdict === 'blocked') {
    session.options.runtime.probe('ticket.waiting');
    const look = (state: LineState): boolean => (verdict = judge(ticket, state, onBlocked)) !== 'blocked';
    await request.views.view(spot.line).until(spot.taken, look, signal);
  }
  if (verdict === 'gone') return ticket.explainGone(signal);
  if (typeof verdict === 'object') throw verdict.error;
  return verdict === 'yields' ? 'yields' : 'admitted';
}

type Verdict = 'blocked' | 'admitted' | 'gone' | 'yields' | { readonly error: unknown };

function judge(ticket: Ticket, state: LineState | undefined, onBlocked: OnBlocked): Verdict {
  const { createRevision, key, request } = ticket;
  // A state that predates this ticket says nothing about it.
  if (!state || state.revision < createRevision) return 'blocked';
  const { rule, yields } = request.spec;
  const place = placeOf(state.tickets, key, createRevision);
  const mine = state.tickets[place];
  if (!mine) return 'gone';
  const older = state.tickets.slice(0, place);
  try {
    if (isAdmitted(rule, older, mine, state.settings)) return 'admitted';
  } catch (error) {
    return { error };
  }
  const [oldest] = older;
  const [line] = request.lines;
  if (oldest && line) onBlocked({ oldest, others: older.length - 1 }, line);
  return yields?.({ older, mine, younger: state.tickets.slice(place + 1) }) ? 'yields' : 'blocked';
}
