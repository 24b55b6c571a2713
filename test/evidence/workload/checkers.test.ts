import { describe, expect, it } from 'vitest';
import { nemesis } from '../history/injected-faults.js';
import type { Facts } from '../history/record.js';
import { HistoryBuilder } from '../history/synthetic/history-builder.js';
import { barrier } from './barrier.js';
import { election } from './election.js';
import { mutex } from './mutex.js';
import { once } from './once.js';
import { shards } from './shards.js';
import type { Workload } from './workload.js';

const namespace = 'conclave';

/** Returns the violated invariants. */
function broken(workload: Workload, { entries, changes }: HistoryBuilder): string[] {
  return workload.check({ entries, changes, namespace, ttlMs: 2_000 }).map(({ rule }) => rule);
}

describe('the wait queue checker', () => {
  /** Builds a history in which the grant arrives `afterMs` after the ticket is admitted. */
  function woken(afterMs: number): HistoryBuilder {
    const builder = new HistoryBuilder(1);
    const key = `${namespace}/lock/m/a`;
    const id = builder.invoke('a', 'acquire', 'm');
    const token = builder.put(key, {}, 'a');
    builder.note(nemesis, 'healed', 'run', {});
    builder.now += afterMs;
    builder.return(id, 'ok', { key, token });
    builder.now++;
    const end = builder.invoke('a', 'release', 'm', { key, token });
    builder.delete(key);
    builder.now++;
    builder.return(end, 'ok');
    return builder;
  }

  it('detects a lost wake-up, even if the periodic resync recovered from it', () => {
    expect(broken(mutex, woken(1_000))).toEqual([]);
    expect(broken(mutex, woken(14_000))).toEqual(['I9']);
  });

  it('measures its time limits from the last time the faults were cleared', () => {
    const builder = woken(14_000);
    builder.note(nemesis, 'a member killed', 'run', {});
    builder.note(nemesis, 'healed', 'run', {});
    expect(broken(mutex, builder)).toEqual([]);
  });
});

describe('the election checker', () => {
  /** Builds a history in which a read returns the first leader after the second one has led. */
  function staleRead(): HistoryBuilder {
    const builder = new HistoryBuilder(1);
    const lead = (client: string): number => {
      const key = `${namespace}/election/e/${client}`;
      const id = builder.invoke(client, 'campaign', 'e', { value: client });
      const token = builder.put(key, { value: client }, client);
      builder.now++;
      builder.return(id, 'ok', { key, token });
      builder.now++;
      const end = builder.invoke(client, 'resign', 'e', { key, token });
      builder.delete(key);
      builder.now++;
      builder.return(end, 'ok');
      builder.now++;
      return token;
    };
    const token = lead('a');
    lead('b');
    const leaderRead = builder.invoke('c', 'leader', 'e');
    builder.now++;
    builder.return(leaderRead, 'ok', { token, value: 'a' });
    return builder;
  }

  it('detects a read that returns a former leader', () => {
    expect(broken(election, staleRead())).toEqual(['linearizable election', 'I7']);
  });

  it('accepts a former leader only if a stale read may reach back to it', () => {
    const brokenAfter = (at: number, facts: Facts): string[] => {
      const builder = staleRead();
      builder.now = at;
      builder.note(nemesis, 'lagMember', 'run', { readsStale: true, ...facts });
      return broken(election, builder);
    };
    expect(brokenAfter(0, {})).toEqual([]);
    expect(brokenAfter(0, { ms: 100, forMs: 100 })).toEqual([]);
    expect(brokenAfter(0, { ms: 1, forMs: 100 })).toEqual(['I7']);
    expect(brokenAfter(1_000, {})).toEqual(['linearizable election', 'I7']);
  });
});

describe('the once checker', () => {
  const lag = { readsStale: true, ms: 300, forMs: 1_000 };

  it.each([
    ['accepts', 'a stale read may predate the run', 0, lag],
    ['accepts', 'a real member may serve stale reads', 0, { readsStale: true }],
    ['reports', 'the lagging member serves no stale reads', 0, { ...lag, readsStale: false }],
    ['reports', 'the lag is too short to predate the run', 0, { ...lag, ms: 150 }],
    ['reports', 'the lag ended before the call', 0, { ...lag, forMs: 250 }],
    ['reports', 'the lag started after the call', 350, lag],
  ])('%s an expired result if %s', (verdict, _, faultAt, fault) => {
    const builder = new HistoryBuilder(1);
    builder.now = faultAt;
    builder.note(nemesis, 'lagMember', 'run', fault);
    builder.now = 100;
    const token = builder.put(`${namespace}/lock/once%2Fcached/a`, {}, 'a');
    builder.now = 200;
    builder.return(builder.invoke('a', 'end', 'cached', { token }), 'ok');
    builder.put(`${namespace}/once/cached`, { at: 200, keepMs: 0, revision: token, result: token });
    builder.now = 300;
    builder.return(builder.invoke('b', 'once', 'cached', { wallAt: 300 }), 'ok', { token });
    builder.entries.sort((a, b) => a.at - b.at);

    expect(broken(once, builder)).toEqual(verdict === 'reports' ? ['once-expiry'] : []);
  });
});

describe('the shard checker', () => {
  it('detects a write by a former owner, and work that starts twice under one ticket', () => {
    const builder = new HistoryBuilder(1);
    const key = `${namespace}/lock/g%2Fshards%2F3/a-1`;
    const token = builder.put(key, {}, 'a');
    builder.note('c', 'begin', 'g', { shard: 3, key, token });
    builder.put('app/shard/3', String(token));
    expect(broken(shards, builder)).toEqual([]);
    builder.note('c', 'begin', 'g', { shard: 3, key, token });
    builder.put('app/shard/3', String(token - 1));
    expect(broken(shards, builder)).toEqual(['I1', 'I3']);
  });
});

describe('the barrier checker', () => {
  const start = `${namespace}/cyclic-barrier/b/`;
  const parties = ['a', 'b', 'c'];

  /** Builds the history of a round with three parties. */
  function round({ hasDied = '', lateParty = '' } = {}): HistoryBuilder {
    const builder = new HistoryBuilder(1);
    const enters = parties.map((each) => {
      builder.now++;
      if (each === lateParty) return '';
      const id = builder.invoke(each, 'enter', 'b');
      return id;
    });
    let youngest = 0;
    for (const each of parties) {
      builder.now++;
      if (each === 'c' && hasDied !== '') builder.delete(`${start}in/${hasDied}-1`); // its lease expired
      youngest = builder.put(`${start}in/${each}-1`, {}, each);
    }
    const all = parties.map((each) => ({ ticket: `${each}-1`, holder: each }));
    builder.put(`${start}out/${youngest.toString(16)}`, { kind: 'tripped', parties: all });
    builder.now++;
    parties.forEach((each, index) => {
      const id = enters[index];
      if (!id || each === hasDied) return;
      builder.return(id, 'ok', { generation: youngest, index });
    });
    builder.now++;
    if (lateParty !== '') builder.invoke(lateParty, 'enter', 'b');
    return builder;
  }

  it('detects a party that was gone when the last one arrived', () => {
    expect(broken(barrier, round())).toEqual([]);
    expect(broken(barrier, round({ hasDied: 'a' }))).toEqual(['I6']);
  });

  it('detects a party whose client had not entered when the others passed', () => {
    expect(broken(barrier, round({ lateParty: 'b' }))).toEqual(['linearizable barrier']);
  });

  it('detects a BROKEN_BARRIER error for a round that ended before the party entered', () => {
    const builder = new HistoryBuilder(1);
    builder.put(`${start}in/c-1`, {}, 'c');
    const round = builder.put(`${start}in/a-1`, {}, 'a');
    builder.delete(`${start}in/a-1`); // its lease expired
    const by = { ticket: 'a-1', holder: 'a' };
    builder.put(`${start}out/${round.toString(16)}`, { kind: 'broken', by });
    builder.now++;
    const id = builder.invoke('b', 'enter', 'b', { size: 3 });
    builder.now++;
    const reported = { outcome: 'no', output: {}, error: 'BROKEN_BARRIER' } as const;
    builder.entries.push({ kind: 'return', at: builder.now, id, ...reported });
    expect(broken(barrier, builder)).toEqual(['I6']);
  });
});
