import { describe, expect, it } from 'vitest';
import { afterCompactions } from './invariants/skipped-changes.js';
import type { Facts, Note } from './record.js';
import { mayBeRevoked } from './revoked-tokens.js';
import { HistoryBuilder } from './synthetic/history-builder.js';
import { InjectedFaults, latencyOf, nemesis, rejectedAfterLoss, requestHit } from './injected-faults.js';

const at = 10_000;
const noteOf = (what: string, facts: Facts): Note => ({
  kind: 'note',
  client: nemesis,
  on: '',
  at,
  what,
  facts,
});
const simulated = (what: string, facts: Facts): InjectedFaults =>
  new InjectedFaults([noteOf(what, { do: what, ...facts })]);
const real = (what: string, facts: Facts = {}): InjectedFaults => new InjectedFaults([noteOf(what, facts)]);

/** Returns the times at which a fault explains an observation. */
const timesOf = (isExcused: (period: { from: number; to: number }) => boolean): number[] =>
  [9_000, at, 10_500, 15_000, 60_000].filter((time) => isExcused({ from: time, to: time }));

describe('a simulated fault', () => {
  it('makes only the reads during its lag stale, and only by that lag', () => {
    const faults = simulated('lagMember', { readsStale: true, ms: 300, forMs: 1_000 });
    const startOf = (invokedAt: number): number =>
      faults.backdate({ invokedAt, returnedAt: invokedAt + 200 }).invokedAt;
    expect([9_000, 9_900, 10_500, 12_000].map(startOf)).toEqual([9_000, 9_700, 10_200, 12_000]);
  });

  it('on one request affects only the client that sent it, and only from the hit on', () => {
    const armed = { ...noteOf('delayReply', { do: 'delayReply', by: 1, lateMs: 1_000 }), at: 0 };
    const faults = new InjectedFaults([
      armed,
      noteOf(requestHit, { client: 'c1.0', awaitsMs: 200, forMs: 1_000 }),
    ]);
    expect(['c0.0', 'c1.0', 'c1.1'].map((client) => faults.awaitsResponseUntil(client))).toEqual([
      0, 10_200, 0,
    ]);
    expect(timesOf((period) => faults.mayHaveLostResponse(period, 'c1.0'))).toEqual([at, 10_500]);
  });

  it('that follows a lost response rejects calls only from then on', () => {
    const armed = {
      ...noteOf('deny', { do: 'deny', by: 1, forMs: 1_000, afterLossAt: 'ticket.take' }),
      at: 0,
    };
    const faults = new InjectedFaults([armed, noteOf(rejectedAfterLoss, { client: 'c1.0', forMs: 1_000 })]);
    expect(timesOf((period) => faults.mayHaveRejected(period, 'c1.0'))).toEqual([at, 10_500]);
  });

  it('applies to its client while it lasts', () => {
    const [denial, expiry] = [simulated('deny', { by: 1, forMs: 1_000 }), simulated('expire', { by: 1 })];
    expect(timesOf((period) => denial.mayHaveRejected(period, 'c1.0'))).toEqual([at, 10_500]);
    expect(timesOf((period) => denial.mayHaveRejected(period, 'c0.0'))).toEqual([]);
    expect(timesOf((period) => expiry.mayHaveRevoked(period, 'c1.0'))).toEqual([at]);
  });

  it.each([
    ['pause', { forMs: 1_000 }, [at, 10_500, 15_000]],
    ['sudden pause', { forMs: 1_000 }, [at, 10_500, 15_000]],
    [requestHit, { forMs: 0 }, [at, 10_500, 15_000]],
    ['loseReply', { nth: 2 }, []],
    ['sudden loseReply', { forMs: 1_000 }, []],
    ['atProbe', { forMs: 1_000 }, []],
  ])('%s with %o may delay its client at %j', (what, facts, expected) => {
    const faults = simulated(what, { by: 1, ...facts });
    expect(timesOf((period) => faults.delaying(period, 'c1.0').length > 0)).toEqual(expected);
    expect(timesOf((period) => faults.delaying(period, 'c0.0').length > 0)).toEqual([]);
  });

  it.each([
    ['reorder', { upToMs: 5 }, 5, []],
    ['resend', { upToMs: 20 }, 20, [at, 10_500]],
    ['resend', { upToMs: 200 }, Infinity, [at, 10_500]],
    ['etcdErrors', {}, Infinity, [at, 10_500]],
  ])('%s with %o delays a message by up to %d ms, and loses responses at %j', (what, facts, ms, losses) => {
    const faults = simulated(what, { forMs: 1_000, ...facts });
    expect(latencyOf(faults.delaying({ from: at, to: at }, 'c0.0'))).toBe(ms);
    expect(timesOf((period) => faults.mayHaveLostResponse(period, 'c0.0'))).toEqual(losses);
  });

  it('revokes only the tokens that its client uses from the blocks of that time', () => {
    const faults = simulated('expire', { by: 1 });
    const isRevoked = (client: string, usedAt: number, now: number): boolean =>
      mayBeRevoked(faults, { client, at: usedAt, perMs: 1_000 }, now);
    expect([isRevoked('c1.0', 9_500, 10_200), isRevoked('c1.0', 10_100, 10_200)]).toEqual([true, true]);
    expect(isRevoked('c0.0', 9_500, 10_200)).toBe(false);
    expect(isRevoked('c1.0', 9_500, 9_900)).toBe(false);
    expect(isRevoked('c1.0', 20_000, 20_200)).toBe(false);
  });

  it('lets a watch skip changes only between the notifications around a compaction', () => {
    const builder = new HistoryBuilder(1);
    const before = builder.put('k', 'a');
    builder.now = 11_000;
    const after = builder.put('k', 'b');
    const maySkip = afterCompactions({
      entries: [noteOf('compact', { do: 'compact' })],
      changes: builder.changes,
    });
    expect([maySkip(before, 9_000), maySkip(before, 12_000), maySkip(after, 12_000)]).toEqual([
      false,
      true,
      false,
    ]);
  });
});

it('a fault on a real cluster applies to all clients, from its start and without a limit', () => {
  const later = [at, 10_500, 15_000, 60_000];
  expect(timesOf((period) => real('expire').mayHaveRevoked(period, 'c0'))).toEqual(later);
  expect(timesOf((period) => real('noSpace').mayBeOverQuota(period))).toEqual(later);
  expect(timesOf((period) => real('history compacted').mayHaveCompacted(period))).toEqual(later);
  expect(real('jumpWall').wallJumpsUntil(at)).toEqual([Infinity]);
  const stale = real('a member frozen', { readsStale: true });
  expect(stale.backdate({ invokedAt: 60_000, returnedAt: 60_001 }).invokedAt).toBe(-Infinity);
});
