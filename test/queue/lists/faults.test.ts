import { expect, it } from 'vitest';
import type { Conclave } from '../../../src/index.js';
import { Random, World } from '../../../src/testing/index.js';
import { Frontend } from '../../evidence/simulation/frontend.js';
import { restore } from '../../evidence/simulation/restore.js';

it('a worker announces its capacity again if a restore has reverted it', async () => {
  await using world = await World.open({ trace: false });
  const stop = new AbortController();
  const { signal } = stop;
  const clients: Conclave[] = [];
  const running = [0, 0, 0];
  const startWorker = async (index: number, concurrency: number): Promise<void> => {
    const client = (clients[index] ??= await world.client());
    const handler = async (): Promise<void> => {
      running[index]!++;
      await world.sleep(client, 600_000, { signal }).catch(() => {});
    };
    void client.queue('q').work(handler, { concurrency, signal });
    await world.advance(1_000);
  };
  for (const index of running.keys()) await startWorker(index, 1);
  const snapshot = world.engine.image();
  await startWorker(2, 3);

  restore(world, snapshot);
  await world.advance(30_000);
  await (await world.client()).queue('q').enqueueAll(Array.from({ length: 6 }, (_, value) => ({ value })));
  await world.advance(100);
  const started = [...running];
  stop.abort();

  expect(started).toEqual([1, 1, 4]);
});

it('a group continues if the mirror misses only the deletion of its run', async () => {
  const frontend = new Frontend({}, new Random(1), () => 0);
  await using world = await World.open({ frontend: (cluster, peer) => frontend.wrap(cluster, peer) });
  const queue = (await world.client()).queue('q');
  await queue.enqueue('first', { group: 'g' });
  const first = await world.run(queue.receive());

  frontend.eventLosses.add({ do: 'dropEvents', share: 1, drops: 'deletes' });
  await world.run(first.ack());
  await world.settle();
  frontend.eventLosses.clear();
  await queue.enqueue('second', { group: 'g' });

  await using second = await world.run(queue.receive({ timeoutMs: 100 }));
  expect(second.value).toBe('second');
});

it('a run that has outlived its job does not return a later job with the same id', async () => {
  await using world = await World.open();
  const crashed = await world.client({ sessionTtlMs: 3_000 });
  const queue = (await world.client()).queue('q');
  await queue.enqueue('first', { id: 'x' });
  const first = await world.run(crashed.queue('q').receive());
  world.engine.noSpace = true;
  await world.run(first.ack());
  world.crash(crashed);
  world.engine.noSpace = false;
  await queue.enqueue('second', { id: 'x' });

  await using second = await world.run(queue.receive());

  expect(second.value).toBe('second');
  await expect(world.run(queue.receive({ timeoutMs: 20_000 }))).rejects.toMatchObject({
    code: 'WAIT_TIMEOUT',
  });
});

it('a job that was acknowledged over quota runs again if a restore revives it', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q');
  await queue.enqueue('job');
  const first = await world.run(queue.receive());
  const snapshot = world.engine.image();
  world.engine.noSpace = true;
  await world.run(first.ack());

  restore(world, snapshot);
  world.engine.noSpace = false;

  await using second = await world.run(queue.receive({ timeoutMs: 30_000 }));
  expect(second.id).toBe(first.id);
});

it('every ack succeeds over quota, even if the runs do not fit in one transaction', async () => {
  await using world = await World.open({ trace: false });
  const queue = (await world.client()).queue('q');
  await queue.enqueueAll(Array.from({ length: 60 }, (_, value) => ({ value })));
  const jobs = [];
  while (jobs.length < 60) jobs.push(await world.run(queue.receive()));
  world.engine.noSpace = true;

  let acknowledged = 0;
  for (const job of jobs) void job.ack().then(() => acknowledged++);
  await world.advance(1_000);
  world.engine.noSpace = false;

  expect(acknowledged).toBe(60);
  expect(await queue.inspect()).toMatchObject({ ready: 0, running: [] });
});

it('recovery dead-letters the jobs of a run whose steps have outgrown a request', async () => {
  await using world = await World.open({ trace: false });
  const crashed = await world.client({ sessionTtlMs: 3_000 });
  const queue = (await world.client()).queue('q');
  const jobs = await queue.enqueueAll([1, 2, 3, 4].map((value) => ({ value })));
  const own = crashed.queue('q', { maxCrashes: 1 });
  for (const job of await world.run(Promise.all(jobs.map(() => own.receive()))))
    await world.run(job.step('large', () => 'x'.repeat(400_000)));
  world.crash(crashed);

  await expect(world.run(queue.receive({ timeoutMs: 20_000 }))).rejects.toMatchObject({
    code: 'WAIT_TIMEOUT',
  });
  expect(await queue.inspect()).toMatchObject({ dead: 4, running: [] });
});

it('a worker that takes over while it claims an offer keeps the limit on the size of a claim', async () => {
  await using world = await World.open({ trace: false });
  const [first, second] = [await world.client(), await world.client()];
  const queue = (await world.client()).queue('q');
  await queue.enqueue('first');
  await world.run((await world.run(first.queue('q').receive())).ack());
  const receiving = Promise.all([1, 2].map(() => second.queue('q').receive()));
  await world.advance(10);
  world.pause(second);
  await queue.enqueue('x'.repeat(400_000));
  await world.advance(10);
  await world.run(first.close());
  await queue.enqueue('y'.repeat(400_000));
  world.resume(second);

  const jobs = await world.run(receiving);
  await world.run(Promise.all(jobs.map((job) => job.ack())));
  expect(new Set(jobs.map(({ fencingToken }) => fencingToken)).size).toBe(2);
});
