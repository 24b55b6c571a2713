import { expect, it } from 'vitest';
import { lifetimesOf } from '../lifetimes.js';
import { operationsOf, type Return } from '../record.js';
import { HistoryBuilder } from '../synthetic/history-builder.js';
import { checkOwnPositions, checkSharedPositions } from './positions.js';

const ticketPrefix = 'conclave/lock/m/';
const sessions = 'conclave/session/';

/** The history of one process, with its tasks and tickets. */
class MutexHistory extends HistoryBuilder {
  readonly #tokens = new Map<string, number>();

  constructor() {
    super(1);
    this.put(`${sessions}a`, {}, 'a');
  }

  /**
   * Starts an `acquire` in a new task.
   *
   * @returns a function that completes the call
   */
  request(input = {}): (outcome: Return['outcome'], ticket?: string) => void {
    this.now += 100;
    const id = this.invoke('c', 'acquire', 'm', input);
    return (outcome, ticket) => {
      this.now += 100;
      this.return(
        id,
        outcome,
        ticket === undefined ? {} : { key: ticketPrefix + ticket, token: this.#tokens.get(ticket) },
      );
    };
  }

  createTicket(ticket: string): void {
    this.now += 100;
    this.#tokens.set(ticket, this.put(ticketPrefix + ticket, { holder: { name: 'c' } }, 'a'));
  }

  leave(ticket: string): void {
    this.now += 100;
    this.delete(ticketPrefix + ticket);
  }

  check(check: typeof checkOwnPositions): string[] {
    const { entries, changes } = this;
    const evidence = {
      entries,
      lifetimes: lifetimesOf(changes),
      operations: operationsOf(entries),
      ticketPrefix,
      sessions,
    };
    return check(evidence).map(
      ({ what }) => /position (\S+)/.exec(what)?.[1]?.slice(ticketPrefix.length) ?? what,
    );
  }
}

it('detects a process that gives up its shared position while one of its tasks still waits', () => {
  const history = new MutexHistory();
  history.createTicket('ahead');
  const first = history.request();
  history.createTicket('kept');
  const second = history.request();
  first('no');
  const third = history.request();
  second('no');
  history.leave('kept'); // although the third task still waits
  history.createTicket('next');
  third('ok', 'next');
  history.leave('next');
  expect(history.check(checkSharedPositions)).toEqual(['kept']);
});

it('accepts the deletion of a ticket that had no waiter, was granted, or was lost with its session', () => {
  const history = new MutexHistory();
  const alone = history.request();
  history.createTicket('alone');
  alone('no');
  const late = history.request(); // while the ticket is being deleted
  history.leave('alone');
  history.createTicket('held');
  late('ok', 'held');
  const next = history.request();
  history.leave('held');
  const trying = history.request({ tries: true });
  next('no');
  history.createTicket('tried');
  history.leave('tried');
  trying('no');
  history.request();
  history.createTicket('lost');
  history.request();
  history.delete(`${sessions}a`, `${ticketPrefix}lost`);
  expect(history.check(checkSharedPositions)).toEqual([]);
  expect(history.check(checkOwnPositions)).toEqual([]);
});

it.each([
  ['the ticket became first', ['a']],
  ['its owner gave up', ['a']],
  ['the next task gave up', []],
])('checks a position that was first, if the remaining task called before %s', (when, expected) => {
  const history = new MutexHistory();
  const holder = history.request();
  history.createTicket('held');
  holder('ok', 'held');
  const [owner, next] = [history.request(), history.request()];
  history.createTicket('a');
  const steps = {
    'the ticket became first': () => history.leave('held'),
    'its owner gave up': () => owner('no'),
    'the next task gave up': () => next('no'),
  };
  for (const [name, step] of Object.entries(steps)) {
    if (name === when) history.request();
    step();
  }
  history.leave('a');
  expect(history.check(checkSharedPositions)).toEqual(expected);
});

it('detects a task that loses its own position before it gives up', () => {
  const history = new MutexHistory();
  const [first, second] = [history.request(), history.request()];
  history.createTicket('first');
  history.createTicket('second');
  first('no');
  history.leave('first');
  history.leave('second'); // although the task still waits
  history.createTicket('again');
  second('ok', 'again');
  expect(history.check(checkOwnPositions)).toEqual(['second']);
});

it.each([
  ['AUTH', []],
  ['WAIT_TIMEOUT', ['a']],
])('checks the deletion of a shared position after one task has failed with %s', (error, expected) => {
  const history = new MutexHistory();
  const id = history.invoke('c', 'acquire', 'm', {});
  history.request();
  history.createTicket('a');
  history.now += 100;
  history.entries.push({ kind: 'return', at: history.now, id, outcome: 'no', output: {}, error });
  history.leave('a');
  expect(history.check(checkSharedPositions)).toEqual(expected);
});

it.each([
  ['an old password', 'c', [false], []],
  ['an updated password', 'c', [false, true], ['a']],
  ['an old password in another process', 'd', [false], ['a']],
])('checks the ticket that a release creates with %s', (_name, client, states, expected) => {
  const history = new MutexHistory();
  history.request();
  for (const isCurrent of states) history.note('nemesis', 'password', 'run', { client, isCurrent });
  history.now += 100;
  const id = history.invoke('c', 'release', 'm', {});
  history.createTicket('a');
  history.return(id, 'ok', {});
  history.leave('a');
  expect(history.check(checkSharedPositions)).toEqual(expected);
});

it.each([
  ['before', []],
  ['after', ['a']],
])('checks the ticket of a release if the password is rotated %s the release returns', (when, expected) => {
  const history = new MutexHistory();
  const rotate = (): void => {
    history.now += 100;
    history.note('nemesis', 'password', 'run', { client: 'c', isCurrent: false });
  };
  history.request();
  const id = history.invoke('c', 'release', 'm', {});
  history.createTicket('a');
  if (when === 'before') rotate();
  history.return(id, 'ok', {});
  if (when === 'after') rotate();
  history.leave('a');
  expect(history.check(checkSharedPositions)).toEqual(expected);
});

it.each([
  [0, []],
  [100, ['a']],
])('checks a deletion %i ms before a crash that hides the end of the call', (ms, expected) => {
  const history = new MutexHistory();
  history.request();
  history.createTicket('a');
  history.leave('a');
  history.now += ms;
  history.note('nemesis', 'sudden crash', 'run', {});
  expect(history.check(checkOwnPositions)).toEqual(expected);
});
