import { grouped } from '../workload/grouped.js';
import { numberOf, parseFacts, textOf } from './facts.js';
import { grantsOf } from './line.js';
import { type Life, livesOf, livesRightBelow } from './lives.js';
import { type Change, type Entry, type Operation, operationsOf } from './record.js';

/** One attempt to become the leader, in one session. It has a new ticket each time it yields. */
export interface Candidacy {
  /** The value that it campaigns with, which no other call uses. */
  readonly value: string;
  readonly priority: number;
  /** The revision at which it joined the election. */
  readonly arrival: number;
  readonly tickets: readonly Life[];
  /** The time at which its `campaign` or `lead` call rejected or returned without leadership, or Infinity. */
  readonly gaveUpAt: number;
}

/** The leadership of a candidate that was told that it leads. */
export interface Term {
  readonly candidacy: Candidacy;
  readonly ticket: Life;
  /** The revision from which its ticket was the oldest. */
  readonly firstFrom: number;
  /** The time at which `campaign` resolved or the callback started. */
  readonly electedAt: number;
  /** The time at which the callback returned. Infinity if it never did, and undefined if there is none. */
  readonly callbackEndedAt: number | undefined;
  /** The time of the first call that may give up the leadership, or Infinity. */
  readonly keptUntil: number;
  /** Whether its ticket was deleted together with its session. */
  readonly isLost: boolean;
}

export interface Transfer extends Operation {
  readonly from: Term;
  readonly to: Candidacy;
  /** The time at which the call resolved or rejected with any error, or Infinity if the process crashed. */
  readonly settledAt: number;
}

/** What the callers of one election asked for and were told. */
export interface Succession {
  readonly candidacies: readonly Candidacy[];
  /** In the order in which they led. */
  readonly terms: readonly Term[];
  readonly transfers: readonly Transfer[];
}

interface Recorded {
  readonly entries: readonly Entry[];
  readonly changes: readonly Change[];
  readonly namespace: string;
}

/**
 * Reads the calls on an election: `campaign` and `lead` (with `value` and `priority`), `acquire` and `end`
 * (the start and the end of a callback), `resign` and `transfer` (with `token`), and `close` (with `value`).
 *
 * Of a ticket it reads only the lease and the value, so it does not depend on how candidates agree on their
 * order.
 */
export function successionOf({ entries, changes, namespace }: Recorded, name: string): Succession {
  const operations = operationsOf(entries);
  const settledAt = new Map(entries.flatMap((each) => (each.kind === 'return' ? [[each.id, each.at]] : [])));
  const lives = livesOf(changes);
  const tickets = livesRightBelow(lives, `${namespace}/election/${name}/`);
  const sessions = livesRightBelow(lives, `${namespace}/session/`);
  const sessionEnds = new Set(sessions.map(({ deleteRevision }) => deleteRevision).filter(Number.isFinite));
  const candidacies = candidaciesOf(tickets, operations, settledAt);
  const terms = grantsOf(operations).flatMap(({ token, returnedAt: electedAt }): Term[] => {
    const ticket = tickets.find(({ createRevision }) => createRevision === token);
    const candidacy = candidacies.find((each) => each.tickets.at(-1) === ticket);
    if (!ticket || !candidacy) return [];
    const older = tickets.filter(({ createRevision }) => createRevision < token);
    const firstFrom = Math.max(token, ...older.map(({ deleteRevision }) => deleteRevision));
    const isLost = sessionEnds.has(ticket.deleteRevision);
    return [{ candidacy, ticket, firstFrom, electedAt, isLost, ...endOf(token, candidacy, operations) }];
  });
  const transfers = operations.flatMap((operation): Transfer[] => {
    const { call, id, input } = operation;
    if (call !== 'transfer') return [];
    const from = terms.find(({ ticket }) => ticket.createRevision === input['token']);
    const to = candidacies.find((each) => each.tickets.some(({ key }) => key === input['to']));
    return from && to ? [{ ...operation, from, to, settledAt: settledAt.get(id) ?? Infinity }] : [];
  });
  return { candidacies, terms: terms.sort((a, b) => a.firstFrom - b.firstFrom), transfers };
}

/** Returns whether a candidate had a ticket without interruption, and did not give up, between two times. */
export function isWaiting({ tickets, gaveUpAt }: Candidacy, from: number, to: number): boolean {
  const during = tickets.filter(({ createdAt, deletedAt }) => createdAt <= to && from < deletedAt);
  const [first, last] = [during.at(0), during.at(-1)];
  if (!first || !last || from < first.createdAt || Math.min(last.deletedAt, gaveUpAt) <= to) return false;
  return during.slice(1).every(({ createRevision }, i) => createRevision === during[i]?.deleteRevision);
}

function candidaciesOf(
  all: readonly Life[],
  operations: readonly Operation[],
  settledAt: ReadonlyMap<string, number>,
): Candidacy[] {
  const valueOf = ({ forms }: Life): string => textOf(parseFacts(forms[0]?.value ?? ''), 'value');
  // `lead` campaigns again with the same value after it loses its session.
  return [...grouped(all, (ticket) => `${ticket.lease} ${valueOf(ticket)}`).values()].flatMap((tickets) => {
    const [first] = tickets;
    const value = first && valueOf(first);
    const start = operations.find(({ call, input }) => isStart(call) && input['value'] === value);
    if (!first || value === undefined || !start) return [];
    const isElected = start.call === 'campaign' && start.outcome === 'ok';
    const gaveUpAt = isElected ? Infinity : (settledAt.get(start.id) ?? Infinity);
    const priority = numberOf(start.input, 'priority');
    return [{ value, priority, arrival: first.createRevision, tickets, gaveUpAt }];
  });
}

function isStart(call: string): boolean {
  return call === 'campaign' || call === 'lead';
}

function endOf(
  token: number,
  { value }: Candidacy,
  operations: readonly Operation[],
): Pick<Term, 'callbackEndedAt' | 'keptUntil'> {
  const own = operations.filter(({ input }) => input['token'] === token || input['value'] === value);
  const firstOf = (isEnd: (operation: Operation) => boolean): number =>
    own.find(isEnd)?.invokedAt ?? Infinity;
  if (own.some(({ call }) => call === 'lead')) {
    const callbackEndedAt = firstOf(({ call }) => call === 'end');
    return { callbackEndedAt, keptUntil: callbackEndedAt };
  }
  const keptUntil = firstOf(({ call, error }) =>
    call === 'transfer' ? error === undefined : call === 'resign' || call === 'close',
  );
  return { callbackEndedAt: undefined, keptUntil };
}
