import { describe, expect, it } from 'vitest';
import { lifetimesOf } from '../lifetimes.js';
import type { Change, Operation } from '../record.js';
import { checkDelays } from './delays.js';
import { checkHandovers } from './handovers.js';
import { checkUnexpectedErrors, checkReasons } from './reasons.js';

/** Builds one change per revision and millisecond. `key` is a put, and `-key` is a delete. */
function changesOf(...keys: readonly (string | readonly [key: string, value: string])[]): Change[] {
  const created = new Map<string, number>();
  return keys.map((each, i): Change => {
    const [name, value] = typeof each === 'string' ? [each, ''] : each;
    const key = name.replace(/^-/, '');
    const revision = i + 1;
    const createRevision = created.get(key) ?? revision;
    created.set(key, createRevision);
    const type = name.startsWith('-') ? 'delete' : 'put';
    return { revision, at: revision, type, key, value, createRevision, version: 1, lease: '1' };
  });
}

function operation(call: string, more: Partial<Operation>): Operation {
  const times = { invokedAt: 0, returnedAt: 100 };
  const result = { input: {}, output: {}, outcome: 'ok' as const, error: undefined };
  return { id: 'a:1', client: 'a', call, on: 'x', ...result, ...times, ...more };
}

describe('I10, reasons', () => {
  const options = { sessions: 's/', ttlMs: 10 };
  const rulesOf = (changes: readonly Change[], ...operations: readonly Operation[]): string[] =>
    checkReasons(operations, lifetimesOf(changes), options).map(({ rule }) => rule);
  const conflict = operation('acquire', { outcome: 'no', error: 'CONFLICT' });
  const lost = operation('release', { outcome: 'no', error: 'HOLD_LOST', input: { key: 't/1' } });

  it('detects a CONFLICT error before any session has ended', () => {
    expect(rulesOf(changesOf('s/1', 't/1'), conflict)).toEqual(['I10']);
    expect(rulesOf(changesOf('s/1', 't/1', '-s/1'), conflict)).toEqual([]);
  });

  it('detects an error that no fault can explain', () => {
    const compacted = operation('acquire', { outcome: 'no', error: 'COMPACTED' });
    expect(checkUnexpectedErrors([compacted, conflict, lost])).toMatchObject([{ rule: 'I10' }]);
  });

  it('detects a release that reports a loss although its session stays alive', () => {
    expect(rulesOf(changesOf('s/1', 't/1', '-t/1'), lost)).toEqual(['I10']);
    expect(rulesOf(changesOf('s/1', 't/1', '-s/1', '-t/1'), lost)).toEqual([]);
    expect(rulesOf(changesOf('s/1', 't/1', '-s/1', '-t/1', 's/1'), lost)).toEqual([]); // re-created by a duplicate request
    expect(rulesOf(changesOf('s/1', 't/1'), lost)).toEqual([]);
  });

  it.each([
    ['no election', [2, 2, 2, 2], 1],
    ['an election before the ticket was created', [2, 3, 3, 3], 1],
    ['an election while the ticket existed', [2, 2, 3, 3], 0],
    ['an election after the release', [2, 2, 2, 3], 0],
  ])('a lost session outlives its TTL with %s', (_, terms, count) => {
    const changes = changesOf('s/1', 't/1', '-t/1', '-s/1').map((each, i) => {
      return { ...each, at: i === 3 ? 500 : each.at, term: terms[i] ?? 0 };
    });
    expect(checkReasons([lost], lifetimesOf(changes), { ...options, changes })).toHaveLength(count);
  });

  it('detects a false loss even if an election follows more than a TTL later', () => {
    const changes = changesOf('s/1', 't/1', '-t/1', 't/2', '-s/1').map((each, i) => {
      return { ...each, at: i < 3 ? each.at : 100 * i, term: i < 4 ? 2 : 3 };
    });
    expect(checkReasons([lost], lifetimesOf(changes), { ...options, changes })).toHaveLength(1);
  });

  it.each([
    [0, 0],
    [400, 1],
  ])('a lost session outlives its TTL, and its client is closed %i ms after the loss', (afterMs, count) => {
    const changes = changesOf('s/1', 't/1', '-t/1', '-s/1').map((each, i) =>
      i === 3 ? { ...each, at: 500 } : each,
    );
    const closedAt = lost.returnedAt + afterMs;
    expect(checkReasons([lost], lifetimesOf(changes), { ...options, closedAt })).toHaveLength(count);
  });

  it.each([
    ['a', 105, 125, 0],
    ['b', 105, 125, 1],
    ['a', 105, 110, 1],
    ['a', 50, 99, 1],
    ['a', 111, 200, 1],
  ])(
    'client a loses a lease at 100 that ends at 125, and client %s stalls from %i to %i: %i violations',
    (client, from, to, count) => {
      const changes = changesOf('s/1', 't/1', '-t/1', '-s/1').map((each, i) =>
        i === 3 ? { ...each, at: 125 } : each,
      );
      expect(
        checkReasons([lost], lifetimesOf(changes), { ...options, stalls: [{ client, from, to }] }),
      ).toHaveLength(count);
    },
  );
});

describe('I7, transfers', () => {
  const transfer = operation('transfer', { input: { token: 1, to: 'e/3' } });
  const count = (...keys: readonly string[]): number =>
    checkHandovers([transfer], lifetimesOf(changesOf(...keys)), 'e/').length;

  it('detects a candidate that remains between the old leader and its chosen successor', () => {
    expect(count('e/1', 'e/2', 'e/3', '-e/1')).toBe(1);
    expect(count('e/1', 'e/2', 'e/3', '-e/2', '-e/1')).toBe(0);
    expect(count('e/1', 'e/2', 'e/3', '-e/3', '-e/1')).toBe(0);
  });
});

describe('a lock delay', () => {
  const count = (delayMs: number, ...keys: readonly (string | readonly [string, string])[]): number => {
    const changes = changesOf(...keys);
    return checkDelays(changes, lifetimesOf(changes), { marker: 'd', delayMs }).length;
  };

  it('must elapse after a holder is lost, but not after a release', () => {
    expect(count(10, 't/1', ['d', 't/1'], '-t/1', 't/2', ['d', 't/2'])).toBe(1);
    expect(count(2, 't/1', ['d', 't/1'], '-t/1', 't/2', ['d', 't/2'])).toBe(0);
    expect(count(10, 't/1', ['d', 't/1'], '-t/1', '-d', 't/2', ['d', 't/2'])).toBe(0);
  });
});
