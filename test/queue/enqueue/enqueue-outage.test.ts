import { describe, expect, it } from 'vitest';
import { type Conclave, isConclaveError, type Queue, ResourceExhaustedError } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { outcome } from '../../lock/observe.js';
import { isEnqueue } from '../requests.js';

const timeoutMs = 5_000;
/** The time that a request in flight gets to reveal its outcome. */
const graceMs = 5_000;

const times = <T>(length: number, make: (n: number) => T): T[] => Array.from({ length }, (_, n) => make(n));

async function producer(world: World, maxSize = Infinity): Promise<{ client: Conclave; queue: Queue }> {
  const client = await world.client({ sessionTtlMs: 60_000 });
  const queue = client.queue('q', { maxSize });
  await queue.enqueue('first', { id: 'a' });
  return { client, queue };
}

describe('during an outage', () => {
  const replace = (id: string, value: number) => ({ id, value, replace: true });
  const { signal } = new AbortController();

  it.each<[string, (queue: Queue, n: number) => Promise<unknown>, number?]>([
    ['enqueue', (queue, n) => queue.enqueue(n, { id: n })],
    ['enqueue with maxSize', (queue, n) => queue.enqueue(n), 1_000],
    ['replace', (queue, n) => queue.enqueue(n, { id: 'a', replace: true, signal })],
    ['enqueueAll', (queue, n) => queue.enqueueAll([replace('a', n), replace('a', n)])],
    [
      'enqueueFlow',
      (queue, n) =>
        queue.enqueueFlow([
          { id: n, value: n },
          { id: `${n}b`, value: n, after: [n] },
        ]),
    ],
  ])('each %s ends in its own time', async (_, call, maxSize) => {
    await using world = await World.open({ trace: false });
    const { client, queue } = await producer(world, maxSize);
    world.partition(client);
    const durations: Promise<number>[] = [];

    for (let n = 0; n < 200; n++) {
      const calledAt = world.now();
      durations.push(outcome(call(queue, n)).then(() => world.now() - calledAt));
      if (n % 20 === 0) await world.advance(1_100);
    }

    expect(Math.max(...(await world.run(Promise.all(durations))))).toBeLessThanOrEqual(timeoutMs + graceMs);
    world.heal(client);
    await world.advance(10_000);
  });

  it('a call that reports UnavailableError never stores its job', async () => {
    await using world = await World.open({ trace: false });
    const { client, queue } = await producer(world);
    world.partition(client, { refuses: true });
    void outcome(queue.enqueue('early'));
    await world.advance(4_000);
    const calls = times(100, (id) => outcome(queue.enqueue(id, { id })));
    await world.advance(1_500);
    world.heal(client);
    world.partition(client, { blocks: 'replies' });

    const errors = await world.run(Promise.all(calls));
    world.heal(client);
    await world.advance(20_000);

    const unsent = errors.flatMap((error, id) => (isConclaveError(error, 'UNAVAILABLE') ? id : []));
    expect(unsent).toHaveLength(60); // all but the transaction in flight
    expect((await Promise.all(unsent.map((id) => queue.get(id)))).filter(Boolean)).toEqual([]);
  });

  it('a burst succeeds if etcd returns in time, however long it then takes', async () => {
    await using world = await World.open({ trace: false });
    const { client, queue } = await producer(world);
    world.partition(client, { refuses: true });
    const early = outcome(queue.enqueue('early'));
    await world.advance(4_000);
    const burst = Promise.all(times(400, (id) => queue.enqueue(id, { id })));
    await world.advance(1_500);

    world.heal(client);
    world.latency(client, { requestMs: 700 });

    expect(await early).toMatchObject({ code: 'UNAVAILABLE' });
    expect(await world.run(burst)).toHaveLength(400);
    world.latency(client, {});
  });
});

describe('concurrent calls with one id', () => {
  it.each([Infinity, 3])('share a request, with a maxSize of %d', async (maxSize) => {
    await using world = await World.open({ trace: false });
    const { client, queue } = await producer(world, maxSize);
    const before = world.calls(client).length;

    const results = await Promise.all([
      ...times(200, (n) => queue.enqueue(n, { id: 'b' })),
      queue.enqueueAll(times(200, (value) => ({ value, id: 'b' }))),
      queue.enqueue('unrelated'),
    ]);

    const sent = world.calls(client).slice(before);
    expect(sent.filter(({ method, request }) => method === 'txn' && isEnqueue(request))).toHaveLength(1);
    expect(results.flat().map(({ reason }) => reason)).toEqual([
      undefined,
      ...times(399, () => 'waiting'),
      undefined,
    ]);
    expect(await queue.get('b')).toMatchObject({ value: 0 });
  });

  it('create the job of the first call that is not aborted', async () => {
    await using world = await World.open();
    const { queue } = await producer(world);
    const controller = new AbortController();
    const aborted = outcome(queue.enqueue('aborted', { id: 'b', signal: controller.signal }));
    const kept = queue.enqueue('kept', { id: 'b' });

    controller.abort();

    expect([await aborted, await kept]).toEqual([controller.signal.reason, { id: 'b', created: true }]);
    expect(await queue.get('b')).toMatchObject({ value: 'kept' });
  });

  it('reuse the id only if they ask to', async () => {
    await using world = await World.open();
    const { queue } = await producer(world);
    await (await queue.receive()).ack();

    const results = await Promise.all(
      [false, false, true, true].map((reuseId) => queue.enqueue(0, { id: 'a', reuseId })),
    );

    expect(results.map(({ reason }) => reason)).toEqual(['ended', 'ended', undefined, 'waiting']);
  });
});

describe('the error of a call that stored some jobs', () => {
  const storedIn = (error: unknown) => isConclaveError(error) && error.enqueued?.map(Boolean);

  it.each([
    ['small', 120, 0, 100, 80],
    ['large', 4, 600_000, 4, 2],
  ])('reports which, for %s values', async (_name, count, bytes, maxSize, stored) => {
    await using world = await World.open({ trace: false });
    const { queue } = await producer(world, maxSize);

    const error = await outcome(queue.enqueueAll(times(count, () => ({ value: 'x'.repeat(bytes) }))));

    expect(error).toBeInstanceOf(ResourceExhaustedError);
    expect(String(error)).toContain(`${stored} of ${count}`);
    expect(String(error)).not.toMatch(/nothing was/i);
    expect(storedIn(error)).toEqual(times(count, (n) => n < stored));
    expect(await queue.inspect()).toMatchObject({ ready: 1 + stored });
  });

  it('lists the jobs of a flow in the given order', async () => {
    await using world = await World.open({ trace: false });
    const { queue } = await producer(world, 41);

    const error = await outcome(
      queue.enqueueFlow(times(41, (id) => ({ id, value: 0, after: id === 0 ? [1] : [] }))),
    );

    expect(storedIn(error)).toEqual(times(41, (n) => n > 0));
  });

  it('omits only the job whose replacement failed', async () => {
    await using world = await World.open();
    const { queue } = await producer(world);
    await world.store.put('conclave/queue/q/job/a', 'not a job');

    const error = await world.run(
      outcome(queue.enqueueAll([{ id: 'a', value: 0, replace: true }, { value: 1 }])),
    );

    expect(storedIn(error)).toEqual([false, true]);
  });
});

describe('an enqueue', () => {
  it('that is confirmed only by its receipt does not report that nothing was enqueued', async () => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 60_000 });
    await client.queue('q').enqueue('the first of its lane');
    world.dropReply(client, { method: 'txn', where: isEnqueue });
    // Prevent the client from reading back what it enqueued.
    for (let i = 0; i < 60; i++) {
      world.dropRequest(client, {
        method: 'txn',
        where: ({ then }) => then.every((op) => op.kind === 'get' && op.revision > 0n),
      });
    }

    const enqueued = await world.run(outcome(client.queue('q').enqueue('x', { id: 'one' })));

    expect(enqueued).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    expect((await world.store.get('conclave/queue/q/job/one')).kvs).toHaveLength(1);
  });
});
