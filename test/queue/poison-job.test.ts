import { expect, it } from 'vitest';
import type { Conclave, Delivery } from '../../src/index.js';
import { World } from '../../src/testing/index.js';

/** Enqueues jobs in the queue `q`, and lets a worker crash once with all of them. */
async function crashWith(world: World, ids: readonly string[]): Promise<void> {
  const doomed = await world.client({ sessionTtlMs: 3_000 });
  const queue = doomed.queue('q');
  await queue.enqueueAll(ids.map((id) => ({ id, value: null })));
  await world.run(Promise.all(ids.map(() => queue.receive())));
  world.crash(doomed);
}

/** Returns a handler that takes `ms`, and the ids that were running whenever it started. */
function recorder(
  world: World,
  client: Conclave,
  ms: number,
): { readonly handler: (delivery: Delivery) => Promise<void>; readonly seen: string[] } {
  const running = new Set<string>();
  const seen: string[] = [];
  const handler = async ({ id }: Delivery): Promise<void> => {
    seen.push([...running.add(id)].join());
    await world.sleep(client, ms);
    running.delete(id);
  };
  return { handler, seen };
}

/** Restarts a worker process whenever the job `poison` crashes it. Returns the number of crashes. */
async function runUntilStable(world: World, queues: readonly string[], maxCrashes: number): Promise<number> {
  let crashes = 0;
  for (let starts = 0; starts === crashes; starts++) {
    const client = await world.client({ sessionTtlMs: 3_000 });
    const handler = async ({ id }: Delivery): Promise<void> => {
      await world.sleep(client, id === 'poison' ? 10_000 : 20_000);
      if (id !== 'poison') return;
      crashes++;
      world.crash(client);
    };
    for (const name of queues)
      client
        .queue(name, { maxCrashes })
        .work(handler, { concurrency: 5 })
        .catch(() => {});
    await world.advance(120_000);
  }
  return crashes;
}

it.each([2, 3, 5])(
  'only the poison job is dead-lettered, after %i crashes #poison-alone',
  async (maxCrashes) => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    const ids = ['a', 'b', 'poison', 'c', 'd'];
    await queue.enqueueAll(ids.map((id) => ({ id, value: null })));

    expect(await runUntilStable(world, ['q'], maxCrashes)).toBe(maxCrashes);

    const states = await Promise.all(ids.map(async (id) => (await queue.get(id))?.state));
    expect(states).toEqual(['completed', 'completed', 'dead', 'completed', 'completed']);
  },
);

it('a poison job does not dead-letter a job of another queue in its process #poison-queues', async () => {
  await using world = await World.open();
  const producer = await world.client();
  await producer.queue('q').enqueue(null, { id: 'poison' });
  await producer.queue('other').enqueue(null, { id: 'healthy' });

  expect(await runUntilStable(world, ['q', 'other'], 3)).toBe(3);

  expect(await producer.queue('other').get('healthy')).toMatchObject({ state: 'completed' });
});

it('jobs keep running concurrently after a crash that leaves them more than one to spare', async () => {
  await using world = await World.open();
  await crashWith(world, ['a', 'b', 'c']);
  const client = await world.client();
  const { handler, seen } = recorder(world, client, 5_000);
  void client.queue('q').work(handler, { concurrency: 3 });

  await world.advance(20_000);

  expect(seen.at(-1)?.split(',')).toHaveLength(3);
});

it('a suspect runs between the jobs of all Queue objects of its process #poison-drain', async () => {
  await using world = await World.open();
  await crashWith(world, ['suspect']);
  const client = await world.client();
  const { handler, seen } = recorder(world, client, 20_000);
  await client.queue('q').enqueue(null, { id: 'before' });
  for (let i = 0; i < 2; i++) void client.queue('q', { maxCrashes: 2 }).work(handler, { concurrency: 2 });
  await world.advance(10_000);
  await client.queue('q').enqueue(null, { id: 'after' });

  await world.advance(60_000);

  expect(seen).toEqual(['before', 'suspect', 'after']);
});

it('another process takes the suspect that a busy process cannot start, and the busy process continues', async () => {
  await using world = await World.open();
  await crashWith(world, ['suspect']);
  const [busy, idle] = [await world.client(), await world.client()];
  const [one, other] = [recorder(world, busy, 50_000), recorder(world, idle, 50_000)];
  await busy.queue('q').enqueue(null, { id: 'before' });
  void busy.queue('q', { maxCrashes: 2 }).work(one.handler, { concurrency: 2 });
  await world.advance(10_000);
  await busy.queue('q').enqueue(null, { id: 'after' });

  void idle.queue('q', { maxCrashes: 2 }).work(other.handler, { concurrency: 2 });
  await world.advance(2_000);

  expect([one.seen, other.seen]).toEqual([['before', 'before,after'], ['suspect']]);
  await world.advance(60_000);
});

it('a process that cannot start a suspect does not keep its permit from other processes #poison-permit', async () => {
  await using world = await World.open();
  await crashWith(world, ['suspect']);
  const [busy, idle] = [await world.client(), await world.client()];
  const [one, other] = [recorder(world, busy, 50_000), recorder(world, idle, 50_000)];
  const options = { maxCrashes: 2, maxRunning: 2 };
  await busy.queue('q').enqueue(null, { id: 'before' });
  void busy.queue('q', options).work(one.handler, { concurrency: 2 });
  await world.advance(10_000);

  void idle.queue('q', options).work(other.handler, { concurrency: 2 });
  await world.advance(2_000);

  expect([one.seen, other.seen]).toEqual([['before'], ['suspect']]);
  await world.advance(60_000);
});

it('a suspect that waits for another job of its queue is delayed by a minute #poison-deadlock', async () => {
  await using world = await World.open();
  await crashWith(world, ['parent']);
  const queue = (await world.client()).queue('q', { maxCrashes: 2 });
  void queue.work(
    async ({ id }) => {
      if (id === 'parent') await queue.waitFor((await queue.enqueue(null, { id: 'child' })).id);
    },
    { concurrency: 2 },
  );

  await world.advance(70_000);

  expect(await queue.get('parent')).toMatchObject({ state: 'completed' });
});

it('receive is not delayed by suspects', async () => {
  await using world = await World.open();
  await crashWith(world, ['a', 'b']);
  const queue = (await world.client()).queue('q', { maxCrashes: 2 });

  const deliveries = await world.run(Promise.all([queue.receive(), queue.receive()]), { limitMs: 10_000 });

  for (const delivery of deliveries) await delivery.ack();
});
