import { describe, expect, it } from 'vitest';
import { lockCalls } from './lock-calls.js';
import { type LockKind, mutex, rwLock, semaphore } from './lock-kinds.js';
import { lockHistory, type LockHistoryOptions } from './synthetic/lock-history.js';
import { type LockCall, lockModel } from './models/lock.js';
import { type Change, type Operation, operationsOf } from './record.js';
import { linearize, type Timed } from './wgl.js';

function callsOf(history: Omit<LockHistoryOptions, 'ticketPrefix'>): Timed<LockCall>[] {
  const { entries, changes } = lockHistory({ ...history, ticketPrefix: 'conclave/lock/it/' });
  return lockCalls(history.kind, operationsOf(entries), changes);
}

/** Moves one grant to just before the previous holder's release. */
function overlapping(calls: readonly Timed<LockCall>[]): Timed<LockCall>[] {
  const middle = calls.findIndex(({ call, from }) => call.kind === 'release' && from > lastOf(calls) / 2);
  const early = calls
    .filter(({ call, to }) => call.kind === 'acquire' && to > calls[middle]!.to)
    .reduce((a, b) => (a.to < b.to ? a : b));
  const grantedAt = calls[middle]!.from - 0.01;
  return calls.map((each) =>
    each === early ? { ...each, from: Math.min(each.from, grantedAt - 0.01), to: grantedAt } : each,
  );
}

function lastOf(calls: readonly Timed<LockCall>[]): number {
  return calls.reduce((last, { to }) => (to === Infinity ? last : Math.max(last, to)), 0);
}

const kinds: readonly LockKind[] = [mutex, rwLock, semaphore(4)];

describe.each(kinds)('a history of a $name', (kind) => {
  it.each([0, 0.01, 0.2])('is linearizable when the fraction of unknown outcomes is %d', (unknown) => {
    for (let seed = 1; seed <= 8; seed++) {
      const calls = callsOf({ seed, kind, rounds: 100, unknown, losses: 0.1 });
      expect(linearize(lockModel(kind), calls)).toMatchObject({ kind: 'linearizable' });
    }
  });

  it('is not linearizable if a write is accepted after its hold was released', () => {
    const calls = callsOf({ seed: 5, kind, rounds: 100 });
    const late = calls.map((each) =>
      each.call.kind === 'write' && each.from > lastOf(calls) / 2 && each.from < lastOf(calls) / 2 + 20
        ? { ...each, from: each.to + 50, to: each.to + 51 }
        : each,
    );
    expect(linearize(lockModel(kind), late)).toMatchObject({ kind: 'illegal' });
  });

  it('is not linearizable if a token is smaller than an earlier one', () => {
    const calls = callsOf({ seed: 6, kind, rounds: 100 });
    const middle = calls.findIndex(({ call, from }) => call.kind === 'acquire' && from > lastOf(calls) / 2);
    const corrupted = calls.map((each, i) =>
      i === middle && each.call.kind === 'acquire' ? { ...each, call: { ...each.call, token: 3 } } : each,
    );
    expect(linearize(lockModel(kind), corrupted)).toMatchObject({ kind: 'illegal' });
  });
});

it('finds one overlapping grant among 4,000 calls, and reports it', () => {
  const calls = callsOf({ seed: 2, kind: mutex, rounds: 1_340, unknown: 0.02, losses: 0.05 });
  expect(calls.length).toBeGreaterThan(3_800);
  expect(linearize(lockModel(mutex), calls)).toMatchObject({ kind: 'linearizable' });

  const verdict = linearize(lockModel(mutex), overlapping(calls));

  expect(verdict).toMatchObject({ kind: 'illegal' });
  expect('report' in verdict && verdict.report).toMatch(/none of these can be next:\n {2}c\d: /);
});

it('checks 10,000 calls from 8 clients with little backtracking', () => {
  const calls = callsOf({ seed: 3, kind: mutex, rounds: 3_340 });
  expect(calls.length).toBeGreaterThan(10_000);
  const { kind, steps } = linearize(lockModel(mutex), calls);
  expect(kind).toBe('linearizable');
  expect(steps).toBeLessThan(100_000);
});

it('reports that it gave up at the step limit', () => {
  const calls = callsOf({ seed: 4, kind: mutex, rounds: 100 });
  expect(linearize(lockModel(mutex), calls, { maxSteps: 50 })).toMatchObject({ kind: 'gave up' });
});

it('lets a call with an unknown outcome take effect late or never, but not before it started', () => {
  const acquire = (key: string, token: number, from: number, to: number): Timed<LockCall> => {
    return { client: key, from, to, call: { kind: 'acquire', key, token, weight: 1 } };
  };
  const release = (key: string, from: number, to = Infinity): Timed<LockCall> => {
    return { client: key, from, to, call: { kind: 'release', key } };
  };
  const check = (...calls: Timed<LockCall>[]): string => linearize(lockModel(mutex), calls).kind;

  expect(check(acquire('a', 1, 0, 1), release('a', 2), acquire('b', 2, 50, 51))).toBe('linearizable');
  expect(check(acquire('a', 1, 0, 1), release('a', 2))).toBe('linearizable');
  expect(check(acquire('a', 1, 0, 1), release('a', 5), acquire('b', 2, 3, 4))).toBe('illegal');
});

it('a hold whose key was deleted ends between its grant and the observation of the deletion', () => {
  const lost = acquired('a', 1, 0);
  const next = acquired('b', 2, 10);
  expect(verdictOf([lost, next], { a: 50 })).toBe('linearizable');
  expect(verdictOf([lost, next], { a: 9 })).toBe('linearizable');
  expect(verdictOf([lost, next], {})).toBe('illegal');
  expect(verdictOf([lost, next, written('a', 1, 20)], { a: 50 })).toBe('illegal');
});

it('a confirmed release ends the hold, even if a later release has an unknown outcome', () => {
  const [first, again] = [
    released('a', 10),
    { ...released('a', 30), outcome: 'unknown' as const, returnedAt: Infinity },
  ];
  expect(verdictOf([acquired('a', 1, 0), first, again], {})).toBe('linearizable');
  expect(verdictOf([acquired('a', 1, 0), first, written('a', 1, 20), again], {})).toBe('illegal');
});

it.each(['HOLD_LOST', 'RESOURCE_EXHAUSTED'])('a downgrade that fails with %s may admit readers', (error) => {
  const writer = { ...acquired('a', 1, 0), input: { mode: 'write' } };
  const reader = { ...acquired('b', 2, 20), input: { mode: 'read' } };
  const failed = {
    ...called('downgrade', 'a', 10),
    input: { key: 'a' },
    outcome: 'no' as const,
    error,
  };
  expect(verdictOf([writer, failed, reader], {}, rwLock)).toBe('linearizable');
  expect(verdictOf([writer, { ...failed, error: 'ALREADY_HELD' }, reader], {}, rwLock)).toBe('illegal');
});

function verdictOf(
  operations: readonly Operation[],
  deletedAt: Readonly<Record<string, number>>,
  kind: LockKind = mutex,
): string {
  const changes = Object.entries(deletedAt).map(([key, at]): Change => {
    return { revision: 9, at, type: 'delete', key, value: '', createRevision: 0, version: 0, lease: '0' };
  });
  return linearize(lockModel(kind), lockCalls(kind, operations, changes)).kind;
}

function acquired(key: string, token: number, at: number): Operation {
  return { ...called('acquire', key, at), output: { key, token } };
}

function written(key: string, token: number, at: number): Operation {
  return { ...called('write', key, at), input: { key, token } };
}

function released(key: string, at: number): Operation {
  return { ...called('release', key, at), input: { key } };
}

function called(call: string, client: string, at: number): Operation {
  const times = { invokedAt: at, returnedAt: at + 1 };
  return {
    client,
    id: `${client} ${at}`,
    call,
    on: 'it',
    input: {},
    output: {},
    outcome: 'ok',
    error: undefined,
    ...times,
  };
}
