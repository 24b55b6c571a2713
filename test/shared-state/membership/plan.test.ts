import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { prefix, remove, toText } from '../../../src/index.js';
import { ClientContext } from '../../../src/core/context/client-context.js';
import { GroupLayout } from '../../../src/shared-state/membership/group-layout.js';
import { encodePlan } from '../../../src/shared-state/membership/plan.js';
import { PlanWatch } from '../../../src/shared-state/membership/plan-watch.js';
import { ShardsLayout } from '../../../src/shared-state/membership/shards-layout.js';
import { Store } from '../../../src/store/store.js';
import { type RequestTo, World } from '../../../src/testing/index.js';
import { Worker } from './worker.js';

const planKey = 'conclave/shards/g';
let world: World;

beforeEach(async () => {
  world = await World.open();
  world.allowKeys(planKey);
});

afterEach(() => world[Symbol.asyncDispose]());

const isPlan = ({ then: [first] }: RequestTo<'txn'>): boolean =>
  first?.kind === 'put' && toText(first.key) === planKey;
const planText = async (): Promise<string | undefined> =>
  (await world.store.get(planKey)).kvs.map(({ value }) => toText(value))[0];

/** Starts a worker, and stops it without letting its handlers return. */
async function draining(shards: number): Promise<Worker> {
  const worker = await Worker.start(world, { shards });
  await world.advance(1_000);
  worker.honorsSignal = false;
  void worker.stop();
  await world.advance(100);
  return worker;
}

// guarantees.md: one-shard-count
describe('a new shard count', () => {
  it.each([
    [2, 4],
    [4, 2],
  ])('waits until all %i old shards are released, then starts %i', async (before, after) => {
    const old = await draining(before);
    const next = await Worker.start(world, { shards: after });
    await world.advance(30_000);
    expect([old.owned.length, next.owned.length]).toEqual([before, 0]);
    old.release();
    await world.advance(100);
    expect(next.owned).toHaveLength(after);
    await next.stop();
  });

  it('waits even if the plan of the old count was deleted', async () => {
    const old = await draining(2);
    await world.store.remove(planKey);
    const next = await Worker.start(world, { shards: 4 });
    await world.advance(5_000);
    expect(next.owned).toEqual([]);
    old.release();
    await world.advance(100);
    expect(next.owned).toHaveLength(4);
    await next.stop();
  });

  it('waits for a holder that records no count, but not for mutexes with similar names', async () => {
    const client = await world.client();
    await world.store.put(planKey, JSON.stringify({ v: 1, members: ['x'], owners: [0, 0, 0, 0] }));
    const hold = await client.mutex('g/shards/3').acquire();
    await client.mutex('g/shards/report').acquire();
    const next = await Worker.start(world, { shards: 2 });
    await world.advance(5_000);
    expect(next.owned).toEqual([]);
    await hold.release();
    await world.advance(100);
    expect(next.owned).toEqual([0, 1]);
    await next.stop();
  });

  it('waits for an old shard that was acquired while the new plan was in flight', async () => {
    const client = await world.client();
    await world.store.put(planKey, JSON.stringify({ v: 1, members: ['x'], owners: [0, 0, 0, 0] }));
    const planner = await world.client();
    world.delayRequest(planner, { method: 'txn', where: isPlan, ms: 200, isSilent: true });
    const next = new Worker(planner, { shards: 2 });
    await world.advance(100);
    const hold = await client.mutex('g/shards/3').acquire();
    await world.advance(5_000);
    expect(next.owned).toEqual([]);
    await hold.release();
    await world.advance(100);
    expect(next.owned).toEqual([0, 1]);
    await next.stop();
  });

  it('is not joined by a member of the old count whose watch lags', async () => {
    const old = await Worker.start(world, { shards: 4, pauseMs: 1_000 });
    await world.advance(1_000);
    world.lagWatches(old.client, 5_000);
    old.release();
    await world.store.remove(prefix('conclave/election/'));
    const next = await Worker.start(world, { shards: 2 });
    await world.advance(2_000);
    expect([old.owned, next.owned]).toEqual([[], [0, 1]]);
    await world.advance(30_000);
    expect(await old.ended).toMatchObject({ code: 'CONFLICT' });
    await next.stop();
  });

  it('is confirmed only by a plan for that count', async () => {
    const { runtime, name, transport } = world.peer();
    const store = new Store(transport, { runtime });
    const holder = { name, host: name, pid: 1, ns: 'conclave' };
    const context = new ClientContext(store, { runtime, namespace: 'conclave', ttlMs: 10_000, holder });
    const plans = new PlanWatch(context, new ShardsLayout('conclave', new GroupLayout('conclave', 'g'), 2));
    await world.store.put(planKey, encodePlan(['x', 'x', 'x']));
    let isConfirmed = false;
    const hold = { fencingToken: 1n, signal: new AbortController().signal };
    const confirming = plans.confirmCount(hold).then(() => (isConfirmed = true));
    await world.advance(1_000);
    expect(isConfirmed).toBe(false);
    await world.store.put(planKey, encodePlan(['x', 'x']));
    await world.run(confirming);
    await context.close();
    await store.close();
  });

  it.each(['abort', 'close'])('stops waiting on %s, and leaves the old plan in place', async (mode) => {
    const old = await draining(2);
    const planned = await planText();
    const next = await Worker.start(world, { shards: 4 });
    await world.advance(1_000);
    await world.run<unknown>(mode === 'abort' ? next.stop() : next.client.close(), { limitMs: 100 });
    old.release();
    await world.advance(1_000);
    expect(await planText()).toBe(planned);
  });
});

// guarantees.md: group-keys-deleted
describe('an operator', () => {
  async function twoWorkers(): Promise<readonly Worker[]> {
    const one = await Worker.start(world);
    await world.advance(1_000);
    const two = await Worker.start(world);
    await world.advance(1_000);
    one.abortReasons.length = 0;
    return [one, two];
  }

  it('who deletes the plan interrupts no work, and the same plan is restored', async () => {
    const workers = await twoWorkers();
    const planned = await planText();
    await world.store.remove(planKey);
    await world.advance(1_000);
    expect(await planText()).toBe(planned);
    expect(workers.flatMap(({ abortReasons }) => abortReasons)).toEqual([]);
    await Promise.all(workers.map((worker) => worker.stop()));
  });

  it('who overwrites the plan finds it restored', async () => {
    const workers = await twoWorkers();
    await world.store.put(planKey, 'not a plan');
    await world.advance(1_000);
    expect(workers.map(({ owned }) => owned.length)).toEqual([4, 4]);
    await Promise.all(workers.map((worker) => worker.stop()));
  });

  it('who deposes the planner while its plan is in flight does not end its run', async () => {
    const one = await Worker.start(world);
    await world.advance(1_000);
    world.delayRequest(one.client, { method: 'txn', where: isPlan, ms: 200, isSilent: true });
    const two = await Worker.start(world);
    await world.advance(100);
    await two.client.forceRelease('election', 'g/shards', { reason: 'maintenance' });
    await world.advance(2_000);
    expect([one.owned.length, two.owned.length]).toEqual([4, 4]);
    expect(await Promise.all([one.stop(), two.stop()])).toEqual([undefined, undefined]);
  });

  it.each([['group'], ['election'], ['lock'], ['group', 'election', 'lock', 'shards']])(
    'who deletes keys finds the group and its shards restored (%#)',
    async (...folders) => {
      const workers = await twoWorkers();
      await world.store.txn({ then: folders.map((folder) => remove(prefix(`conclave/${folder}/`))) });
      await world.advance(20_000);
      const group = (await world.client()).group('g');
      expect((await group.members()).members).toHaveLength(2);
      const { shards } = await group.shards(8).inspect();
      const keys = workers.flatMap(({ held }) => [...held.values()].map(({ key }) => key));
      expect(shards.map(({ owner }) => owner?.key).sort()).toEqual(keys.sort());
      expect(workers.map(({ owned }) => owned.length)).toEqual([4, 4]);
      await Promise.all(workers.map((worker) => worker.stop()));
    },
  );
});
