import { describe, expect, it } from 'vitest';
import type { Conclave, Queue } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { isRelease } from '../requests.js';

it('the ack of a dependency waits for space, so its flow survives a compaction', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q');
  await queue.enqueueFlow([
    { id: 'charge', value: 0 },
    { id: 'unrelated', value: 0 },
    { id: 'ship', value: 0, after: ['charge'] },
  ]);
  await queue.enqueue(1, { id: 'charge', replace: true });
  const [charge, unrelated] = [await queue.receive(), await queue.receive()];
  world.engine.noSpace = true;

  await world.run(unrelated.ack());
  await expect(world.run(charge.ack())).rejects.toMatchObject({ code: 'RESOURCE_EXHAUSTED' });

  await world.advance(5_000);
  world.compact();
  world.engine.noSpace = false;
  expect((await world.run(queue.receive())).id).toBe('ship');
});

// guarantees.md: queue-quota
describe('a dependency from before its flow completes over quota', () => {
  async function completeOverQuota(world: World, { isCompacted = true, keepDeadMs = Infinity } = {}) {
    const queue = (await world.client()).queue('q', { keepDeadMs });
    await queue.enqueue(0, { id: 'charge' });
    await queue.enqueueFlow([
      { id: 'charge', value: 0 },
      { id: 'ship', value: 0, after: ['charge'] },
    ]);
    const charge = await queue.receive();
    await world.advance(1_000);
    world.engine.noSpace = true;
    await world.run(charge.ack());
    await world.advance(5_000);
    if (isCompacted) world.compact();
    world.engine.noSpace = false;
    await world.advance(20_000);
    return queue;
  }

  it('its dependent runs if etcd is not compacted', async () => {
    await using world = await World.open();
    const queue = await completeOverQuota(world, { isCompacted: false });

    expect((await world.run(queue.receive())).id).toBe('ship');
  });

  it('after a compaction, its dependent is dead-lettered and can be retried', async () => {
    await using world = await World.open();
    const queue = await completeOverQuota(world);

    expect(await queue.deadLetters.retry('ship')).toBe(true);
    expect((await world.run(queue.receive())).id).toBe('ship');
  });

  it('with keepDeadMs, a retry is dead-lettered again, and reuseId runs the dependent', async () => {
    await using world = await World.open();
    const queue = await completeOverQuota(world, { keepDeadMs: 3_600_000 });

    expect(await queue.deadLetters.retry('ship')).toBe(true);
    await world.advance(20_000);
    expect(await queue.get('ship')).toMatchObject({ state: 'dead' });

    expect(await queue.enqueue(0, { id: 'ship', reuseId: true })).toMatchObject({ created: true });
    expect((await world.run(queue.receive())).id).toBe('ship');
  });
});

// guarantees.md: job-dependencies
describe('dependents of a job that finished unwatched, and whose outcome has expired', () => {
  const sessionTtlMs = 60_000;

  /** Returns a queue whose maintenance resumes only after the TTL. */
  async function unmaintained(world: World): Promise<[Queue, Conclave]> {
    const leader = await world.client({ sessionTtlMs });
    await world.run(leader.queue('q').schedule('never', { everyMs: 1e12 }, null));
    await world.advance(500);
    world.crash(leader);
    const client = await world.client();
    const queue = client.queue('q', { keepMs: 1_000 });
    await queue.enqueue(0, { id: 'charge' }); // before its flow, so that its worker keeps no copy of the result
    return [queue, client];
  }

  async function statesAfterTakeover(world: World, queue: Queue): Promise<unknown[]> {
    await world.advance(2 * sessionTtlMs);
    return [(await queue.get('first'))?.state, (await queue.get('second'))?.state];
  }

  const enqueueAfterCharge = (queue: Queue, id: string): Promise<unknown> =>
    queue.enqueueFlow([
      { id: 'charge', value: 0 },
      { id, value: 0, after: ['charge'] },
    ]);

  it('each follow the run that they were enqueued with', async () => {
    await using world = await World.open();
    const [queue] = await unmaintained(world);
    await enqueueAfterCharge(queue, 'first');
    await (await queue.receive()).ack();
    await world.advance(10_000);
    await enqueueAfterCharge(queue, 'second');
    await (await queue.receive()).fail('declined');
    await queue.deadLetters.drop('charge');

    expect(await statesAfterTakeover(world, queue)).toEqual(['ready', 'dead']);
  });

  it('start if they are newer than a compaction, unlike older ones', async () => {
    await using world = await World.open();
    const [queue] = await unmaintained(world);
    await enqueueAfterCharge(queue, 'first');
    const charge = await queue.receive();
    world.compact();
    await enqueueAfterCharge(queue, 'second');
    await charge.ack();

    expect(await statesAfterTakeover(world, queue)).toEqual(['dead', 'ready']);
  });

  it('start if they were enqueued after its completion', async () => {
    await using world = await World.open();
    const [queue] = await unmaintained(world);
    await enqueueAfterCharge(queue, 'first');
    await (await queue.receive()).ack();
    await enqueueAfterCharge(queue, 'second');

    expect(await statesAfterTakeover(world, queue)).toEqual(['ready', 'ready']);
  });

  it('share the reads of its history, whichever run or result each was enqueued with', async () => {
    async function requests(each: number): Promise<number> {
      await using world = await World.open();
      const [queue, client] = await unmaintained(world);
      for (const run of [1, 2]) {
        for (let i = 0; i < each; i++) await enqueueAfterCharge(queue, `${i}-before-${run}`);
        await (await queue.receive()).ack();
        for (let i = 0; i < each; i++) await enqueueAfterCharge(queue, `${i}-after-${run}`);
        await world.advance(10_000);
      }
      const before = world.calls(client).length;
      await world.advance(2 * sessionTtlMs);
      expect(await queue.inspect()).toMatchObject({ ready: 4 * each, held: 0 });
      return world.calls(client).length - before;
    }

    expect(await requests(100)).toBeLessThan((await requests(1)) + 100);
  });
});

it.each([
  ['before', ['ship', 'charge']],
  ['after', ['charge', 'ship']],
])('a dependent that is retried %s its dependency keeps the policy `fail`', async (_name, order) => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q');
  await queue.enqueueFlow([
    { id: 'charge', value: 0, dependentsIfFailed: 'fail' },
    { id: 'ship', value: 0, after: ['charge'] },
  ]);
  await (await queue.receive()).fail('declined');
  await world.run(queue.waitFor('ship'));

  for (const id of order) {
    await queue.deadLetters.retry(id);
    await world.advance(1_000);
  }
  expect(await queue.get('ship')).toMatchObject({ state: 'held' });
  await (await queue.receive()).fail('declined again');

  expect(await world.run(queue.waitFor('ship'))).toMatchObject({ state: 'dead' });
});

it('the ack of the next run of a dependency also waits for space', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q');
  await queue.enqueueFlow([
    { id: 'charge', value: 0 },
    { id: 'ship', value: 0, after: ['charge'] },
  ]);
  const first = await queue.receive();
  await queue.enqueue(1, { id: 'charge', replace: true });
  await first.ack();
  const second = await world.run(queue.receive());
  world.engine.noSpace = true;

  await expect(world.run(second.ack())).rejects.toMatchObject({ code: 'RESOURCE_EXHAUSTED' });

  world.compact();
  world.engine.noSpace = false;
  expect((await world.run(queue.receive())).id).toBe('ship');
});

it('a retried dependent waits for the pending next run of its dependency', async () => {
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q');
  await queue.enqueueFlow([
    { id: 'charge', value: 0, dependentsIfFailed: 'fail' },
    { id: 'ship', value: 0, after: ['charge'] },
  ]);
  await (await queue.receive()).fail('declined');
  await world.run(queue.waitFor('ship'));
  await queue.deadLetters.retry('charge');
  const charge = await queue.receive();
  await queue.enqueue(1, { id: 'charge', replace: true });
  world.dropRequest(client, { method: 'txn', where: isRelease, isSilent: true });
  await charge.ack();
  await world.advance(100);
  expect(await queue.get('charge')).toMatchObject({ state: 'held' });

  await queue.deadLetters.retry('ship');

  expect(await queue.get('ship')).toMatchObject({ state: 'held' });
});
