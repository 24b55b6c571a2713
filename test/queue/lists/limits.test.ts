import { describe, expect, it } from 'vitest';
import { prefix, toText } from '../../../src/index.js';
import { RevisionClock } from '../../../src/queue/limits/revision-clock.js';
import { ListKeys } from '../../../src/queue/lists/keys.js';
import { QueueView } from '../../../src/queue/lists/view.js';
import { QueueLayout } from '../../../src/queue/model/keys.js';
import { Random, World } from '../../../src/testing/index.js';
import { Frontend } from '../../evidence/simulation/frontend.js';
import { perHour, perSecond, Tenants, upTo } from '../limits/tenants.js';
import { isClaim, isSettlement } from '../requests.js';
import { Fleet } from './fleet.js';

// guarantees.md: limits-at-claim
describe.each([
  ['queue', {}],
  ['group', { group: 'a' }],
] as const)('a limit of the %s', (_, scope) => {
  it.each([
    ['pause', (t: Tenants) => t.queue.pause(scope)],
    ['lower override', (t: Tenants) => t.queue.setLimits({ ...scope, concurrency: 1 })],
    ['removed override', (t: Tenants) => t.queue.setLimits({ ...scope, concurrency: null })],
  ])('fails the claim of an earlier offer, which is not sent again: %s', async (__, change) => {
    await using t = await Tenants.open();
    await t.queue.setLimits({ ...scope, concurrency: 2 });
    const defaults = 'group' in scope ? {} : { maxRunning: 1, groupConcurrency: 2 };
    const options = { jobMs: 60_000, concurrency: 1 };
    const dispatcher = await t.worker(defaults, options);
    const other = await t.worker(defaults, options);
    t.world.delayRequest(other, { method: 'txn', where: isClaim, ms: 20, isSilent: true });
    await t.enqueue(2, 'a');
    await t.world.advance(10);
    t.world.stall(dispatcher);

    await change(t);
    await t.world.advance(2_000);

    expect(t.values).toEqual([0]);
    expect(
      t.world.calls(other).filter((call) => call.method === 'txn' && isClaim(call.request)),
    ).toHaveLength(1);
    t.world.resume(dispatcher);
  });

  async function withLossyWatches() {
    const frontend = new Frontend({}, new Random(1), () => 0);
    const world = await World.open({ frontend: (cluster, peer) => frontend.wrap(cluster, peer) });
    const queue = (await world.client()).queue('q');
    const worker = await world.client();
    const started: unknown[] = [];
    world.latency(worker, { requestMs: 1, replyMs: 1 });
    void worker.queue('q').work(({ value }) => void started.push(value));
    await world.advance(1_000);
    const unseen = async (drops: 'all' | 'deletes', change: () => Promise<unknown>): Promise<void> => {
      frontend.eventLosses.add({ do: 'dropEvents', share: 1, drops });
      await change();
      await world.advance(10);
      frontend.eventLosses.clear();
    };
    return { world, queue, started, unseen, [Symbol.asyncDispose]: () => world[Symbol.asyncDispose]() };
  }

  it('holds although the mirror has missed it, and delays no other group', async () => {
    await using rig = await withLossyWatches();
    await rig.queue.enqueue('due', { group: 'a', delayMs: 50 });
    await rig.queue.enqueue('other', { group: 'b', delayMs: 50 });
    await rig.world.advance(10);

    await rig.unseen('all', () => rig.queue.pause(scope));
    await rig.world.advance(200);

    expect(rig.started).toEqual('group' in scope ? ['other'] : []);
  });

  it.each(['all', 'deletes'] as const)('ends at the next resync if the watch drops %s', async (drops) => {
    await using rig = await withLossyWatches();
    await rig.queue.pause(scope);
    await rig.queue.enqueue('held back', { group: 'a' });
    await rig.world.advance(10);

    await rig.unseen(drops, () => rig.queue.resume(scope));
    await rig.world.advance(16_000);

    expect(rig.started).toEqual(['held back']);
  });

  // guarantees.md: no-false-empty
  it('hides no job from a poll after the watch has dropped its deletion', async () => {
    await using rig = await withLossyWatches();
    await rig.queue.pause(scope);
    await rig.queue.enqueue('held back', { group: 'a' });
    await rig.world.advance(10);
    await rig.unseen('deletes', () => rig.queue.resume(scope));

    const polled = await rig.world.run(
      rig.queue.receive({ timeoutMs: 0 }).then(
        ({ value }) => [value],
        () => [],
      ),
    );
    await rig.world.advance(10);

    expect([...rig.started, ...polled]).toEqual(['held back']);
  });

  it('ends within a second although both mirrors are stalled', async () => {
    await using fleet = await Fleet.open({ workers: 4, handlerMs: 0 });
    const { world, producer } = fleet;
    await world.run(producer.pause(scope));
    await fleet.enqueue(1, { group: 'a' });
    await world.advance(2_000);
    for (const index of [0, 1]) world.stall(fleet.client(index));

    await world.run(producer.resume(scope));
    await world.advance(1_000);

    expect(fleet.starts).toHaveLength(1);
    for (const index of [0, 1]) world.resume(fleet.client(index));
  });

  it('on the rate lets jobs start within a second although both mirrors are stalled', async () => {
    await using fleet = await Fleet.open({ workers: 4, handlerMs: 0 });
    const { world, producer } = fleet;
    await world.run(producer.setLimits({ ...scope, rate: { max: 1, perMs: 3_000 } }));
    await fleet.enqueue(2, { group: 'a' });
    await world.advance(1_000);
    for (const index of [0, 1]) world.stall(fleet.client(index));

    await world.advance(3_100);

    expect(fleet.starts).toHaveLength(2);
    for (const index of [0, 1]) world.resume(fleet.client(index));
  });

  it('until a fixed time is not ended by a standby whose clock is ahead', async () => {
    await using t = await Tenants.open();
    await t.worker();
    t.world.jumpWall(await t.worker(), 3_600_000);
    await t.world.advance(10_000);
    await t.queue.pause({ ...scope, until: t.world.wallNow() + 60_000 });
    await t.enqueue(1, 'a');
    await t.world.advance(59_000);
    expect(t.values).toEqual([]);
  });

  it('on the rate gets back the starts of an offer that is never claimed', async () => {
    await using t = await Tenants.open();
    await t.queue.setLimits({ ...scope, rate: perHour(4), concurrency: 9 });
    await t.worker();
    t.world.crash(await t.worker());

    await t.enqueue(9, 'a');
    await t.world.advance(1_000);

    expect(t.starts).toHaveLength(4);
  });

  it('on the rate counts the claim of a worker that crashes before the next turn', async () => {
    await using t = await Tenants.open();
    await t.queue.setLimits({ ...scope, rate: perHour(2) });
    await t.enqueue(3, 'a');
    for (const __ of upTo(3)) {
      t.world.crash(await t.worker({ maxCrashes: 9 }, { concurrency: 1, jobMs: 1_000 }));
      await t.world.advance(60_000);
    }
    expect(t.starts).toHaveLength(2);
  });

  it('on the rate is not used up by a backlog of expired jobs', async () => {
    await using t = await Tenants.open();
    await t.queue.setLimits({ ...scope, rate: perHour(3), concurrency: 9 });
    await t.world.run(t.queue.enqueueAll(upTo(200).map(() => ({ value: 'old', group: 'a', expiresAt: 0 }))));
    await t.enqueue(9, 'a');
    for (const __ of upTo(2)) await t.worker();
    await t.world.advance(2_000);
    expect(t.values.toSorted()).toEqual([0, 1, 2]);
  });
});

it('pauses of other groups refuse no claim', async () => {
  await using fleet = await Fleet.open({ workers: 3, handlerMs: 0 });
  const { world } = fleet;
  const operator = (await world.client()).queue('q');
  await operator.pause({ group: 'first' });
  await fleet.enqueue(20, { group: 'a' });

  for (const ms of upTo(400)) {
    await operator.pause({ group: `other-${ms}` });
    await world.advance(1);
  }

  expect(fleet.starts).toHaveLength(20);
});

it('an offer is claimed if a pause has failed its claim and ended before the next plan', async () => {
  await using t = await Tenants.open();
  const dispatcher = await t.worker({}, { concurrency: 1, jobMs: 600_000 });
  const other = await t.worker({}, { concurrency: 2, jobMs: 20 });
  await t.enqueue(1);
  await t.world.advance(50);
  t.world.delayRequest(other, { method: 'txn', where: isClaim, ms: 10, isSilent: true });
  await t.queue.enqueue('first');
  await t.world.advance(5);
  t.world.stall(dispatcher);
  await t.queue.pause();
  await t.world.advance(20);
  await t.queue.resume();
  t.world.resume(dispatcher);

  await t.enqueue(100);
  await t.world.advance(300);

  expect(t.values).toContain('first');
});

it('a worker keeps its jobs ahead if the rate of an idle worker forbids them', async () => {
  await using t = await Tenants.open();
  await t.worker({ groupConcurrency: 9, groupRate: perHour(1) });
  await t.enqueue(1, 'a');
  const fast = await t.world.client();
  void fast
    .queue('q', { groupConcurrency: 9 })
    .work(({ value }) => t.world.sleep(fast, value === 20 ? 5_000 : 1));
  await t.enqueue(23, 'a');
  await t.world.advance(100);
  const { revision } = t.world;

  await t.world.advance(4_000);

  expect(t.world.revision - revision).toBeLessThan(10);
  await t.world.advance(2_000);
});

// guarantees.md: queue-progress
it('a job that is delayed after crashes keeps only one of the slots of an override', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q', { maxCrashes: 9 });
  await queue.enqueueAll(upTo(3).map((value) => ({ value, id: `${value}`, group: 'a' })));
  for (const _ of upTo(2)) {
    await world.run(queue.receive());
    await world.run(queue.forceRelease('0'));
  }
  const started: unknown[] = [];
  for (const _ of upTo(2))
    queue.receive().then(
      ({ value }) => started.push(value),
      () => {},
    );
  await world.advance(50);
  expect(started).toEqual([]);

  await queue.setLimits({ group: 'a', concurrency: 2 });
  await world.advance(50);

  expect(started).toEqual([1]);
});

it('concurrent postponements store their pauses in one request', async () => {
  await using world = await World.open({ trace: false });
  const client = await world.client();
  const queue = client.queue('q', { groupConcurrency: 2 });
  await queue.enqueueAll(upTo(40).map((value) => ({ value, group: `${value % 20}` })));
  const jobs = await world.run(Promise.all(upTo(40).map(() => queue.receive())));
  world.latency(client, { requestMs: 1, replyMs: 1 });

  await world.run(Promise.all(jobs.map((job) => job.postpone({ delayMs: 60_000, pause: 'group' }))));

  expect(
    world.calls(client).filter((call) => call.method === 'txn' && isSettlement(call.request)).length,
  ).toBeLessThanOrEqual(2);
  expect(await world.run(queue.groupLimits())).toHaveLength(20);
});

it.each(['pause', 'rate'])('a plan does not visit the groups that a %s holds back', async (limit) => {
  await using t = await Tenants.open();
  const groups = upTo(300).map(String);
  if (limit === 'pause') await t.world.run(Promise.all(groups.map((group) => t.queue.pause({ group }))));
  await t.world.run(t.queue.enqueueAll([...groups, ...groups].map((group) => ({ value: 0, group }))));
  await t.worker({ groupRate: perHour(1) }, { concurrency: 50 });
  await t.world.advance(1_000);
  const keys = new ListKeys(new QueueLayout('conclave', 'q'));
  const view = new QueueView(keys, new RevisionClock(t.world));

  for (const kv of (await t.world.store.get(keys.mirrored)).kvs) view.set(toText(kv.key), kv, t.world.now());

  expect(view.waitingLists).toBeGreaterThanOrEqual(groups.length);
  expect([...view.candidates()]).toEqual([]);
});

it('a high rate keeps a few small keys', async () => {
  await using t = await Tenants.open();
  const rate = { max: 400, perMs: 60_000 };
  await t.enqueue(500);
  for (const _ of upTo(3)) await t.worker({}, { rate, concurrency: 1, jobMs: 100 });
  await t.world.advance(30_000);

  const { kvs } = await t.world.store.get(prefix('conclave/queue/q/live/starts/'));
  expect(t.starts).toHaveLength(400);
  expect(kvs.length).toBeLessThanOrEqual(4);
  expect(kvs.reduce((sum, { value }) => sum + value.length, 0)).toBeLessThan(2_500);
});

// guarantees.md: limits-clock-skew
it('a rate holds through a jump of the wall clock and a reload of the mirror', async () => {
  await using t = await Tenants.open();
  const worker = await t.worker({}, { rate: { max: 2, perMs: 60_000 } });
  await t.enqueue(9);
  await t.world.advance(1_000);

  t.world.jumpWall(worker, 120_000);
  await t.world.store.remove('conclave/queue/q/live/moves');
  await t.world.advance(58_000);
  expect(t.starts).toHaveLength(2);
  await t.world.advance(2_000);

  expect(t.starts).toHaveLength(4);
});

it('workers that a rate holds back send no requests until it has room', async () => {
  await using t = await Tenants.open();
  for (const _ of upTo(5)) await t.worker({}, { rate: perHour(3) });
  await t.enqueue(20);
  await t.world.advance(5_000);
  const { revision } = t.world;

  await t.world.advance(120_000);

  expect([t.starts.length, t.world.revision]).toEqual([3, revision]);
});

it('two `work` calls of one client each keep to their own rate', async () => {
  await using t = await Tenants.open();
  const counts = [0, 0];
  await t.enqueue(50);
  void t.queue.work(() => void (counts[0]! += 1), { rate: perHour(2) });
  await t.world.advance(100);
  void t.queue.work(() => void (counts[1]! += 1), { rate: perSecond(5) });
  await t.world.advance(3_500);
  expect(counts[0]).toBe(2);
  expect(counts[1]).toBeGreaterThanOrEqual(15);
});
