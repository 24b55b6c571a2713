import { expect, it } from 'vitest';
import { isConclaveError, toText } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { outcome } from '../../lock/observe.js';

const isDone = (result: unknown): boolean =>
  typeof result === 'object' && result !== null && 'created' in result;

it('concurrent producers that set `maxSize` fill the queue exactly to that limit', async () => {
  await using world = await World.open({ trace: false });
  const clients = await Promise.all(Array.from({ length: 8 }, () => world.client()));
  clients.forEach((client, i) => world.latency(client, { requestMs: 1 + (i % 7) }));

  const results = await world.run(
    Promise.all(
      clients.flatMap((client) => {
        const queue = client.queue('q', { maxSize: 60 });
        return Array.from({ length: 10 }, async (_, i) => {
          await world.sleep(client, i * 50);
          return outcome(queue.enqueue(i));
        });
      }),
    ),
  );

  expect(results.filter(isDone)).toHaveLength(60);
  expect(results.filter((result) => !isDone(result))).toSatisfy((errors: unknown[]) =>
    errors.every((error) => isConclaveError(error, 'RESOURCE_EXHAUSTED')),
  );
  expect(await world.run(clients[0]!.queue('q').inspect())).toMatchObject({ ready: 60 });
});

it('the size check costs two requests for any backlog and compares no job keys, which etcd would have to load', async () => {
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q', { maxSize: 10_000 });
  await queue.enqueueAll(Array.from({ length: 400 }, (_, value) => ({ value })));
  const before = world.calls(client).length;

  await queue.enqueue('x');

  const sent = world.calls(client).slice(before);
  expect(sent).toHaveLength(2);
  const compared = sent.flatMap(({ method, request }) => (method === 'txn' ? request.if : []));
  expect(compared.map(({ range }) => toText(range.key)).filter((key) => key.endsWith('/job/'))).toEqual([]);
});

it('an enqueue fails with UNAVAILABLE if other producers always win the race', async () => {
  await using world = await World.open();
  const client = await world.client();
  const queue = client.queue('q', { maxSize: 1 });
  await (await client.mutex('m').acquire()).release();
  // Before each attempt, simulate another process that enqueues and completes a job.
  world.onProbe('once.send', () => void world.store.put('conclave/queue/q/puts', ''));

  const rejected = await world.run(outcome(queue.enqueue('x')));

  expect(rejected).toMatchObject({ code: 'UNAVAILABLE' });
  expect(await queue.inspect()).toMatchObject({ ready: 0 });
});

it('a queue that is over its limit accepts calls that add no job', async () => {
  await using world = await World.open();
  const client = await world.client();
  await client.queue('q').enqueueAll(['a', 'b'].map((id) => ({ id, value: 0 })));
  const queue = client.queue('q', { maxSize: 1 });

  expect(await world.run(queue.enqueue(1, { id: 'a', replace: true }))).toMatchObject({ reason: 'waiting' });
  expect(await world.run(queue.enqueue(1, { id: 'b' }))).toMatchObject({ reason: 'waiting' });
  await expect(queue.enqueue(1)).rejects.toMatchObject({ code: 'RESOURCE_EXHAUSTED' });
});

it('concurrent calls keep the limits of their own Queue objects', async () => {
  await using world = await World.open();
  const client = await world.client();
  const [limited, unlimited] = [client.queue('q', { maxSize: 1 }), client.queue('q')];
  const latest = { id: 'a', replace: true };

  const calls = [
    unlimited.enqueue(0),
    limited.enqueue(1),
    limited.enqueue(2, latest),
    unlimited.enqueue(3, latest),
  ];

  expect((await world.run(Promise.all(calls.map(outcome)))).map(isDone)).toEqual([true, false, false, true]);
});

it('retried dead letters can exceed the limit', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q', { maxSize: 1 });
  for (const id of ['a', 'b']) {
    await queue.enqueue(null, { id });
    await (await world.run(queue.receive())).fail('broken');
  }
  await queue.enqueue(null);

  await queue.deadLetters.retry('a');
  await queue.deadLetters.retryAll();

  expect(await queue.inspect()).toMatchObject({ ready: 3 });
});
