import { describe, expect, it } from 'vitest';
import { requestHit } from '../history/injected-faults.js';
import { notesOf } from '../history/record.js';
import { mutex } from '../workload/mutex.js';
import { spreadShards } from '../workload/spread.js';
import type { Workload } from '../workload/workload.js';
import { Batch } from './batch.js';
import type { Fault } from './faults.js';
import { draw, full, micro, type Plan } from './plan.js';
import { run } from './run.js';
import { workloads } from './workloads.js';

const planOf = (seed: number, size = micro): Plan => draw({ workload: 'mutex', clients: 2, seed, size });

describe('a plan', () => {
  it('is determined by its seed, workload and size', () => {
    expect(planOf(5)).toEqual(planOf(5));
    expect(planOf(6)).not.toEqual(planOf(5));
    expect(planOf(5, full).faults.length).toBeGreaterThan(planOf(5).faults.length);
    const other = draw({ workload: 'queue', clients: 2, seed: 5, size: micro });
    expect(other.faults).not.toEqual(planOf(5).faults);
  });

  it('can have faults and quiet periods that outlast a lease, even at micro size', () => {
    const plans = Array.from({ length: 500 }, (_, i) => planOf(1 + i));
    const stops = new Set(['pause', 'suspend', 'partition']);
    const outlasts = ({ faults, ttlMs, lengthMs }: Plan): boolean =>
      faults.some(
        (fault) =>
          stops.has(fault.do) &&
          'forMs' in fault &&
          fault.forMs > ttlMs &&
          fault.at + fault.forMs <= lengthMs,
      );
    expect(plans.filter(outlasts).length).toBeGreaterThan(5);
    expect(plans.filter(({ quietMs = 0, ttlMs }) => quietMs > ttlMs).length).toBeGreaterThan(20);
  });

  it('survives a round trip through JSON', () => {
    for (let seed = 1; seed <= 200; seed++) {
      const plan = planOf(seed);
      expect(JSON.parse(JSON.stringify(plan))).toEqual(plan);
    }
  });
});

describe('a run', () => {
  async function hitsOf(fault: Fault) {
    const { entries } = await run({ ...planOf(1), lengthMs: 3_000, faults: [fault] }, mutex);
    return notesOf(entries)
      .filter(({ what }) => what === requestHit)
      .map(({ facts }) => facts);
  }

  it('is reproducible, regardless of other runs in between', async () => {
    const first = await run(planOf(11), mutex);
    await run(planOf(12), mutex);
    const again = await run(planOf(11), mutex);
    expect(again.traceHash).toBe(first.traceHash);
    expect(again.entries).toEqual(first.entries);
    expect(again.changes).toEqual(first.changes);
  });

  it("records the clients' calls and the changes in etcd", async () => {
    const { entries, changes, violations } = await run(planOf(3), mutex);
    expect(violations).toEqual([]);
    expect(entries.filter(({ kind }) => kind === 'return').length).toBeGreaterThan(3);
    expect(changes.some(({ key }) => key.startsWith('conclave/lock/m/'))).toBe(true);
    const times = entries.map(({ at }) => at);
    expect(new Set(times).size).toBe(times.length);
  });

  it("injects faults into a client's first step, and into the client that replaces it after a crash", async () => {
    const atProbe = { do: 'atProbe', by: 0, forMs: 100, effect: 'crash' } as const;
    const faults = (['session.granted', 'ticket.taken'] as const).map((probe): Fault => ({
      ...atProbe,
      at: 0,
      probe,
    }));
    const { entries } = await run({ ...planOf(1), lengthMs: 3_000, faults }, mutex);
    const injected = notesOf(entries).filter(({ what }) => what === 'sudden crash');
    expect(injected.map(({ facts }) => facts['probe'])).toEqual(['session.granted', 'ticket.taken']);
  });

  it.each([
    ['loseReply', false, 1, [{ awaitsMs: 0, forMs: 0 }]],
    ['loseReply', true, 2, [{ awaitsMs: 15_500, forMs: 15_500 }]],
    ['delayReply', true, 2, [{ awaitsMs: 300, forMs: 300 }]],
    ['delayRequest', false, 2, [{ awaitsMs: 0, forMs: 300 }]],
    ['repeat', false, 2, [{ awaitsMs: 0, forMs: 300 }]],
    ['loseReply', true, 1_000_000, []],
  ] as const)('records the hit of %s (silent: %s) on request %i', async (what, isSilent, nth, durations) => {
    const fault: Fault = { do: what, at: 0, by: 0, method: 'txn', nth, isSilent, lateMs: 300 };
    expect(await hitsOf(fault)).toEqual(durations.map((each) => ({ client: 'c0.0', ...each })));
  });

  it.each(['repeat', 'delayRequest'] as const)('records %s of a renewal as a lost response', async (what) => {
    const fault: Fault = {
      do: what,
      at: 0,
      by: 0,
      method: 'keepAlive',
      nth: 1,
      isSilent: true,
      lateMs: 20_000,
    };
    expect(await hitsOf(fault)).toEqual([{ client: 'c0.0', awaitsMs: 15_500, forMs: 15_500 }]);
  });

  it.each([
    [false, 0],
    [true, 15_500],
  ])('records the lost response that precedes a rejection (silent: %s)', async (isSilent, ms) => {
    const fault: Fault = {
      do: 'rotatePassword',
      at: 0,
      by: 0,
      forMs: 300,
      afterLossAt: 'ticket.taken',
      isSilent,
    };
    expect(await hitsOf(fault)).toEqual([{ client: 'c0.0', awaitsMs: ms, forMs: ms }]);
  });

  it('continues for quietMs after the faults stop, and requires progress from every client', async () => {
    let rounds = 0;
    const lazy: Workload = {
      ...mutex,
      runRound: async (context) => {
        if (++rounds > 10) await context.pause(Infinity);
      },
    };
    const plan = { ...planOf(1), faults: [], lengthMs: 100, recoveryLimitMs: 5_000 };
    expect((await run({ ...plan, quietMs: 0 }, lazy)).violations).toEqual([]);
    rounds = 0;
    const { violations } = await run({ ...plan, quietMs: 10_000 }, lazy);
    expect(new Set(violations.map(({ rule }) => rule))).toEqual(new Set(['liveness']));
  });

  it('spreads each session over several leases if the workload limits their keys', async () => {
    const plan = { ...planOf(1), faults: [], lengthMs: 3_000 };
    const { changes } = await run(plan, spreadShards);
    const sessions = changes.filter(({ key, version }) => version === 1 && /\/session\/\w+$/.test(key));
    expect(sessions.length).toBeGreaterThan(2 * plan.clockRates.length);
  });

  const sample = workloads.filter(({ name, skipsShortRun }) => !skipsShortRun || name === 'lists-work-queue');

  it.each(sample.map((workload) => [workload.name, workload] as const))(
    'of %s passes without faults',
    async (name, workload) => {
      const { clients = 2 } = workload;
      const plan = { ...draw({ workload: name, clients, seed: 1, size: micro }), faults: [] };
      const { violations, entries } = await run(plan, workload);
      expect(violations).toEqual([]);
      expect(entries.some((entry) => entry.kind === 'return' && entry.outcome === 'ok')).toBe(true);
    },
  );
});

describe('a failing seed', () => {
  /** A workload whose checker reports every pause as a violation. */
  const unfair: Workload = {
    ...mutex,
    check: ({ entries }) => {
      const injected = entries.filter((entry) => entry.kind === 'note' && entry.what === 'pause');
      return injected.map(({ at }) => ({ rule: 'unfair', what: `a client paused at ${at}` }));
    },
  };

  it('is reported with a minimal list of faults and the command that reproduces it', async () => {
    const batch = new Batch(unfair);
    for (let seed = 1; !batch.failure; seed++) await batch.runSeed(seed, 'micro');
    const { seed, plan, text } = batch.failure;
    expect(plan.faults.map((fault) => fault.do)).toEqual(['pause']);
    expect(text).toContain(`npm run simulate -- --workload mutex --size micro --seed ${seed}`);
    expect(text).toContain('unfair: a client paused');
  });

  it('is reported when a client throws an error that does not come from the library', async () => {
    const broken: Workload = {
      ...mutex,
      runRound: async () => {
        throw new RangeError('not of the library');
      },
    };
    const plan = { ...planOf(1), recoveryLimitMs: 1_000 };
    const { violations } = await run(plan, broken);
    const rules = new Set(violations.map(({ rule }) => rule));
    expect(rules).toEqual(new Set(['error', 'liveness']));
  });
});
