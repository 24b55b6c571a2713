import { expect, it } from 'vitest';
import { prefix } from '../../../src/index.js';
import { Random, World } from '../../../src/testing/index.js';
import { Frontend } from '../../evidence/simulation/frontend.js';
import { isPruning } from './fleet.js';

it('jobs keep their order if the mirror misses two enqueues, and then sees a cancel split the second', async () => {
  const frontend = new Frontend({}, new Random(1), () => 0);
  await using world = await World.open({ frontend: (cluster, peer) => frontend.wrap(cluster, peer) });
  const producer = (await world.client()).queue('q');
  const receiving = (await world.client()).queue('q').receive();
  await world.advance(1_000);

  frontend.eventLosses.add({ do: 'dropEvents', share: 1, drops: 'all' });
  await producer.enqueue('first');
  const [, last] = await producer.enqueueAll([{ value: 'second' }, { value: 'third' }]);
  await world.settle();
  frontend.eventLosses.clear();
  await producer.cancel(last?.id ?? '');

  await using delivery = await world.run(receiving);
  expect(delivery.value).toBe('first');
});

it('`receive` gets the job with the highest priority, although the mirror has missed its enqueue', async () => {
  const frontend = new Frontend({}, new Random(1), () => 0);
  await using world = await World.open({ frontend: (cluster, peer) => frontend.wrap(cluster, peer) });
  const producer = (await world.client()).queue('q');
  const consumer = (await world.client()).queue('q');
  await expect(world.run(consumer.receive({ timeoutMs: 100 }))).rejects.toThrow('timed out');
  await producer.enqueue('low');
  await world.advance(500);

  frontend.eventLosses.add({ do: 'dropEvents', share: 1, drops: 'all' });
  await producer.enqueue('high', { priority: 9 });
  await world.settle();
  frontend.eventLosses.clear();

  await using delivery = await world.run(consumer.receive());
  expect(delivery.value).toBe('high');
});

it.each([
  ['no later enqueue', []],
  ['a later enqueue', ['later']],
])(
  'a job runs if the mirror misses both its enqueue and the deletion of `arrivals`, with %s',
  async (_, later) => {
    const frontend = new Frontend({}, new Random(1), () => 0);
    await using world = await World.open({ frontend: (cluster, peer) => frontend.wrap(cluster, peer) });
    const producer = (await world.client()).queue('q');
    const receiving = (await world.client()).queue('q').receive();
    const deleteArrivals = () => world.store.remove('conclave/queue/q/live/arrivals');
    await world.advance(1_000);
    await deleteArrivals();
    await world.advance(1_000);

    frontend.eventLosses.add({ do: 'dropEvents', share: 1, drops: 'all' });
    await producer.enqueue('missed');
    await deleteArrivals();
    await world.settle();
    frontend.eventLosses.clear();
    for (const value of later) await producer.enqueue(value);
    await world.advance(30_000);

    await using delivery = await Promise.race([receiving, Promise.resolve(undefined)]);
    expect(delivery?.value).toBe('missed');
  },
);

it('a worker that misses the recovery of its run keeps no job from the others', async () => {
  const frontend = new Frontend({}, new Random(1), () => 0);
  await using world = await World.open({ frontend: (cluster, peer) => frontend.wrap(cluster, peer) });
  const dispatcher = (await world.client()).queue('q');
  await expect(world.run(dispatcher.receive({ timeoutMs: 100 }))).rejects.toThrow('timed out');
  const { id } = await dispatcher.enqueue('job');
  await world.run((await world.client()).queue('q').receive());

  frontend.eventLosses.add({ do: 'dropEvents', share: 1, drops: 'deletes' });
  await dispatcher.forceRelease(id);
  await world.settle();
  frontend.eventLosses.clear();
  await world.advance(2_100);

  expect((await world.store.get(prefix('conclave/queue/q/live/assigned/'))).count).toBe(0);
  expect((await world.store.get(prefix('conclave/queue/q/live/ready/'))).count).toBe(1);
});

it('`events` reports no start for a job whose contended cancel it has missed', async () => {
  const frontend = new Frontend({}, new Random(1), () => 0);
  await using world = await World.open({ frontend: (cluster, peer) => frontend.wrap(cluster, peer) });
  const client = await world.client();
  const queue = client.queue('q');
  const started: string[] = [];
  const read = async (): Promise<void> => {
    for await (const event of queue.events()) if (event.kind === 'started') started.push(event.id);
  };
  read().catch(() => {});
  await world.settle();
  const ids = (await queue.enqueueAll([0, 1, 2, 3].map((value) => ({ value })))).map(({ id }) => id);
  await using first = await world.run(queue.receive());

  frontend.eventLosses.add({ do: 'dropEvents', share: 1, drops: 'all' });
  await world.run(Promise.all(ids.slice(1, 3).map((id) => queue.cancel(id))));
  await world.settle();
  frontend.eventLosses.clear();
  world.dropRequest(client, { method: 'txn', where: isPruning, isSilent: true });
  await using last = await world.run(queue.receive());
  await world.settle();

  expect(started).toEqual([first.id, last.id]);
});

it('`receive` gets its job before the next resync, although the mirror has missed its announcement', async () => {
  const frontend = new Frontend({}, new Random(1), () => 0);
  await using world = await World.open({ frontend: (cluster, peer) => frontend.wrap(cluster, peer) });
  const queue = (await world.client()).queue('q');
  await queue.enqueueAll([{ value: 'first' }, { value: 'second' }]);
  await (await world.run(queue.receive())).ack();
  await world.advance(100);

  frontend.eventLosses.add({ do: 'dropEvents', share: 1, drops: 'all' });
  const receiving = queue.receive();
  await world.advance(10);
  frontend.eventLosses.clear();

  await using delivery = await world.run(receiving, { limitMs: 2_000 });
  expect(delivery.value).toBe('second');
});
