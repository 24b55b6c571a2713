import { toText } from '../base/bytes.js';
import type { TicketSpec, Neighbours } from '../line/ticket-spec.js';
import { noOlderTicket } from '../line/rules.js';
import type { Session } from '../session/session.js';
import { contentOf, encodeTicket, type TicketFields } from '../line/ticket-value.js';
import type { KeyValue } from '../store/model/results.js';

/** How an election stores its candidates. */
export interface CandidateFormat {
  /** @param since when the candidate entered the election, wall-clock milliseconds */
  write(session: Session, fields: CandidateFields, since: number): string;
  /** The value of a candidate. Never throws: an observer must not end because of what somebody wrote. */
  valueOf(ticket: KeyValue): string;
  /** When a candidate entered the election, if its ticket says so. Never throws. */
  sinceOf(ticket: KeyValue): number | undefined;
  /** undefined if the ticket names none. Never throws. */
  priorityOf(ticket: KeyValue): number | undefined;
}

export type CandidateFields = Pick<TicketFields, 'value' | 'priority' | 'transferTo' | 'heldSince'>;

/** For elections by name: the ticket has the value, the holder, and what it asks of the other candidates. */
export const namedFormat: CandidateFormat = {
  write: ({ options }, fields, since) => encodeTicket(options.holder, since, fields),
  valueOf: (ticket) => contentOf(ticket)?.value ?? toText(ticket.value),
  sinceOf: (ticket) => contentOf(ticket)?.since,
  priorityOf: (ticket) => contentOf(ticket)?.priority,
};

/** For elections by `{ path }`: the value alone, as other programs read and write it, even if it looks like a ticket of ours. */
export const pathFormat: CandidateFormat = {
  write: (_session, { value = '' }) => value,
  valueOf: (ticket) => toText(ticket.value),
  sinceOf: () => undefined,
  priorityOf: () => undefined,
};

/** @throws TypeError before anything is sent */
export function checkValue(value: unknown): string {
  if (typeof value !== 'string') throw new TypeError('the value must be a string');
  if (!value.isWellFormed()) throw new TypeError('the value contains a lone surrogate');
  return value;
}

/** The ticket of a candidate: the oldest one leads. */
export function candidateSpec(format: CandidateFormat, fields: CandidateFields): TicketSpec {
  return {
    rule: noOlderTicket,
    ticketValue: (session) => format.write(session, fields, session.options.runtime.wallNow()),
    ...(format === namedFormat && { yields: (line) => shouldYield(line, fields.priority ?? 0) }),
  };
}

/**
 * Whether a waiting candidate should let another one pass: the one to whom the leader wants to hand over, or one of higher
 * priority. It then goes to the end of the line, so it yields once to each. The rule stays that the oldest candidate leads:
 * no younger one can forbid that.
 */
export function shouldYield({ older, mine, younger }: Neighbours, priority: number): boolean {
  const [leader] = older;
  const successor = leader && contentOf(leader)?.transferTo;
  if (successor === toText(mine.key)) return false;
  return younger.some(
    (ticket) =>
      (contentOf(ticket)?.priority ?? 0) > priority ||
      (successor !== undefined && toText(ticket.key) === successor),
  );
}
