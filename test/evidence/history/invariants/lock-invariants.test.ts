import { describe, expect, it } from 'vitest';
import { Random } from '../../../../src/testing/random.js';
import { checkLock, ticketPrefixOf } from '../check-lock.js';
import type { WaitQueueEvidence } from '../wait-queue.js';
import { lifetimesOf } from '../lifetimes.js';
import { type LockKind, mutex, rwLock, semaphore } from '../lock-kinds.js';
import { type Change, type Entry, type Facts, operationsOf, type Return, type Violation } from '../record.js';
import { lockHistory } from '../synthetic/lock-history.js';
import { type SyntheticHistory, HistoryBuilder } from '../synthetic/history-builder.js';
import { Witness } from '../witness.js';
import { coverageOf, checkHolding } from './holding.js';
import { checkGrantOrder } from './grant-order.js';

const namespace = 'conclave';
const name = 'it';
const register = 'app/it';

function historyOf(
  kind: LockKind,
  seed: number,
  more: { unknown?: number; losses?: number } = {},
): SyntheticHistory {
  return lockHistory({
    seed,
    kind,
    ticketPrefix: ticketPrefixOf(kind, namespace, name),
    rounds: 60,
    clients: 6,
    ...more,
  });
}

function check(kind: LockKind, entries: readonly Entry[], changes: readonly Change[]): Violation[] {
  const ticketPrefix = ticketPrefixOf(kind, namespace, name);
  return checkLock({
    kind,
    ticketPrefix,
    operations: operationsOf(entries),
    changes,
    lifetimes: lifetimesOf(changes),
  });
}

/** Runs all lock checkers, and returns the violated invariants. */
function broken(kind: LockKind, { entries, changes }: SyntheticHistory): string[] {
  const violations = check(kind, entries, changes);
  return [...new Set(violations.map(({ rule }) => rule))];
}

/** Changes the return entry of the nth successful call of this kind. */
function withReturn(
  history: SyntheticHistory,
  call: string,
  change: (end: Return, all: readonly Entry[]) => Partial<Return>,
  nth = 20,
): SyntheticHistory {
  const ids = new Set(
    history.entries
      .filter((entry) => entry.kind === 'invoke' && entry.call === call)
      .map((e) => 'id' in e && e.id),
  );
  const end = history.entries.filter((e) => e.kind === 'return' && ids.has(e.id) && e.outcome === 'ok')[
    nth
  ] as Return;
  const changed = { ...end, ...change(end, history.entries) };
  return { ...history, entries: history.entries.map((entry) => (entry === end ? changed : entry)) };
}

function withWrite(
  history: SyntheticHistory,
  change: (put: Change, facts: Facts) => Partial<Change>,
): SyntheticHistory {
  const put = history.changes.filter(({ key }) => key === register)[20]!;
  const changed = { ...put, ...change(put, JSON.parse(put.value) as Facts) };
  return { ...history, changes: history.changes.map((each) => (each === put ? changed : each)) };
}

function startOf({ id }: Return, entries: readonly Entry[]): number {
  return entries.find((entry) => entry.kind === 'invoke' && entry.id === id)!.at;
}

describe.each([mutex, rwLock, semaphore(4)])('$name', (kind) => {
  it('correct histories violate nothing', () => {
    for (let seed = 1; seed <= 5; seed++) {
      expect(broken(kind, historyOf(kind, seed))).toEqual([]);
      expect(broken(kind, historyOf(kind, seed, { unknown: 0.15, losses: 0.2 }))).toEqual([]);
    }
  });

  it('a grant that arrives before its turn violates I1 and I4', () => {
    const history = withReturn(historyOf(kind, 3), 'acquire', (end, all) => ({
      at: startOf(end, all) + 0.01,
    }));
    expect(broken(kind, history)).toEqual(expect.arrayContaining(['I4', `linearizable ${kind.name}`]));
    // The grant arrives even before the ticket is created.
    const early = Array.from({ length: 30 }, (_, nth) =>
      broken(
        kind,
        withReturn(historyOf(kind, 3), 'acquire', (end, all) => ({ at: startOf(end, all) + 0.01 }), nth),
      ),
    );
    expect(early.flat()).toContain('I1');
  });

  it("another holder's token violates I2, and I1 because it does not match the ticket", () => {
    let first: Facts = {};
    const history = withReturn(historyOf(kind, 4), 'acquire', ({ output }) => ((first = output), {}), 10);
    const twice = withReturn(history, 'acquire', ({ output }) => ({
      output: { ...output, token: first['token'] },
    }));
    expect(broken(kind, twice)).toEqual(expect.arrayContaining(['I1', 'I2']));
  });

  it("a token that is smaller than an earlier holder's violates I2", () => {
    const history = withReturn(historyOf(kind, 4), 'acquire', ({ output }) => ({
      output: { ...output, token: 3 },
    }));
    expect(broken(kind, history)).toContain('I2');
  });

  it('a write with the token of a non-holder violates I3', () => {
    const history = withWrite(historyOf(kind, 5), (_, facts) => ({
      value: JSON.stringify({ ...facts, token: 2 }),
    }));
    expect(broken(kind, history)).toEqual(['I3']);
  });

  it('a confirmed write that is not stored violates I3', () => {
    const history = withWrite(historyOf(kind, 5), () => ({ key: 'elsewhere' }));
    expect(broken(kind, history)).toContain('I3');
  });

  it('a write that no client attempted violates I3', () => {
    const history = historyOf(kind, 5);
    const put = history.changes.filter(({ key }) => key === register)[20]!;
    const { token, client, n } = JSON.parse(put.value) as Record<string, number>;
    const once = {
      ...put,
      revision: put.revision + 0.5,
      value: JSON.stringify({ token, client, n: n! + 1 }),
    };
    const changes = history.changes.toSpliced(history.changes.indexOf(put) + 1, 0, once);
    expect(broken(kind, { ...history, changes })).toEqual(['I3']);
  });
});

it('a lost increment violates I3', () => {
  const history = withWrite(historyOf(mutex, 5), (_, facts) => {
    return { value: JSON.stringify({ ...facts, n: Number(facts['n']) - 1 }) };
  });
  expect(broken(mutex, history)).toEqual(['I3']);
});

it('two concurrent holders, each with its own ticket, violate I1', () => {
  // Check the history of a semaphore with four permits as if it were a mutex.
  const history = historyOf(semaphore(4), 6);
  const ticketPrefix = ticketPrefixOf(mutex, namespace, name);
  const moved = (key: string): string =>
    key.replace(ticketPrefixOf(semaphore(4), namespace, name), ticketPrefix);
  const changes = history.changes.map((change) => ({ ...change, key: moved(change.key) }));
  const entries = JSON.parse(moved(JSON.stringify(history.entries))) as Entry[];
  expect(broken(mutex, { entries, changes })).toEqual(
    expect.arrayContaining(['I1', 'I4', 'linearizable mutex']),
  );
});

/** Builds a sequence of successful calls that do not overlap. */
function calls(...all: readonly (readonly [client: string, call: string, facts: Facts])[]): Entry[] {
  return all.flatMap(([client, call, facts], i): Entry[] => [
    { kind: 'invoke', at: 10 * i, client, id: `${i}`, call, on: name, input: facts },
    { kind: 'return', at: 10 * i + 5, id: `${i}`, outcome: 'ok', output: facts },
  ]);
}

it('a re-entrant acquire must keep its token', () => {
  const builder = new HistoryBuilder(1);
  const key = 'conclave/lock/it/a-1';
  const token = builder.put(key, {});
  const of = (again: number): Entry[] =>
    calls(
      ['a', 'acquire', { key, token }],
      ['a', 'acquire', { key, token: again }],
      ['a', 'release', { key }],
    );
  expect(broken(mutex, { entries: of(token), changes: builder.changes })).toEqual([]);
  expect(broken(mutex, { entries: of(9), changes: builder.changes })).toEqual([
    'I1',
    'I2',
    'linearizable mutex',
  ]);
});

it('a grant to a waiter whose ticket is deleted together with its predecessor violates I4', () => {
  const builder = new HistoryBuilder(1);
  const [first, second] = ['conclave/lock/it/a-1', 'conclave/lock/it/a-2'];
  builder.put(first, {});
  const token = builder.put(second, {});
  builder.delete(first, second);
  const entries = calls(['a', 'acquire', { key: second, token }]);
  expect(broken(mutex, { entries, changes: builder.changes })).toEqual(['I4']);
});

it('overtaking a waiter violates I4 and nothing else', () => {
  // The older ticket should go first, but is never granted.
  const early = {
    revision: 2,
    at: 0,
    type: 'put',
    key: 'conclave/lock/it/a-1',
    value: '{}',
    lease: '1',
  } as const;
  const changes: Change[] = [
    { ...early, createRevision: 2, version: 1 },
    { ...early, revision: 3, key: 'conclave/lock/it/b-1', createRevision: 3, version: 1 },
  ];
  const grant = { key: 'conclave/lock/it/b-1', token: 3 };
  const entries: Entry[] = [
    { kind: 'invoke', at: 0, client: 'b', id: '1', call: 'acquire', on: 'it', input: {} },
    { kind: 'return', at: 1, id: '1', outcome: 'ok', output: grant },
  ];
  expect(check(mutex, entries, changes)).toEqual([
    {
      rule: 'I4',
      what: 'b (conclave/lock/it/b-1, token 3) was granted at revision 3 while queued behind conclave/lock/it/a-1',
    },
  ]);
});

it("a rejected write that is stored violates I3, even if another client's write has an unknown outcome", () => {
  const ticketPrefix = ticketPrefixOf(mutex, namespace, name);
  const builder = new HistoryBuilder(1);
  const write = (client: string, outcome: Return['outcome'], isDone: boolean): void => {
    const key = `${ticketPrefix}${client}`;
    const acquire = builder.invoke(client, 'acquire', name);
    const token = builder.put(key, {}, client);
    builder.now++;
    builder.return(acquire, 'ok', { key, token });
    const id = builder.invoke(client, 'write', name, { key, token, register });
    builder.now++;
    if (isDone) builder.put(register, { token, client, n: 1 });
    builder.now++;
    builder.return(id, outcome);
    builder.delete(key);
  };
  write('a', 'no', true);
  builder.now++;
  write('b', 'unknown', false);
  expect(broken(mutex, builder)).toContain('I3');
});

describe('a dump that lags by up to a second', () => {
  const lagMs = 1_000;
  const ticketPrefix = ticketPrefixOf(mutex, namespace, name);

  function evidenceOf(
    { entries, changes }: SyntheticHistory,
    witness = new Witness(operationsOf(entries)),
  ): WaitQueueEvidence {
    const operations = operationsOf(entries);
    return {
      kind: mutex,
      ticketPrefix,
      operations,
      changes,
      lifetimes: lifetimesOf(changes),
      lagMs,
      witness,
    };
  }

  /**
   * A second client is granted the lock and writes while the first holds it. The first ticket is deleted 300
   * ms later.
   */
  function overlapping(): SyntheticHistory {
    const builder = new HistoryBuilder(1);
    const acquire = (client: string): string => {
      const id = builder.invoke(client, 'acquire', name);
      const key = `${ticketPrefix}${client}`;
      const token = builder.put(key, {}, client);
      builder.now++;
      builder.return(id, 'ok', { key, token });
      builder.now++;
      const write = builder.invoke(client, 'write', name, { key, token, register });
      const revision = builder.put(register, { token, client, n: token });
      builder.now++;
      builder.return(write, 'ok', { revision });
      return key;
    };
    const [first, second] = [acquire('a'), acquire('b')];
    builder.now += 300;
    builder.delete(first);
    builder.delete(second);
    return builder;
  }

  it('does not hide a shorter overlap, because writes reveal the revision', () => {
    const evidence = evidenceOf(overlapping());
    expect(checkHolding(evidence).map(({ rule }) => rule)).toEqual(['I1']);
    expect(checkGrantOrder(evidence).map(({ rule }) => rule)).toEqual(['I4']);
    expect(coverageOf(evidence)).toEqual({ granted: 2, checked: 2 });
  });

  it('hides the overlap if there are no writes, and the coverage shows that no hold was checked', () => {
    const evidence = evidenceOf(overlapping(), new Witness([]));
    expect([...checkHolding(evidence), ...checkGrantOrder(evidence)]).toEqual([]);
    expect(coverageOf(evidence)).toEqual({ granted: 2, checked: 0 });
  });

  it('causes no false violations', () => {
    for (let seed = 1; seed <= 20; seed++) {
      const random = new Random(seed);
      const { entries, changes } = historyOf(mutex, seed, { unknown: 0.15, losses: 0.2 });
      let at = 0;
      const late = changes.map((change) => {
        at = Math.max(at, change.at + random.between(0, lagMs));
        return { ...change, at };
      });
      const evidence = evidenceOf({ entries, changes: late });
      expect([...checkHolding(evidence), ...checkGrantOrder(evidence)]).toEqual([]);
      expect(coverageOf(evidence).checked).toBeGreaterThan(10);
    }
  });
});
