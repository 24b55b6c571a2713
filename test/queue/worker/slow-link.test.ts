import { describe, expect, it } from 'vitest';
import { Conclave, type Delivery, prefix, type Queue } from '../../../src/index.js';
import { TransportError } from '../../../src/store/transport.js';
import { World } from '../../../src/testing/index.js';
import { assertsFormat1, byFormat } from '../../support/queue-format.js';

/** One value takes 0.8 s, and all of them take longer than any timeout. */
const large = 'x'.repeat(200_000);
const bytesPerMs = 250;
const count = 24;
const ids = Array.from({ length: count }, (_, i) => `job-${10 + i}`);

function bytesIn(message: unknown): number {
  if (message instanceof Uint8Array) return message.length;
  if (typeof message !== 'object' || message === null) return 0;
  return Object.values(message).reduce((sum: number, field) => sum + bytesIn(field), 0);
}

/** A client whose large requests and responses share a link evenly, as the streams of HTTP/2 do. */
function slowClient(
  world: World,
  rate = bytesPerMs,
): { queue: Queue; link: { aborted: number } } & AsyncDisposable {
  const peer = world.peer();
  const { transport, runtime } = peer;
  const unary = transport.unary.bind(transport);
  const link = { streams: 0, aborted: 0 };
  const transfer = async <T>(message: T, signal: { readonly aborted: boolean }): Promise<T> => {
    let left = bytesIn(message);
    if (left < large.length) return message;
    link.streams++;
    for (; left > 0 && !signal.aborted; left -= (100 * rate) / link.streams) await world.sleep(peer, 100);
    link.streams--;
    if (!signal.aborted) return message;
    link.aborted++;
    throw new TransportError('cancelled', 'canceled by the caller');
  };
  transport.unary = async (endpoint, method, request, options) =>
    transfer(await unary(endpoint, method, await transfer(request, options.signal), options), options.signal);
  const client = Conclave.over(transport, { runtime });
  return { queue: client.queue('q'), link, [Symbol.asyncDispose]: () => world.run(client.close()) };
}

async function filledQueue(world: World, value: string): Promise<Queue> {
  const queue = (await world.client()).queue('q');
  await queue.enqueueAll(ids.map((id) => ({ id, value })));
  return queue;
}

describe('large values on a slow link', () => {
  it('reach a worker in order, and only its first claim times out', async () => {
    await using world = await World.open({ trace: false });
    const queue = await filledQueue(world, large);
    await using slow = slowClient(world);
    const started: string[] = [];
    void slow.queue.work(({ id, value }) => value === large && started.push(id), {
      concurrency: count,
    });
    await world.advance(7_000);
    expect(started.length).toBeGreaterThan(0);
    await queue.enqueueAll(ids.map((id) => ({ id: `${id}b`, value: large })));
    await world.advance(45_000);
    expect(started).toEqual([...ids, ...ids.map((id) => `${id}b`)]);
    expect(slow.link.aborted).toBe(byFormat(1, 0)); // format 2 knows the sizes in advance
  });

  it('return to the queue unread if the worker stops', async () => {
    await using world = await World.open({ trace: false });
    const queue = await filledQueue(world, large);
    await using slow = slowClient(world);
    const stop = new AbortController();
    void slow.queue.work(() => stop.abort(), { concurrency: count, signal: stop.signal });
    await world.advance(7_000);
    expect(await queue.inspect()).toMatchObject({ ready: count - 1, running: [] });
    await using next = await queue.receive();
    expect(next).toMatchObject({ id: ids[1], attempt: 1, value: large });
  });

  it('are not delivered under a claim that was deleted before they were read', async () => {
    assertsFormat1('a first claim that is too large');
    await using world = await World.open({ trace: false });
    const queue = await filledQueue(world, large);
    await using slow = slowClient(world, 550);
    const attempts: number[] = [];
    void slow.queue.work(({ id, attempt }) => id === ids[6] && attempts.push(attempt), {
      concurrency: count,
    });
    await world.advance(5_500); // the claim has timed out, and the fence has found it
    await world.store.remove(prefix(`conclave/queue/q/active/${ids[6]}/`));
    await world.advance(40_000);
    expect(attempts).toEqual([2]);
    expect(await queue.inspect()).toMatchObject({ ready: 0, running: [] });
  });

  it('can be listed, cleared, and listed as dead letters', async () => {
    await using world = await World.open({ trace: false });
    const queue = await filledQueue(world, large);
    await using slow = slowClient(world);
    const { jobs } = await world.run(slow.queue.jobs({ limit: count }));
    expect(jobs.map(({ id }) => id)).toEqual(ids);
    for (let i = 0; i < 10; i++) await (await queue.receive()).fail('no');
    expect(await world.run(slow.queue.clear())).toBe(count - 10);
    const dead: string[] = [];
    const list = async (): Promise<void> => {
      for await (const { id } of slow.queue.deadLetters.list()) dead.push(id);
    };
    await world.run(list());
    expect(dead).toEqual(ids.slice(0, 10));
    expect(slow.link.aborted).toBe(byFormat(2, 3)); // at most the first read of each call
  });

  it.each([
    ['results', (job: Delivery) => job.ack(large)],
    ['results that share requests', (job: Delivery) => job.ack(large.slice(75_000))],
    ['steps', (job: Delivery) => job.step('s', () => large).then(() => {})],
    ['progress', (job: Delivery) => job.progress(large)],
  ])('are written as %s without a timeout', async (_, handler) => {
    await using world = await World.open({ trace: false });
    const queue = await filledQueue(world, '');
    await using slow = slowClient(world, 550);
    void slow.queue.work(handler, { concurrency: count });
    await world.advance(15_000);
    expect(await queue.inspect()).toMatchObject({ ready: 0, delayed: 0, running: [] });
    expect(slow.link.aborted).toBe(0);
  });
});
