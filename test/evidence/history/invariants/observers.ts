import { numberOf, parseFacts, textOf } from '../facts.js';
import { admissions, ticketsOf } from '../wait-queue.js';
import type { Lifetime } from '../lifetimes.js';
import { election } from '../lock-kinds.js';
import type { Note, Violation } from '../record.js';
import type { MaySkip } from './skipped-changes.js';

/**
 * The leader and its value from a given revision onward. An undefined token means that there is no leader.
 */
export interface LeaderState {
  readonly revision: number;
  readonly token: number | undefined;
  readonly value: string;
}

/**
 * Returns the sequence of leaders and their values.
 *
 * @param ticketPrefix the prefix of the candidates' tickets
 * @param isRaw whether the tickets store the candidates' values directly, as in an election with a `path`
 */
export function leaderStatesIn(
  lifetimes: readonly Lifetime[],
  ticketPrefix: string,
  { isRaw = false }: { readonly isRaw?: boolean } = {},
): LeaderState[] {
  const tickets = ticketsOf({ lifetimes, ticketPrefix });
  const states: LeaderState[] = [{ revision: 0, token: undefined, value: '' }];
  const add = (state: LeaderState): void => {
    const last = states.at(-1);
    // The next state starts at the same revision, so it replaces the last one.
    if (last?.revision === state.revision) states.pop();
    const before = states.at(-1);
    if (before?.token !== state.token || before?.value !== state.value) states.push(state);
  };
  for (const [{ versions, createRevision: token, deleteRevision }, from] of admissions(election, tickets)) {
    for (const version of versions) {
      if (version.to <= from) continue;
      const value = isRaw ? version.value : textOf(parseFacts(version.value), 'value');
      add({ revision: Math.max(version.from, from), token, value });
    }
    if (deleteRevision < Infinity) add({ revision: deleteRevision, token: undefined, value: '' });
  }
  return states;
}

/**
 * I7: checks that each observer's notifications are a subsequence of the states, in order and without
 * duplicates. A notification with a revision must match the state at that revision. Each client is one
 * stream, unless `stream` in the facts distinguishes several.
 *
 * @param notes the `leader` notes of one election
 * @param maySkip by default, an observer may skip any state
 */
export function checkObservers(
  notes: readonly Note[],
  states: readonly LeaderState[],
  maySkip: MaySkip = () => true,
): Violation[] {
  const streams = new Map<string, Note[]>();
  for (const note of notes) {
    if (note.what !== 'leader') continue;
    const stream = `${note.client} ${textOf(note.facts, 'stream')}`.trimEnd();
    const received = streams.get(stream);
    if (received) received.push(note);
    else streams.set(stream, [note]);
  }
  return [...streams].flatMap(([stream, received]) => checkStream(stream, received, states, maySkip));
}

function checkStream(
  stream: string,
  received: readonly Note[],
  states: readonly LeaderState[],
  maySkip: MaySkip,
): Violation[] {
  let last = -1;
  for (const { facts, at } of received) {
    const revision = numberOf(facts, 'revision');
    const found = firstFrom(last + 1, states, (state, following) =>
      matches(state, following, facts, revision),
    );
    const report = (what: string): Violation[] => [
      { rule: 'I7', what: `${stream} observed ${JSON.stringify(facts)}: ${what}` },
    ];
    if (found === undefined) return report(`no such state after ${describe(states[last])}`);
    const previous = states[last];
    if (previous && found > last + 1 && !maySkip(previous.revision, at))
      return report(`skipped ${describe(states[last + 1])}`);
    last = found;
  }
  return [];
}

function firstFrom(
  start: number,
  states: readonly LeaderState[],
  fits: (state: LeaderState, following: LeaderState | undefined) => boolean,
): number | undefined {
  for (let i = start; i < states.length; i++) {
    const state = states[i];
    if (state && fits(state, states[i + 1])) return i;
  }
  return undefined;
}

function matches(
  state: LeaderState,
  following: LeaderState | undefined,
  facts: Note['facts'],
  revision: number,
): boolean {
  const token = numberOf(facts, 'token');
  if (Number.isNaN(token) ? state.token !== undefined : state.token !== token) return false;
  if (state.token !== undefined && state.value !== textOf(facts, 'value')) return false;
  if (Number.isNaN(revision)) return true;
  return state.revision <= revision && revision < (following?.revision ?? Infinity);
}

function describe(state: LeaderState | undefined): string {
  return state?.token === undefined ? 'no leader' : `token ${state.token} ("${state.value}")`;
}
