import { numberOf, parseFacts, textOf } from '../facts.js';
import type { Change, Note, Operation, Violation } from '../record.js';
import { type State, statesDuring, statesOf } from '../states.js';
import type { MaySkip } from './skipped-changes.js';

/** The members of a group between two consecutive changes. */
export interface Members extends State {
  /** The value of each member, by the key of its ticket. */
  readonly members: ReadonlyMap<string, string>;
}

/**
 * Returns the successive memberships of a group.
 *
 * @param prefix the group's key prefix. Under it, each id has a wait queue whose oldest ticket is the member
 */
export function membersOf(changes: readonly Change[], prefix: string): Members[] {
  const all: Members[] = [];
  for (const state of statesOf(changes, prefix)) {
    const oldest = new Map<string, Change>();
    for (const ticket of state.keys.values()) {
      const id = ticket.key.slice(0, ticket.key.lastIndexOf('/'));
      const other = oldest.get(id);
      if (!other || ticket.createRevision < other.createRevision) oldest.set(id, ticket);
    }
    const members = new Map([...oldest.values()].map((ticket) => [ticket.key, valueIn(ticket)]));
    const last = all.at(-1);
    if (!last || serialize(last.members) !== serialize(members)) all.push({ ...state, members });
  }
  return all;
}

/**
 * I3: checks that confirmed values are stored, that values never go back, and that a member that left does
 * not rejoin.
 *
 * @param operations `join` and `leave` calls with an `author`, and `update` calls with the value
 *   `<author>.<number>`
 */
export function checkMembers(
  operations: readonly Operation[],
  changes: readonly Change[],
  states: readonly Members[],
  lagMs: number,
): Violation[] {
  const problems: string[] = [];
  const latest = new Map<string, { readonly number: number; readonly at: number }>();
  for (const change of changes) {
    const [author = '', number] = valueIn(change).split('.');
    if (number === undefined) continue;
    if (Number(number) < (latest.get(author)?.number ?? 0))
      problems.push(`${author} is back at ${number} at revision ${change.revision}`);
    latest.set(author, { number: Number(number), at: change.at });
  }
  for (const operation of operations) {
    const { call, input, outcome, returnedAt } = operation;
    if (outcome !== 'ok') continue;
    const author = textOf(input, 'author');
    // After `leave`, the ticket may remain until its lease expires, but it must not be written again.
    if (call === 'leave') {
      if ((latest.get(author)?.at ?? 0) > returnedAt + lagMs)
        problems.push(`${author} has joined again after it had left`);
      continue;
    }
    const value = call === 'join' ? `${author}.0` : textOf(input, 'value');
    const during = statesDuring(states, operation, lagMs);
    if (!during.some(({ members }) => [...members.values()].includes(value)))
      problems.push(`${value} was confirmed, but is not stored`);
  }
  return problems.map((what) => ({ rule: 'I3', what }));
}

/**
 * Checks the changes that one watcher received against the group's history.
 *
 * @param received the changes, whose facts have `members`, `joined`, `updated` and `left` as key-value pairs
 */
export function checkWatch(
  received: readonly Note[],
  states: readonly Members[],
  maySkip: MaySkip,
): string[] {
  const problems: string[] = [];
  const sum = new Map<string, string>();
  let last = -1;
  for (const { facts, at } of received) {
    const revision = numberOf(facts, 'revision');
    if (!(revision > last)) problems.push(`revision ${revision} after ${last}`);
    const skipped = states.find((state) => last < state.revision && state.revision < revision);
    const isChange = states.some((state) => state.revision === revision);
    if (last >= 0 && (skipped || !isChange) && !maySkip(last, at))
      problems.push(`the watch reported ${revision} after ${last}, which is not the group's next change`);
    last = revision;
    const pairs = (name: string): readonly [string, string][] => (facts[name] ?? []) as [string, string][];
    for (const [key] of pairs('left'))
      if (!sum.delete(key)) problems.push(`${key} left, but was not a member`);
    for (const [key, value] of pairs('updated')) {
      if (!sum.has(key) || sum.get(key) === value)
        problems.push(`${key} was updated to ${value} from ${sum.get(key)}`);
      sum.set(key, value);
    }
    for (const [key, value] of pairs('joined')) {
      if (sum.has(key)) problems.push(`${key} joined, but was already a member`);
      sum.set(key, value);
    }
    const stored = states.findLast((state) => state.revision <= revision);
    const adds = serialize(sum);
    const lists = serialize(new Map(pairs('members')));
    const expected = serialize(stored?.members ?? new Map());
    if (lists !== adds)
      problems.push(`at ${revision} the events add up to ${adds}, but the watch lists ${lists}`);
    if (expected !== adds)
      problems.push(`at ${revision} the events add up to ${adds}, but the members were ${expected}`);
  }
  return problems;
}

function valueIn({ value }: Change): string {
  return textOf(parseFacts(value), 'value');
}

function serialize(members: ReadonlyMap<string, string>): string {
  return JSON.stringify([...members].sort());
}
