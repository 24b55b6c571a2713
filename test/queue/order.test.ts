import { describe, expect, it } from 'vitest';
import type { Conclave } from '../../src/index.js';
import { QueueLayout } from '../../src/queue/model/keys.js';
import { Search } from '../../src/queue/model/search.js';
import { World } from '../../src/testing/index.js';
import { assertsFormat1, byFormat, isFormat2 } from '../support/queue-format.js';
import { completeAll } from './pair.js';

describe('the order of a lane', () => {
  it('matches the order of non-overlapping calls, with many producers, many workers and moving floors', async () => {
    await using world = await World.open({ trace: false });
    const clients = await Promise.all(Array.from({ length: 4 }, () => world.client()));
    const [observer] = clients;
    /** The logical time at which each enqueue started and finished. */
    const put = new Map<number, { started: number; ended: number }>();
    const received: { value: number; started: number; ended: number }[] = [];
    let clock = 0;
    for (const client of clients) world.latency(client, { requestMs: [0, 5], replyMs: [0, 5] });
    const total = 600;
    const produce = async (client: Conclave, from: number): Promise<void> => {
      for (let value = from; value < total; value += clients.length) {
        const times = { started: ++clock, ended: 0 };
        put.set(value, times);
        await client.queue('q').enqueue(value);
        times.ended = ++clock;
      }
    };
    const consume = async (client: Conclave): Promise<void> => {
      const queue = client.queue('q');
      while (received.length < total) {
        const started = ++clock;
        const delivery = await queue.receive({ timeoutMs: 2_000 }).catch(() => undefined);
        if (!delivery) continue;
        // In format 2, concurrent calls may claim their offers in any order.
        const token = Number(delivery.fencingToken);
        const times = byFormat({ started: token, ended: token }, { started, ended: ++clock });
        received.push({ value: delivery.value as number, ...times });
        await delivery.ack();
      }
    };

    await world.run(
      Promise.all([...clients.map((client, i) => produce(client, i)), ...clients.map(consume)]),
      { limitMs: 600_000 },
    );

    // If one job was claimed after another, its enqueue must not have been confirmed before the other's
    // enqueue started.
    const violations = received.filter((later) =>
      received.some(
        (earlier) =>
          earlier.ended < later.started && put.get(later.value)!.ended < put.get(earlier.value)!.started,
      ),
    );
    expect(received).toHaveLength(total);
    expect(violations).toEqual([]);
    const [floor] = (await world.store.get('conclave/queue/q/floor/ready/0')).kvs;
    if (!isFormat2()) expect(floor!.version).toBeGreaterThan(1n);
    expect(await world.run(observer!.queue('q').inspect())).toMatchObject({ ready: 0, running: [] });
  });
});

it('the order holds for a producer whose last known revision is stale, at the cost of one more request', async () => {
  await using world = await World.open({ trace: false });
  const [one, other] = [await world.client(), await world.client()];
  await one.queue('q').enqueue(0);
  await other.queue('q').enqueue(1);
  await other.queue('q').enqueue(2);
  const before = world.calls(one).length;

  await one.queue('q').enqueue(3);

  expect(world.calls(one).length - before).toBe(byFormat(2, 1));
  expect(await completeAll(other.queue('q'), 4)).toEqual([0, 1, 2, 3]);
});

// guarantees.md: queue-fifo
it('jobs keep their order within a group, and overtake delayed jobs and the jobs of a busy group', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q');
  await queue.enqueue('delayed', { delayMs: 1_000 });
  for (const value of ['a1', 'a2', 'a3']) await queue.enqueue(value, { group: 'a' });
  await queue.enqueue('b1', { group: 'b' });
  for (const value of ['x', 'y']) await queue.enqueue(value);

  expect(await world.run(completeAll(queue, 7))).toEqual(['a1', 'b1', 'x', 'y', 'a2', 'a3', 'delayed']);
});

describe('a job that is returned to the queue', () => {
  it('is delivered next, ahead of a backlog and in order with the other returned jobs', async () => {
    await using world = await World.open({ trace: false });
    const [worker, client] = [await world.client(), await world.client()];
    const queue = client.queue('q');
    await queue.enqueueAll([{ value: 'a' }, { value: 'b' }]);
    const theirs = worker.queue('q');
    await Promise.all([theirs.receive(), theirs.receive()]);
    await queue.enqueueAll(Array.from({ length: 30 }, (_, value) => ({ value })));

    await worker.close(); // as in a deploy

    const received = [];
    for (let i = 0; i < 3; i++) {
      const delivery = await queue.receive();
      received.push([delivery.value, delivery.attempt]);
      await delivery.ack();
    }
    expect(received).toEqual([
      ['a', 1],
      ['b', 1],
      [0, 1],
    ]);
  });

  it('is delivered next even if the floor has moved past its position', async () => {
    assertsFormat1('floors');
    await using world = await World.open({ trace: false });
    const client = await world.client();
    const queue = client.queue('q');
    await queue.enqueue('long', { id: 'z' });
    const long = await queue.receive();
    for (let i = 0; i < 100; i++) await world.store.put('other', String(i));
    await (await world.client()).queue('q').enqueue('next', { id: 'a' });
    const search = new Search(client.store, new QueueLayout('conclave', 'q').ready);
    await search.first(8, new AbortController().signal);
    await search.moveFloors();
    const [floor] = (await world.store.get('conclave/queue/q/floor/ready/0')).kvs;
    expect(floor!.version).toBe(2n);
    // The revision above the floor stays free for jobs that are returned.
    const above = BigInt(`0x${Buffer.from(floor!.value).toString()}`) + 1n;
    const lane = new QueueLayout('conclave', 'q').ready.lane(0);
    expect((await world.store.do(lane.read(above, above + 1n, 1))).kvs).toEqual([]);

    await world.run(long.release());

    const other = (await world.client()).queue('q'); // has not cached a lower floor
    const first = await other.receive();
    expect(first.value).toBe('long');
    const second = await other.receive();
    expect(second.value).toBe('next');
    await Promise.all([first.ack(), second.ack()]);
  });
});
