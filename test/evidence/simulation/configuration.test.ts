import { describe, expect, it } from 'vitest';
import { prefix, put, txn } from '../../../src/index.js';
import { credits } from '../../../src/store/request/throttle.js';
import type { World } from '../../../src/testing/index.js';
import { mutex } from '../workload/mutex.js';
import type { Workload, WorkloadContext } from '../workload/workload.js';
import type { Configuration } from './configuration.js';
import type { Fault } from './faults.js';
import { drawFor, drawUnconfigured, type Plan } from './plan.js';
import { progressWorkloads } from './progress.js';
import { run } from './run.js';
import { shrink } from './shrink.js';

const seeds = Array.from({ length: 300 }, (_, i) => 1 + i);
const featuresOf = ({ configuration = {}, faults, ttlMs }: Plan): string[] => [
  ...Object.keys(configuration),
  ...faults.map((fault) => fault.do).filter((kind) => ['resend', 'etcdErrors', 'reorder'].includes(kind)),
  ...(ttlMs === 15_000 ? ['default TTL'] : []),
];

describe('the seeds', () => {
  const plans = seeds.map((seed) => drawFor(mutex, 'micro', seed));

  it('draw every pair of features, and none', () => {
    const drawn = plans.map(featuresOf);
    const pairs = drawn.flatMap((features) => features.flatMap((a) => features.map((b) => `${a} ${b}`)));
    expect(new Set(drawn.flat()).size).toBe(12);
    expect(new Set(pairs).size).toBe(144);
    expect(drawn).toContainEqual([]);
  });

  it('resend only behind Envoy, where the manual says that it is safe', () => {
    for (const features of plans.map(featuresOf))
      expect(features.includes('resend')).toBe(features.includes('isBehindEnvoy'));
  });

  it('have faults that outlast the default TTL', () => {
    const outlasts = ({ faults, ttlMs, lengthMs }: Plan): boolean =>
      ttlMs === 15_000 &&
      faults.some((fault) => 'forMs' in fault && fault.forMs > ttlMs && fault.at + fault.forMs <= lengthMs);
    expect(plans.filter(outlasts).length).toBeGreaterThan(2);
  });

  it('configure a fleet without faults, but add no fault to it', () => {
    const fleets = seeds.map((seed) => drawFor(progressWorkloads[0]!, 'micro', seed));
    expect(fleets.flatMap(({ faults }) => faults)).toEqual([]);
    expect(new Set(fleets.flatMap(featuresOf)).size).toBe(6);
  });
});

/** Runs `act` once, in the only client of a run. */
async function observe<T>(
  { faults = [], ...configuration }: Configuration & { faults?: Fault[] },
  act: (context: WorkloadContext, world: World) => Promise<T>,
): Promise<T> {
  let world: World;
  let acting: Promise<T> | undefined;
  const workload: Workload = {
    name: 'test',
    runRound: async (context) => {
      await (acting ??= context.pause(10).then(() => act(context, world)));
    },
    check: () => [],
  };
  const plan = { workload: 'test', seed: 1, ttlMs: 2_000, clockRates: [1], lengthMs: 5_000 };
  const { violations } = await run({ ...plan, configuration, faults }, workload, {
    onWorld: (opened) => (world = opened),
  });
  expect(violations).toEqual([]);
  return acting!;
}

const always = { at: 0, forMs: 5_000 };
const keys = Array.from({ length: 40 }, (_, i) => `app/${i}`);

describe('a run', () => {
  it.each([
    [{}, 3, 128],
    [{ hasOneMember: true, maxTxnOps: 32 } as const, 1, 32],
  ])('with %o has %i members and allows %i operations', async (configuration, ...expected) => {
    expect(
      await observe(configuration, async (_, { endpoints, engine }) => [endpoints.length, engine.maxTxnOps]),
    ).toEqual(expected);
  });

  it.each([
    [{}, 1],
    [{ hasLogin: true } as const, 2],
  ])('with %o gives a worker %i leases', async (configuration, expected) => {
    const leases = await observe(configuration, async (context, { engine }) => {
      const stop = new AbortController();
      const working = context.conclave.queue('q').work(() => {}, { signal: stop.signal });
      await context.pause(100);
      const { length } = engine.execute('leaseList', {}).leases;
      stop.abort();
      await working;
      return length;
    });
    expect(leases).toBe(expected);
  });

  it('with small leases spreads the holds of a session over several', async () => {
    const leases = await observe({ keysPerLease: 2 }, async ({ conclave }, { engine }) => {
      const holds = await Promise.all(keys.slice(0, 6).map((key) => conclave.mutex(key).acquire()));
      const { length } = engine.execute('leaseList', {}).leases;
      await Promise.all(holds.map((hold) => hold.release()));
      return length;
    });
    expect(leases).toBe(3);
  });

  it.each([
    [{}, true],
    [{ hasOldRelease: true } as const, false],
  ])('with a login and %o batches concurrent commits: %s', async (release, expected) => {
    const revisions = await observe({ hasLogin: true, ...release }, async (context) => {
      const commit = (key: string) => context.conclave.store.commit(txn({ then: [put(key, '')] }));
      await commit('app/first'); // starts the query for the release
      await context.pause(10);
      return (await Promise.all(keys.map(commit))).map(({ header }) => header.revision);
    });
    expect(new Set(revisions).size < keys.length).toBe(expected);
  });

  it('with a small throttle makes calls wait for a credit, and restores the throttle', async () => {
    const before = { ...credits };
    const slow: Fault = { ...always, by: 0, do: 'slow', upToMs: 10 };
    const finishedAt = await observe({ credits: 2, faults: [slow] }, async ({ conclave }, world) => {
      const times: number[] = [];
      await Promise.all(keys.map((key) => conclave.store.put(key, '').then(() => times.push(world.now()))));
      return times;
    });
    expect(Math.max(...finishedAt)).toBeGreaterThan(100); // without the throttle, at most 10 + 2 * 10
    expect(credits).toEqual(before);
  });

  it('behind a proxy that resends applies a plain write twice', async () => {
    const resend: Fault = { ...always, do: 'resend', share: 1, upToMs: 1 };
    const version = await observe(
      { isBehindEnvoy: true, faults: [resend] },
      async ({ conclave: { store } }) => {
        expect(store.mayDuplicate).toBe(true);
        await store.put('app/k', '');
        return (await store.get('app/k')).kvs[0]?.version;
      },
    );
    expect(version).toBe(2n);
  });

  it("with etcd's errors applies some of the writes that fail with an unknown outcome", async () => {
    const errors: Fault = { at: 0, forMs: 100, do: 'etcdErrors', share: 1 };
    const [unknown, stored] = await observe({ faults: [errors] }, async (context) => {
      const { store } = context.conclave;
      const results = await Promise.allSettled(keys.map((key) => store.put(key, '')));
      await context.pause(300);
      const { count } = await store.get(prefix('app/'));
      return [results.filter(({ status }) => status === 'rejected').length, count];
    });
    expect(stored).toBeLessThan(keys.length);
    expect(stored).toBeGreaterThan(keys.length - unknown);
  });

  it.each([
    [[], true],
    [[{ ...always, do: 'reorder', upToMs: 1 } as const], false],
  ])('with the faults %j applies concurrent writes in order: %s', async (faults, expected) => {
    const revisions = await observe({ faults }, ({ conclave: { store } }) =>
      Promise.all(keys.map(async (key) => (await store.put(key, '')).header.revision)),
    );
    expect(revisions.every((revision, i) => i === 0 || revision > revisions[i - 1]!)).toBe(expected);
  });

  it.each([
    [{}, 10],
    [{ hasLateWatches: true } as const, 100],
  ])('with %o delivers a past event at %i ms', async (configuration, expected) => {
    const at = await observe(configuration, async ({ conclave: { store } }, world) => {
      const { header } = await store.put('app/k', '');
      for await (const { kind } of store.watch('app/k', { startRevision: header.revision }))
        if (kind === 'events') break;
      return world.now();
    });
    expect(at).toBe(expected);
  });
});

it('shrinking keeps only the features that a failure needs, and Envoy for a resend', async () => {
  const plan: Plan = {
    ...drawUnconfigured(mutex, 'micro', 1),
    configuration: { hasLogin: true, isBehindEnvoy: true, credits: 1, hasOneMember: true },
    faults: [{ ...always, do: 'resend', share: 1, upToMs: 1 }],
  };
  const needsLogin = async ({ configuration }: Plan) => configuration?.hasLogin === true;
  const needsResend = async ({ faults }: Plan) => faults.length > 0;
  expect((await shrink(plan, needsLogin)).configuration).toEqual({ hasLogin: true });
  expect((await shrink(plan, needsResend)).configuration).toEqual({ isBehindEnvoy: true });
});
