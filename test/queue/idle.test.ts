import { expect, it, vi } from 'vitest';
import { type Conclave, type Queue, toText } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { assertsFormat1 } from '../support/queue-format.js';

/**
 * Counts the requests of `clients`, excluding watches and the keep-alives that they would send without any
 * queue.
 */
function requests(world: World, clients: readonly Conclave[]): number {
  return clients
    .flatMap((client) => world.calls(client))
    .filter(({ method }) => method !== 'watch' && method !== 'keepAlive').length;
}

// limits.md: costs
it('waiting on many queues polls no more often than waiting on one', async () => {
  await using world = await World.open({ trace: false });
  const clients = [await world.client(), await world.client()];
  const stop = new AbortController();
  for (let i = 0; i < 25; i++)
    for (const client of clients)
      client
        .queue(`q/${i}`)
        .receive({ signal: stop.signal })
        .catch(() => {});
  await world.advance(300_000);
  const before = requests(world, clients);

  await world.advance(300_000);

  // This extrapolates to fewer than ten per second for 1,000 queues in 20 processes.
  expect((requests(world, clients) - before) / 300).toBeLessThan(1);
  stop.abort();
  await world.settle();
});

/** Runs a worker on each queue and counts the completed jobs. */
function work(client: Conclave, queues: readonly string[], signal: AbortSignal): { done: number } {
  const count = { done: 0 };
  const handler = (): void => {
    count.done++;
  };
  for (const name of queues)
    client
      .queue(name)
      .work(handler, { signal })
      .catch(() => {});
  return count;
}

// limits.md: costs
it('20 processes that wait on 1,000 idle queues with 10,000 tenants send fewer than ten requests per second', async () => {
  await using world = await World.open({ trace: false });
  // The first client to use a queue runs its maintenance. So `few` and `many` give the cost of a queue, and
  // `other` gives the cost of an additional process.
  const clients = [await world.client(), await world.client(), await world.client()] as const;
  const [few, many, other] = clients;
  const queues = Array.from({ length: 40 }, (_, i) => `q/${i}`);
  const stop = new AbortController();
  const counts = [work(few, queues.slice(0, 5), stop.signal), work(many, queues.slice(5), stop.signal)];
  await world.advance(1_000);
  counts.push(work(other, queues, stop.signal));
  await world.advance(1_000);
  const producer = await world.client();
  const jobs = Array.from({ length: 10 }, (_, tenant) => ({ value: 'x', group: `tenant/${tenant}` }));
  for (const name of queues) await producer.queue(name).enqueueAll(jobs);
  await world.advance(120_000);
  expect(counts.reduce((sum, { done }) => sum + done, 0)).toBe(400);
  const requestsPerSecond = async (): Promise<number> => {
    const before = clients.map((client) => requests(world, [client]));
    await world.advance(600_000);
    const [fewQueuesCost, manyQueuesCost, otherCost] = clients.map(
      (client, i) => requests(world, [client]) - before[i]!,
    );
    const costPerQueue = (manyQueuesCost! - fewQueuesCost!) / 30;
    return (1_000 * costPerQueue + 20 * otherCost!) / 600;
  };

  expect(await requestsPerSecond()).toBeLessThan(10);
  await world.advance(1_200_000);
  expect(await requestsPerSecond()).toBeLessThan(10);

  stop.abort();
  await world.settle();
});

it('a waiting worker stops polling once other workers have claimed the first job', async () => {
  await using world = await World.open({ trace: false });
  const [first, second] = [await world.client(), await world.client()];
  const queues = Array.from({ length: 20 }, (_, i) => `q/${i}`);
  const stop = new AbortController();
  work(first, queues, stop.signal);
  await world.advance(1_000);
  const secondWorkers = work(second, queues, stop.signal);
  await world.advance(1_000);
  for (const name of queues) await first.queue(name).enqueue('x');
  const before = requests(world, [second]);

  await world.advance(120_000);

  expect(secondWorkers.done).toBe(0);
  expect(requests(world, [second]) - before).toBeLessThan(30);
  stop.abort();
  await world.settle();
});

it('a process keeps no watches on queues that it used only once', async () => {
  await using world = await World.open({ trace: false });
  const client = await world.client();
  for (let i = 0; i < 20; i++) {
    const queue = client.queue(`batch/${i}`);
    await queue.enqueue('x');
    await (await queue.receive()).ack();
  }
  await client.queue('scheduled').schedule('s', { everyMs: 3_600_000 }, 'x');
  await world.advance(180_000);

  const watched = world.watches(client).map(({ range }) => Buffer.from(range.key).toString());

  expect(watched.filter((key) => key.includes('/queue/batch'))).toEqual([]);
  expect(watched.filter((key) => key.includes('/queue/scheduled/schedule/'))).toHaveLength(1);
  const again = client.queue('batch/0');
  await again.enqueue('later', { delayMs: 1_000 });
  await (await world.run(again.receive())).ack();
});

it('an idle queue opens no new watches, each of which would require a login', async () => {
  await using world = await World.open({ trace: false });
  const client = await world.client();
  const stop = new AbortController();
  work(client, ['q'], stop.signal);
  await world.advance(60_000);
  const listen = vi.spyOn(client.store, 'listen');

  await world.advance(3_600_000);

  expect(listen).not.toHaveBeenCalled();
  stop.abort();
  await world.settle();
});

it.each<[string, number, (queue: Queue) => Promise<unknown>]>([
  ['active', 10, (queue) => queue.enqueue(1).then(() => queue.receive())],
  [
    'held',
    10,
    async (queue) => {
      await queue.enqueueFlow([
        { id: 'a', value: 1 },
        { id: 'b', value: 2, after: ['a'] },
      ]);
      await (await queue.receive()).ack();
    },
  ],
  ['schedule', 60, (queue) => queue.schedule('s', { everyMs: 60_000 }, 1)],
])(
  'an idle queue finds keys under %s within %d minutes if etcd drops the watch events',
  async (folder, minutes, use) => {
    if (folder === 'active') assertsFormat1('the watch of claims');
    await using world = await World.open({ trace: false });
    const [maintainer, other] = [await world.client(), await world.client()];
    const listen = maintainer.store.listen.bind(maintainer.store);
    vi.spyOn(maintainer.store, 'listen').mockImplementation((target, options, listener) =>
      listen(target, options, {
        ...listener,
        events: (revision, events) => {
          if (!events.some(({ kv }) => toText(kv.key).includes(`/q/${folder}`)))
            listener.events(revision, events);
        },
      }),
    );
    const queue = maintainer.queue('q');
    await (await queue.enqueue(0).then(() => queue.receive())).ack();
    await queue.enqueue('keeps the maintenance running', { delayMs: 86_400_000 });
    await world.advance(120_000);
    await world.run(use(other.queue('q')));
    world.crash(other);
    const stop = new AbortController();
    const count = work(maintainer, ['q'], stop.signal);
    await world.advance(120_000);
    expect(count.done).toBe(0);

    await world.advance((minutes - 2) * 60_000);

    expect(count.done).toBeGreaterThan(0);
    stop.abort();
    await world.settle();
  },
);
