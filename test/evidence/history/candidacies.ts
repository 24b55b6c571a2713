import { numberOf, parseFacts, textOf } from './facts.js';
import { grantsOf } from './wait-queue.js';
import { type Lifetime, lifetimesOf, lifetimesDirectlyUnder } from './lifetimes.js';
import { type Change, type Entry, type Operation, operationsOf } from './record.js';

/** One attempt to become the leader. It has a new ticket each time it yields. */
export interface Candidacy {
  readonly client: string;
  /** The value that it campaigns with, which no other call uses. */
  readonly value: string;
  readonly priority: number;
  readonly tickets: readonly Lifetime[];
  /** The time at which its first ticket was created. */
  readonly joinedAt: number;
  /** The time at which its last ticket was deleted, or Infinity. */
  readonly leftAt: number;
  /** The time at which its `campaign` or `lead` call rejected or returned without leadership, or Infinity. */
  readonly gaveUpAt: number;
}

/** The leadership of a candidate that was notified of its election. */
export interface Term {
  readonly candidacy: Candidacy;
  readonly ticket: Lifetime;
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

/** The calls on one election, and their results. */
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
 * Of a ticket it reads only the value, so it does not depend on how candidates agree on their
 * order.
 */
export function successionOf({ entries, changes, namespace }: Recorded, name: string): Succession {
  const operations = operationsOf(entries);
  const settledAt = new Map(entries.flatMap((each) => (each.kind === 'return' ? [[each.id, each.at]] : [])));
  const lifetimes = lifetimesOf(changes);
  const tickets = lifetimesDirectlyUnder(lifetimes, `${namespace}/election/${name}/`);
  const sessions = lifetimesDirectlyUnder(lifetimes, `${namespace}/session/`);
  const sessionEnds = new Set(sessions.map(({ deleteRevision }) => deleteRevision).filter(Number.isFinite));
  const candidacies = candidaciesOf(tickets, operations, settledAt);
  const terms = grantsOf(operations).flatMap(({ token, returnedAt: electedAt }): Term[] => {
    const ticket = tickets.find(({ createRevision }) => createRevision === token);
    const candidacy = candidacies.find((each) => each.tickets.at(-1) === ticket);
    if (!ticket || !candidacy) return [];
    const isLost = sessionEnds.has(ticket.deleteRevision);
    return [{ candidacy, ticket, electedAt, isLost, ...endOf(token, candidacy, operations) }];
  });
  const transfers = operations.flatMap((operation): Transfer[] => {
    const { call, id, input } = operation;
    if (call !== 'transfer') return [];
    const from = terms.find(({ ticket }) => ticket.createRevision === input['token']);
    const to = candidacies.find((each) => each.tickets.some(({ key }) => key === input['to']));
    return from && to ? [{ ...operation, from, to, settledAt: settledAt.get(id) ?? Infinity }] : [];
  });
  terms.sort((a, b) => a.ticket.createRevision - b.ticket.createRevision);
  return { candidacies, terms, transfers };
}

/** Returns whether a candidate had joined by one time, and had neither left nor given up by another. */
export function isWaiting({ joinedAt, leftAt, gaveUpAt }: Candidacy, from: number, to: number): boolean {
  return joinedAt <= from && to < Math.min(leftAt, gaveUpAt);
}

function candidaciesOf(
  all: readonly Lifetime[],
  operations: readonly Operation[],
  settledAt: ReadonlyMap<string, number>,
): Candidacy[] {
  return chainsOf(all).flatMap(({ value, first, last, tickets }) => {
    const start = operations.find(({ call, input }) => isStart(call) && input['value'] === value);
    if (!start) return [];
    const isElected = start.call === 'campaign' && start.outcome === 'ok';
    const gaveUpAt = isElected ? Infinity : (settledAt.get(start.id) ?? Infinity);
    const times = { joinedAt: first.createdAt, leftAt: last.deletedAt, gaveUpAt };
    return [{ client: start.client, value, priority: numberOf(start.input, 'priority'), tickets, ...times }];
  });
}

interface Chain {
  readonly value: string;
  readonly first: Lifetime;
  last: Lifetime;
  readonly tickets: Lifetime[];
}

/**
 * Groups the tickets that replaced one another in a transaction. A ticket with the same value after a gap
 * starts a new chain, because `lead` campaigns again after an error.
 */
function chainsOf(tickets: readonly Lifetime[]): Chain[] {
  const chains: Chain[] = [];
  for (const ticket of tickets) {
    const value = textOf(parseFacts(ticket.versions[0]?.value ?? ''), 'value');
    const chain = chains.findLast((each) => each.value === value);
    if (chain?.last.deleteRevision === ticket.createRevision) {
      chain.tickets.push(ticket);
      chain.last = ticket;
    } else chains.push({ value, first: ticket, last: ticket, tickets: [ticket] });
  }
  return chains;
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
