import { expect, it } from 'vitest';
import { Conclave, prefix } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { resendWrites } from '../../support/resending-proxy.js';
import { assertsFormat1, isFormat2 } from '../../support/queue-format.js';
import { isClaim } from '../requests.js';

const sessionTtlMs = 3_000;
const takeoverMs = sessionTtlMs + 500;

async function setUp(world: World, maxRunning = 1) {
  const busy = await world.client({ sessionTtlMs, keepAlive: 'thread' });
  const free = await world.client({ sessionTtlMs });
  const producer = await world.client();
  const stopFree = new AbortController();
  const [started, errors]: [unknown[], unknown[]] = [[], []];
  const onError = (error: unknown): void => void errors.push(error);
  const queueOf = (client: Conclave) => client.queue('q', { maxRunning });
  const work = async (client: Conclave): Promise<void> => {
    queueOf(client)
      .work(() => void started.push(client === busy ? 'busy' : 'free'), {
        onError,
        signal: client === free ? stopFree.signal : undefined,
      })
      .catch(onError);
    await world.advance(sessionTtlMs / 2);
  };
  const enqueue = (length: number) =>
    producer.queue('q').enqueueAll(Array.from({ length }, (_, value) => ({ value })));
  const permits = async () => (await free.store.get(prefix('conclave/queue/q/permits/'))).kvs;
  return { busy, free, stopFree, started, errors, queueOf, work, enqueue, permits };
}

// guarantees.md: queue-progress
it.each(['holds', 'waits for'])(
  'a stalled worker gives up the permit that it %s, and returns',
  async (how) => {
    await using world = await World.open({ trace: false });
    const { busy, free, stopFree, started, errors, work, enqueue } = await setUp(world);
    for (const client of how === 'holds' ? [busy, free] : [free, busy]) await work(client);

    world.stall(busy);
    await enqueue(2);
    await world.advance(takeoverMs);
    expect(started).toEqual(['free', 'free']);
    world.resume(busy);
    if (isFormat2()) stopFree.abort(); // an idle dispatcher takes every job itself
    for (let i = 0; i < 3; i++) {
      await world.advance(300);
      await enqueue(1);
    }
    await world.advance(300);

    expect(started).toContain('busy');
    expect(errors).toEqual([]);
  },
);

it.each(['permission', 'password'])('an idle worker that loses its %s gives up its permit', async (what) => {
  await using world = await World.open({ trace: false });
  const { busy, free, started, work, enqueue } = await setUp(world);
  for (const client of [busy, free]) await work(client);

  if (what === 'permission') world.deny(busy, 'conclave/queue/');
  else world.rotatePassword(busy);
  await enqueue(1);
  await world.advance(takeoverMs);

  expect(started).toEqual(['free']);
  world.mend();
});

it.each(['arrives', 'is lost'])(
  'a job keeps its permit in a stall if the response to its claim %s',
  async (how) => {
    await using world = await World.open({ trace: false });
    const { busy, free, started, queueOf, work, enqueue } = await setUp(world);
    const receiving = queueOf(busy).receive();
    await world.advance(100);
    await work(free);
    if (how === 'is lost') world.onProbe('queue.claim', () => void world.dropReply(busy, { method: 'txn' }));
    await enqueue(2);
    await world.run(receiving);

    world.stall(busy);
    await world.advance(2 * takeoverMs);

    expect(started).toEqual([]);
    world.mend();
  },
);

it('a stalled worker gives up the permit of a claim that was force-released before its response was lost', async () => {
  assertsFormat1('permits');
  await using world = await World.open({ trace: false });
  const { busy, free, queueOf, permits } = await setUp(world, 2);
  const queue = queueOf(free);
  queueOf(busy)
    .receive()
    .catch(() => {});
  await world.advance(100);
  world.dropReply(busy, { method: 'txn', where: isClaim, isSilent: true });
  await queue.enqueue(1, { id: 'first' });
  await world.advance(100);
  await queue.forceRelease('first');
  await (await world.run(queue.receive())).ack();
  await world.advance(10_000);
  expect(await permits()).toHaveLength(1);

  world.stall(busy);
  await world.advance(takeoverMs);

  expect(await permits()).toEqual([]);
  world.mend();
});

it('a stalled worker gives up the permit of a claim that was force-released before a proxy resent it', async () => {
  assertsFormat1('permits');
  await using world = await World.open({ trace: false });
  const { busy, free, queueOf, permits } = await setUp(world, 2);
  const queue = queueOf(free);
  queueOf(busy)
    .receive()
    .catch(() => {});
  await world.advance(100);
  resendWrites(world['peers'][0]!.transport, async () => {
    if ((await queue.get('first'))?.state !== 'running') return;
    await queue.forceRelease('first');
    await (await queue.receive()).ack();
  });
  await queue.enqueue(1, { id: 'first' });
  await world.advance(10_000);
  expect(await permits()).toHaveLength(1);

  world.stall(busy);
  await world.advance(takeoverMs);

  expect(await permits()).toEqual([]);
  world.mend();
});

it('the job of an aborted call takes its permit along to the next call', async () => {
  assertsFormat1('permits');
  await using world = await World.open({ trace: false });
  const { busy, enqueue, permits } = await setUp(world);
  const validate = async (value: unknown) => world.sleep(busy, 500).then(() => ({ value }));
  const schema = { '~standard': { version: 1, vendor: 'test', validate } } as const;
  const queue = busy.queue('q', { maxRunning: 2, schema });
  await enqueue(1);
  queue.receive({ timeoutMs: 100 }).catch(() => {});
  const delivery = await world.run(queue.receive());
  await world.advance(10);
  expect(await permits()).toHaveLength(1);

  world.stall(busy);
  await world.advance(takeoverMs);
  expect(await permits()).toHaveLength(1);
  world.resume(busy);
  await world.run(delivery.ack());
  await world.advance(10);

  expect(await permits()).toEqual([]);
});

it('the job of an aborted call counts once while the next call runs it', async () => {
  await using world = await World.open({ trace: false });
  const { busy, free, queueOf, enqueue } = await setUp(world, 2);
  const validate = async (value: unknown) => world.sleep(busy, 500).then(() => ({ value }));
  const schema = { '~standard': { version: 1, vendor: 'test', validate } } as const;
  const queue = busy.queue('q', { maxRunning: 2, schema });
  await enqueue(1);
  queue.receive({ timeoutMs: 100 }).catch(() => {});
  await using _inherited = await world.run(queue.receive());
  await enqueue(2);

  await using _second = await world.run(queueOf(free).receive({ timeoutMs: 1_000 }));

  await expect(world.run(queueOf(free).receive({ timeoutMs: 0 }))).rejects.toThrow(
    '2 jobs are already running',
  );
});

it('the job of an aborted call counts against the limit if the next call has lost its own permit', async () => {
  assertsFormat1('permits');
  await using world = await World.open({ trace: false });
  const { free, enqueue, permits } = await setUp(world);
  const { transport, runtime } = world.peer();
  await using client = Conclave.over(transport, { runtime }); // has no role lease, unlike `world.client`
  const validate = async (value: unknown) => world.sleep(free, 500).then(() => ({ value }));
  const schema = { '~standard': { version: 1, vendor: 'test', validate } } as const;
  const queue = client.queue('q', { maxRunning: 2, schema });
  await enqueue(1);
  queue.receive({ timeoutMs: 100 }).catch(() => {});
  const receiving = queue.receive();
  await world.advance(200);
  const [claimedWith, own] = (await permits()).toSorted((a, b) =>
    Number(a.createRevision - b.createRevision),
  );
  await free.store.remove(own!.key);

  const delivery = await world.run(receiving);
  await world.advance(10);
  expect(await permits()).toEqual([claimedWith]);
  await world.run(delivery.ack());
  await world.advance(10);

  expect(await permits()).toEqual([]);
});

it('workers that have competed for jobs keep no permit on their sessions', async () => {
  assertsFormat1('permits');
  await using world = await World.open({ trace: false, seed: 1 });
  const { queueOf, enqueue, permits } = await setUp(world, 20);
  for (let i = 0; i < 4; i++) {
    const client = await world.client();
    world.latency(client, { requestMs: [1, 3], replyMs: [1, 3] });
    void queueOf(client).work(() => {}, { concurrency: 4 });
  }

  for (let bursts = 0; bursts < 3; bursts++) {
    await enqueue(40);
    await world.advance(1_000);
    expect((await permits()).map(({ version }) => version)).toEqual([1n, 1n, 1n, 1n]);
  }
});
