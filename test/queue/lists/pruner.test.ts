import { expect, it } from 'vitest';
import { World } from '../../../src/testing/index.js';
import { restore } from '../../evidence/simulation/restore.js';
import { isCancelled } from '../requests.js';
import { isPruning } from './fleet.js';

/** Enqueues 400 jobs in lists. The worker is 10 ms away, so one round trip per canceled job would take 4 s. */
async function setUp(world: World, length = 10) {
  const queue = (await world.client()).queue('q');
  const worker = await world.client();
  await worker.mutex('m').run(() => {}); // opens the session
  world.latency(worker, { requestMs: 5, replyMs: 5 });
  const ids: string[] = [];
  for (let i = 0; i < 400 / length; i++) {
    const jobs = await queue.enqueueAll(Array.from({ length }, (_, value) => ({ value })));
    ids.push(...jobs.map(({ id }) => id));
  }
  const started: string[] = [];
  const kept = [0, 205, 206, 208, 399].map((index) => ids[index]!);
  const others = ids.filter((id) => !kept.includes(id));
  const cancel = (some = others) => world.run(Promise.all(some.map((id) => queue.cancel(id))));
  /** @param first delays the end of the first job */
  const work = (first?: Promise<void>) =>
    void worker.queue('q').work(async ({ id }) => {
      started.push(id);
      await first;
    });
  return { worker, queue, ids, kept, others, started, cancel, work };
}

it.each(['concurrently', 'over quota'])('jobs that were canceled %s do not delay the others', async (how) => {
  await using world = await World.open({ trace: false });
  const { kept, started, cancel, work } = await setUp(world);
  world.engine.noSpace = how === 'over quota';
  await cancel();
  world.engine.noSpace = false;

  work();
  await world.advance(500);

  expect(started).toEqual(kept);
});

it.each(['concurrently', 'over quota'])(
  'nor do they if a running worker sees them canceled %s',
  async (how) => {
    await using world = await World.open({ trace: false });
    const { kept, started, cancel, work } = await setUp(world);
    const first = Promise.withResolvers<undefined>();
    work(first.promise);
    await world.advance(2_000);
    world.engine.noSpace = how === 'over quota';
    await cancel();
    await world.advance(how === 'over quota' ? 2_500 : 0);
    world.engine.noSpace = false;

    first.resolve(undefined);
    await world.advance(1_500);

    expect(started).toEqual(kept);
  },
);

it('nor do they if their lists are short', async () => {
  await using world = await World.open({ trace: false });
  const { kept, started, cancel, work } = await setUp(world, 2);
  await cancel();

  work();
  await world.advance(500);

  expect(started).toEqual(kept);
});

it('lists are pruned again after further cancels', async () => {
  await using world = await World.open({ trace: false });
  const { kept, others, started, cancel, work } = await setUp(world);
  const first = Promise.withResolvers<undefined>();
  work(first.promise);
  await world.advance(2_000);
  for (const some of [others.slice(20, 23), others]) {
    await cancel(some);
    await world.advance(3_000);
  }

  first.resolve(undefined);
  await world.advance(500);

  expect(started).toEqual(kept);
});

it('a lost response does not stop the pruning', async () => {
  await using world = await World.open({ trace: false });
  const { worker, kept, started, cancel, work } = await setUp(world);
  await cancel();
  const fault = world.dropReply(worker, { method: 'txn', where: isPruning });

  work();
  await world.advance(1_000);

  expect([fault.hasFired, started]).toEqual([true, kept]);
});

it.each(['concurrently', 'over quota'])(
  'a late pruning drops no job that was canceled %s, and that a restore has revived',
  async (how) => {
    await using world = await World.open({ trace: false });
    const { worker, queue, ids, started, cancel, work } = await setUp(world);
    const first = Promise.withResolvers<undefined>();
    work(first.promise);
    await world.advance(2_000);
    const fault = world.delayRequest(worker, { method: 'txn', where: isPruning, ms: 2_000, isSilent: true });
    const late = await world.client();
    world.delayRequest(late, { method: 'txn', where: isCancelled, ms: 100, isSilent: true });
    const canceling = how === 'concurrently' && late.queue('q').cancel(ids[15]!);
    await world.advance(50);
    await cancel([ids[10]!]); // changes the list that the other cancel has read
    const snapshot = world.engine.image();
    world.engine.noSpace = !canceling;
    await world.run(canceling || queue.cancel(ids[15]!));
    world.engine.noSpace = false;
    await queue.enqueue('later', { delayMs: 3_600_000 });
    await world.advance(500);
    expect(fault.hasFired).toBe(true);

    restore(world, snapshot);
    await world.advance(3_000);
    first.resolve(undefined);
    await world.advance(30_000);

    expect(started).toEqual(ids.toSpliced(10, 1));
  },
);

it('a stream of concurrent cancels neither slows a worker down nor multiplies its requests', async () => {
  await using world = await World.open({ trace: false });
  const { worker, queue, ids, started, cancel, work } = await setUp(world);
  work();
  await world.advance(100);
  const before = { jobs: started.length, requests: world.calls(worker).length };

  for (let i = 0; i < 20; i++) {
    await cancel(ids.splice(-10).slice(0, 3));
    await queue.enqueue('later');
    await world.advance(90);
  }

  expect(started.length - before.jobs).toBeGreaterThan(170);
  expect(world.calls(worker).length - before.requests).toBeLessThan(350);
});
