import { describe, expect, it } from 'vitest';
import * as v from 'valibot';
import type { DeadLetter, Queue } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { outcome } from '../../lock/observe.js';

const dead = 'conclave/queue/q/dead/';

async function listed(queue: Queue): Promise<DeadLetter[]> {
  const letters: DeadLetter[] = [];
  for await (const letter of queue.deadLetters.list()) letters.push(letter);
  return letters;
}

/** Enqueues a job and dead-letters it. */
async function deadLetter(
  queue: Queue,
  value: unknown,
  options: Parameters<Queue['enqueue']>[1] = {},
): Promise<string> {
  const { id } = await queue.enqueue(value, options);
  await (await queue.receive()).fail(new Error('broken'));
  return id;
}

describe('dead-letter jobs', () => {
  it('record their value, and why and when they failed', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q', { attempts: 2, backoff: { minMs: 0, maxMs: 0 } });
    await queue.enqueue({ x: 1 }, { id: 'one' });
    await (await queue.receive()).retry({ error: new Error('at first') });
    await world.advance(5_000);
    await (await queue.receive()).fail(new Error('broken'));

    const [letter] = await listed(queue);

    const start = 1_700_000_000_000;
    expect(letter).toEqual({
      id: 'one',
      value: { x: 1 },
      reason: 'failed',
      error: 'Error: broken',
      errors: [
        { attempt: 1, failedAt: new Date(start), error: 'Error: at first' },
        {
          attempt: 2,
          failedAt: new Date(start + 5_000),
          error: 'Error: broken',
          stack: expect.stringContaining('dead-letters.test') as string,
        },
      ],
      attempts: 2,
      enqueuedAt: new Date(start),
      diedAt: new Date(start + 5_000),
    });
    expect(await queue.deadLetters.get('one')).toEqual(letter);
    expect(await queue.deadLetters.get('two')).toBeUndefined();
  });

  it('are listed completely, in pages', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    for (let i = 0; i < 40; i++) await deadLetter(queue, i, { id: `a${i}` });

    const ids = (await listed(queue)).map(({ id }) => id);

    expect(ids).toEqual(Array.from({ length: 40 }, (_, i) => `a${i}`).sort());
  });

  it('whose value fails the schema are listed with that value and do not block workers', async () => {
    await using world = await World.open();
    const client = await world.client();
    await client.queue('q').enqueue('text', { id: 'odd', attempts: 1 });
    const queue = client.queue('q', { schema: v.number() });
    await queue.enqueue(7);

    const delivery = await queue.receive();

    expect(delivery.value).toBe(7);
    await delivery.ack();
    const [letter] = await listed(queue);
    expect(letter).toMatchObject({ id: 'odd', value: 'text', reason: 'unreadable', attempts: 1 });
  });

  it.each([
    ['another program', 'hello'],
    ['a newer version', '{"v":2,"body":{}}'],
  ])('that were written by %s are listed verbatim and can be dropped but not retried', async (_, stored) => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    const id = await deadLetter(queue, 'x');
    await world.store.put(`${dead}alien`, stored);

    const letter = (await listed(queue)).find((each) => each.id === 'alien');

    expect(letter).toMatchObject({ value: stored, reason: 'unreadable' });
    await expect(queue.deadLetters.retry('alien')).rejects.toMatchObject({ code: 'CONFLICT' });
    expect(await queue.deadLetters.retryAll()).toBe(1);
    expect((await queue.receive({ timeoutMs: 0 })).id).toBe(id);
    expect(await queue.deadLetters.drop('alien')).toBe(true);
    expect(await listed(queue)).toEqual([]);
  });

  it('reject an invalid id before any I/O', async () => {
    await using world = await World.open();
    const client = await world.client();
    const { deadLetters } = client.queue('q');
    await expect(deadLetters.get('')).rejects.toThrow(TypeError);
    await expect(deadLetters.retry('')).rejects.toThrow(TypeError);
    await expect(deadLetters.drop('x'.repeat(600))).rejects.toThrow(RangeError);
    expect(world.calls(client)).toEqual([]);
  });
});

describe('a retried dead-letter job', () => {
  it('has its attempts reset, goes to the back of its lane and keeps its id', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { attempts: 2, backoff: { minMs: 0, maxMs: 0 } });
    await deadLetter(queue, 'x', { id: 'one' });
    await queue.enqueue('y');

    expect(await queue.deadLetters.retry('one')).toBe(true);

    expect(await queue.deadLetters.retry('one')).toBe(false);
    await (await queue.receive()).ack();
    const delivery = await queue.receive();
    expect(delivery).toMatchObject({ id: 'one', value: 'x', attempt: 1 });
    await delivery.retry();
    expect((await queue.receive()).attempt).toBe(2);
  });

  // guarantees.md: dead-letters-kept
  it('is enqueued once, even if the response is lost', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q');
    await deadLetter(queue, 'x', { id: 'one' });
    world.dropReply(client, {
      method: 'txn',
      where: ({ then }) => then.some(({ kind }) => kind === 'remove'),
    });

    expect(await world.run(queue.deadLetters.retry('one'))).toBe(true);

    await (await queue.receive({ timeoutMs: 0 })).ack();
    expect(await queue.inspect()).toMatchObject({ ready: 0, running: [], dead: 0 });
  });

  it('is not enqueued again by a duplicate request that arrives after it has failed again', async () => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 60_000 });
    const queue = client.queue('q');
    await deadLetter(queue, 'x', { id: 'one' });
    world.repeatRequest(client, {
      method: 'txn',
      where: ({ then }) => then.some(({ kind }) => kind === 'remove'),
      ms: 5_000,
    });
    expect(await world.run(queue.deadLetters.retry('one'))).toBe(true);
    await (await queue.receive()).fail('again');

    await world.advance(10_000);

    expect(await queue.inspect()).toMatchObject({ ready: 0, running: [], dead: 1 });
  });

  // guarantees.md: dead-letters-kept
  it('is retried by exactly one of several concurrent callers', async () => {
    await using world = await World.open();
    const queues = [(await world.client()).queue('q'), (await world.client()).queue('q')] as const;
    await deadLetter(queues[0], 'x', { id: 'one' });

    const results = await world.run(Promise.all(queues.map(({ deadLetters }) => deadLetters.retry('one'))));

    expect(results.sort()).toEqual([false, true]);
    expect(await queues[0].inspect()).toMatchObject({ ready: 1, dead: 0 });
  });

  it('can run even though it had expired', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue('x', { id: 'late', expiresAt: 1_700_000_001_000 });
    await world.advance(2_000);
    await expect(world.run(queue.receive({ timeoutMs: 500 }))).rejects.toThrow();
    expect(await queue.deadLetters.get('late')).toMatchObject({ reason: 'expired', attempts: 0 });

    await queue.deadLetters.retry('late');

    expect((await world.run(queue.receive({ timeoutMs: 500 }))).value).toBe('x');
  });

  it('waits for a slot of its group', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue('x', { id: 'one', group: 'g' });
    await (await world.run(queue.receive())).fail('broken');
    await queue.enqueue('y', { group: 'g' });
    const other = await world.run(queue.receive());

    await queue.deadLetters.retry('one');

    await world.settle();
    expect(await queue.inspect()).toMatchObject({ grouped: 1, ready: 0 });
    await other.ack();
    expect(await world.run(queue.receive())).toMatchObject({ id: 'one' });
  });

  it('is enqueued even if the lane of its priority was never used', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue('x', { id: 'one', priority: 5 });
    await world.store.put('conclave/queue/q/job/one', 'spoilt');
    await expect(world.run(queue.receive({ timeoutMs: 500 }))).rejects.toThrow();
    expect(await queue.deadLetters.get('one')).toMatchObject({ value: 'spoilt', reason: 'unreadable' });

    expect(await world.run(queue.deadLetters.retry('one'))).toBe(true);

    expect((await queue.receive()).value).toBe('spoilt');
  });
});

it('retryAll retries all dead-letter jobs in a few transactions', async () => {
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q');
  for (let i = 0; i < 40; i++) await deadLetter(queue, i);
  const before = world.calls(client).length;

  expect(await queue.deadLetters.retryAll()).toBe(40);

  expect(world.calls(client).length - before).toBeLessThan(15);
  expect(await queue.inspect()).toMatchObject({ ready: 40, dead: 0 });
});

// guarantees.md: dead-letters-kept
it('each dead-letter job is retried or dropped once under concurrent retryAll and drop calls', async () => {
  await using world = await World.open();
  const queues = [(await world.client()).queue('q'), (await world.client()).queue('q')] as const;
  const ids: string[] = [];
  for (let i = 0; i < 20; i++) ids.push(await deadLetter(queues[0], i));
  const [first = ''] = ids;

  const [a, b, isDropped] = await world.run(
    Promise.all([
      queues[0].deadLetters.retryAll(),
      queues[1].deadLetters.retryAll(),
      queues[1].deadLetters.drop(first),
    ]),
  );

  expect(a + b + Number(isDropped)).toBe(20);
  expect(await queues[0].inspect()).toMatchObject({ ready: a + b, dead: 0 });
});

// guarantees.md: dead-letters-kept
// guarantees.md: queue-quota
it('dropping a dead-letter job deletes it permanently and frees its id, even while etcd is over quota', async () => {
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q');
  await deadLetter(queue, 'x', { id: 'one' });
  world.engine.noSpace = true;

  expect(await queue.deadLetters.drop('one')).toBe(true);

  expect(await queue.deadLetters.drop('one')).toBe(false);
  world.engine.noSpace = false;
  expect(await queue.enqueue('x', { id: 'one' })).toMatchObject({ created: true });
});

it('a dead-letter job is dropped once, even if the response is lost', async () => {
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q');
  await deadLetter(queue, 'x', { id: 'one' });
  world.dropReply(client, { method: 'txn', where: ({ then }) => then.some(({ kind }) => kind === 'remove') });

  expect(await world.run(queue.deadLetters.drop('one'))).toBe(true);

  expect(await queue.inspect()).toMatchObject({ dead: 0 });
});

// guarantees.md: queue-quota
it('dropAll drops dead-letter jobs by age in batches, even while etcd is over quota', async () => {
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q');
  for (let i = 0; i < 20; i++) await deadLetter(queue, i, { id: `old/${i}` });
  await world.advance(3_600_000);
  for (let i = 0; i < 3; i++) await deadLetter(queue, i, { id: `new/${i}` });
  world.engine.noSpace = true;
  const before = world.calls(client).length;

  expect(await queue.deadLetters.dropAll({ olderThanMs: 1_800_000 })).toBe(20);

  expect(world.calls(client).length - before).toBeLessThan(10);
  expect(await queue.inspect()).toMatchObject({ dead: 3 });
  expect(await queue.deadLetters.dropAll()).toBe(3);
  expect(await outcome(queue.deadLetters.dropAll({ olderThanMs: -1 }))).toBeInstanceOf(RangeError);
  expect(await queue.deadLetters.dropAll({ olderThanMs: 90 * 86_400_000 })).toBe(0);
  world.engine.noSpace = false;
});

it('a dead-letter job from a newer version is not dropped by age, because its age is unknown', async () => {
  await using world = await World.open();
  const client = await world.client();
  const { deadLetters } = client.queue('q');
  await client.store.put('conclave/queue/q/dead/a', JSON.stringify({ v: 2, at: 1_700_000_000_000 }));

  expect(await deadLetters.dropAll({ olderThanMs: 60_000 })).toBe(0);
  expect(await deadLetters.dropAll()).toBe(1);
});

it('dropAll with olderThanMs keeps a job that fails again during the call', async () => {
  await using world = await World.open();
  const operator = await world.client();
  const queue = (await world.client()).queue('q');
  for (const id of ['again', 'old']) {
    await queue.enqueue(0, { id });
    await (await queue.receive()).fail('first');
  }
  await world.advance(60_000);
  world.latency(operator, { replyMs: 100 });

  const dropping = operator.queue('q').deadLetters.dropAll({ olderThanMs: 30_000 });
  await world.advance(50);
  await queue.deadLetters.retry('again');
  await (await queue.receive()).fail('second');

  expect(await world.run(dropping)).toBe(1);
  expect(await queue.deadLetters.get('again')).toMatchObject({ error: 'second' });
});
