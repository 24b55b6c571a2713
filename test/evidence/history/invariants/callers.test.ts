import { beforeEach, describe, expect, it } from 'vitest';
import type { Facts } from '../record.js';
import { HistoryBuilder } from '../synthetic/history-builder.js';
import { checkCallers } from './callers.js';

let builder: HistoryBuilder;
beforeEach(() => void (builder = new HistoryBuilder(1)));

/** Returns the builder one millisecond later. */
function next(): HistoryBuilder {
  builder.now++;
  return builder;
}

const sessionOf = (client: string): string => `ns/session/${client.padStart(16, '0')}`;
const call = (client: string, name: string, input: Facts = {}): string =>
  next().invoke(client, name, client, input);
const note = (what: string, facts: Facts): void => next().note('a', what, 'a', facts);

/** Creates a session and a ticket. A client's name is also its lease. */
function ticketOf(client: string): { key: string; token: number } {
  const key = `ns/lock/m/${client}-1`;
  next().put(sessionOf(client), '', client);
  return { key, token: next().put(key, { holder: { name: client } }, client) };
}

function enter(client: string, use: Facts = {}): { key: string; token: number; id: string } {
  const ticket = ticketOf(client);
  return {
    ...ticket,
    id: call(client, 'section', { ...ticket, keys: [ticket.key], share: 1, isInCallback: true, ...use }),
  };
}

function violatedRules(closedAt = Infinity): string[] {
  const { entries, changes } = builder;
  return [
    ...new Set(
      checkCallers({ entries, changes, namespace: 'ns', ttlMs: 2_000, closedAt }).map(({ rule }) => rule),
    ),
  ];
}

describe('critical sections', () => {
  it('may follow each other, even if the first one throws', () => {
    next().return(enter('a').id, 'unknown');
    enter('b');
    expect(violatedRules()).toEqual([]);
  });

  it('may overlap only within the capacity', () => {
    for (const client of ['a', 'b']) enter(client, { share: 1 / 2 });
    expect(violatedRules()).toEqual([]);
    enter('c', { share: 1 / 2 });
    expect(violatedRules()).toEqual(['section']);
  });

  it('must keep their ticket even if no other caller is waiting', () => {
    const { key } = enter('a');
    next().delete(key);
    expect(violatedRules()).toEqual(['section']);
  });

  it.each([
    ['outside a callback', 'a', false, []],
    ['inside a callback', 'a', true, ['section']],
    ['of another client', 'c', false, ['section']],
  ])('are excused by close only outside its own callbacks: a hold %s', (_, closer, isInCallback, rules) => {
    const { key } = enter('a', { isInCallback });
    call(closer, 'close');
    next().delete(key);
    enter('b');
    expect(violatedRules()).toEqual(rules);
  });

  it.each([
    ['lost', []],
    ['closed', ['section']],
  ])('are excused by the end of a session only if it was lost: %s', (how, rules) => {
    const { key } = enter('a');
    if (how === 'closed') note('session closed', { lease: 'a' });
    next().delete(key, sessionOf('a'));
    enter('b');
    expect(violatedRules()).toEqual(rules);
  });

  it('are not excused by a later loss', () => {
    const { key } = enter('a');
    enter('b');
    next().delete(key, sessionOf('a'));
    expect(violatedRules()).toEqual(['section']);
  });

  it.each([
    [0, []],
    [1, ['section']],
  ])('are excused by a force-release only of their own token: off by %i', (offset, rules) => {
    const { key, token } = enter('a');
    call('c', 'forceRelease', { key, token: token + offset });
    next().delete(key);
    enter('b');
    expect(violatedRules()).toEqual(rules);
  });
});

it('a callback must start before its deadline', () => {
  note('callback', { isOverdue: false });
  expect(violatedRules()).toEqual([]);
  note('callback', { isOverdue: true });
  expect(violatedRules()).toEqual(['deadline']);
});

it.each([
  ['two tasks of a client', 'a', 1, []],
  ['two clients of a process', 'f2', 0, []],
  ['a task and its retry', 'a', 0, ['callers']],
])('a barrier round needs distinct callers: %s', (_, second, caller, rules) => {
  next().return(call('a', 'arrive', { caller: 0, parties: 2 }), 'no');
  call(second, 'arrive', { caller, parties: 2 });
  const parties = ['f1-1', 'f2-1'].map((ticket) => ({ ticket, holder: 'a' }));
  next().put('ns/cyclic-barrier/b/out/1', { kind: 'tripped', parties });
  expect(violatedRules()).toEqual(rules);
});

it('processes with the same party id are one caller', () => {
  const parties = ['a', 'b'].map((holder) => ({ ticket: 'f-1', holder }));
  for (const { holder } of parties) {
    call(holder, 'arrive', { caller: 0, parties: 2 });
    next().note(holder, 'party id', holder, { id: 'x' });
  }
  next().put('ns/cyclic-barrier/b/out/1', { kind: 'tripped', parties });
  expect(violatedRules()).toEqual(['callers']);
});

it.each([
  ['signaled, and the ticket disappears', true, Infinity, []],
  ['the ticket stays until the client closes', true, 3.5, ['loss']],
  ['not signaled', false, Infinity, ['loss']],
])('a reported loss must be real: %s', (_, isSignaled, closedAt, rules) => {
  const ticket = ticketOf('a');
  note('loss reported', { ...ticket, method: 'proclaim', isSignaled });
  next().delete(ticket.key);
  expect(violatedRules(closedAt)).toEqual(rules);
});

it.each([
  [1_000, []],
  [2_500, ['loss']],
])('the ticket of a lost session may stay for a TTL: the client closes at %i ms', (closedAt, rules) => {
  const ticket = ticketOf('a');
  note('loss reported', { ...ticket, method: 'commit', isSignaled: true, hasSessionEnded: true });
  builder.now = closedAt;
  next().delete(ticket.key);
  expect(violatedRules(closedAt)).toEqual(rules);
});

describe('"taken"', () => {
  const lock = { prefixes: ['lock/m/'] };

  function failTryAcquire(during = (): unknown => undefined): void {
    const id = call('a', 'tryAcquire', lock);
    during();
    next().return(id, 'ok', { isTaken: true });
  }

  it('may rest on a ticket that existed during the call', () => {
    const { key } = ticketOf('b');
    failTryAcquire(() => next().delete(key));
    expect(violatedRules()).toEqual([]);
  });

  it('must not rest on a pending attempt', () => {
    call('a', 'use', lock);
    failTryAcquire();
    ticketOf('a');
    expect(violatedRules()).toEqual(['taken']);
  });

  it.each([
    ['a', []],
    ['b', ['taken']],
  ])('may rest on a deleted ticket only while a task of the same client uses it: %s', (owner, rules) => {
    call(owner, 'use', lock);
    const { key } = ticketOf(owner);
    next().delete(key);
    failTryAcquire();
    expect(violatedRules()).toEqual(rules);
  });
});
