import { toText } from '../base/bytes.js';
import type { TicketSpec, Neighbors } from '../line/ticket-spec.js';
import { noOlderTicket } from '../line/rules.js';
import type { Session } from '../session/session.js';
import { contentOf, encodeTicket, type TicketFields } from '../line/ticket-value.js';
import type { KeyValue } from '../store/model/results.js';

/** Defines how an election encodes its candidates. */
export interface CandidateFormat {
  /** @param since when the candidate joined the election, in wall-clock milliseconds */
  write(session: Session, fields: CandidateFields, since: number): string;
  /** Returns a candidate's value. Never throws, so that malformed data cannot stop an observer. */
  valueOf(ticket: KeyValue): string;
  /** Returns when a candidate joined the election, if its ticket records that. Never throws. */
  sinceOf(ticket: KeyValue): number | undefined;
  /** Returns a candidate's priority, or undefined if its ticket has none. Never throws. */
  priorityOf(ticket: KeyValue): number | undefined;
}

export type CandidateFields = Pick<TicketFields, 'value' | 'priority' | 'transferTo' | 'heldSince'>;

/**
 * The format for named elections. The ticket contains the value, the holder, and any request for other
 * candidates to yield.
 */
export const namedFormat: CandidateFormat = {
  write: ({ options }, fields, since) => encodeTicket(options.holder, since, fields),
  valueOf: (ticket) => contentOf(ticket)?.value ?? toText(ticket.value),
  sinceOf: (ticket) => contentOf(ticket)?.since,
  priorityOf: (ticket) => contentOf(ticket)?.priority,
};

/**
 * The format for `{ path }` elections. The ticket contains only the raw value, as other etcd clients expect.
 * The value is never parsed, even if it looks like a Conclave ticket.
 */
export const pathFormat: CandidateFormat = {
  write: (_session, { value = '' }) => value,
  valueOf: (ticket) => toText(ticket.value),
  sinceOf: () => undefined,
  priorityOf: () => undefined,
};

/** @throws TypeError unless the value is a well-formed string */
export function checkValue(value: unknown): string {
  if (typeof value !== 'string') throw new TypeError('the value must be a string');
  if (!value.isWellFormed()) throw new TypeError('the value contains a lone surrogate');
  return value;
}

/** Returns the ticket spec of a candidate. The oldest ticket is the leader. */
export function candidateSpec(format: CandidateFormat, fields: CandidateFields): TicketSpec {
  return {
    rule: noOlderTicket,
    ticketValue: (session) => format.write(session, fields, session.options.runtime.wallNow()),
    ...(format === namedFormat && { yields: (line) => shouldYield(line, fields.priority ?? 0) }),
  };
}

/**
 * Decides whether a waiting candidate should yield to a younger candidate that has a higher priority or is
 * the target of a leadership transfer. Yielding moves the candidate to the back of the wait queue, so it
 * yields to each other candidate at most once. The admission rule is unchanged: the oldest candidate leads,
 * and no younger candidate can prevent that.
 */
export function shouldYield({ older, mine, younger }: Neighbors, priority: number): boolean {
  const [leader] = older;
  const successor = leader && contentOf(leader)?.transferTo;
  if (successor === toText(mine.key)) return false;
  return younger.some(
    (ticket) =>
      (contentOf(ticket)?.priority ?? 0) > priority ||
      (successor !== undefined && toText(ticket.key) === successor),
  );
}
