import { expect, it } from 'vitest';
import { type Compare, type Conclave, type Op, prefix, type Queue } from '../../../src/index.js';
import { type RequestTo, World } from '../../../src/testing/index.js';
import { assertsFormat1, isFormat2 } from '../../support/queue-format.js';
import { candidatesIn, isClaim } from '../requests.js';

const receipts = prefix('conclave/did/');

interface Contended {
  readonly client: Conclave;
  readonly queue: Queue;
  /** Returns the claims that the client has sent. */
  readonly claims: () => readonly RequestTo<'txn'>[];
  /** Lets the client receive a job, and returns the number of jobs that are then claimed. */
  readonly receive: () => Promise<number>;
}

/** Returns a client that has lost several claims in a row, and a backlog. */
async function contended(
  world: World,
  { name = 'q', id = 'job', holder = 'worker', losses = 1, hasReceipts = true, hasPermits = false } = {},
): Promise<Contended> {
  const client = await world.client({ holder, ...(hasPermits && { keepAlive: 'thread' }) });
  if (!hasReceipts) world.deny(client, 'conclave/did/');
  const [queue, other] = [
    client.queue(name, hasPermits ? { maxRunning: 1 } : {}),
    (await world.client()).queue(name),
  ];
  await other.enqueueAll(
    Array.from({ length: 25 * losses + 30 }, (_, value) => ({ id: `${id}${value}`, value })),
  );
  const delayClaim = (): void =>
    void world.delayRequest(client, { method: 'txn', where: isClaim, ms: 100, isSilent: true });
  delayClaim();
  const receiving = queue.receive();
  await world.advance(50);
  for (let i = 1; i <= losses; i++) {
    await Promise.all(Array.from({ length: 25 }, async () => (await other.receive()).ack()));
    if (i < losses) delayClaim();
    await world.advance(100);
  }
  await (await world.run(receiving)).ack();
  return {
    client,
    queue,
    claims: () =>
      world
        .calls(client)
        .flatMap((call) => (call.method === 'txn' && isClaim(call.request) ? [call.request] : [])),
    receive: async () => {
      await world.run(queue.receive());
      return (await other.inspect()).running.length;
    },
  };
}

/** Counts the keys and values of all branches. */
function bytesOf(part: Op | Compare): number {
  if ('range' in part) return part.range.key.length + (part.range.end?.length ?? 0);
  if (part.kind === 'put') return part.key.length + part.value.length;
  return [...part.if, ...part.then, ...part.else].reduce((bytes, each) => bytes + bytesOf(each), 0);
}

const long = 'x'.repeat(500);

it.each([
  ['short names', {}, 16_000],
  ['a long queue name', { name: long }, 30_000],
  ['long ids', { id: long }, 25_000],
  ['a long holder', { holder: long }, 23_000],
  ['long names of all kinds', { name: long, id: long, holder: long }, 30_000],
])('the largest contended claim is bounded with %s', async (_, names, maxBytes) => {
  assertsFormat1('spares');
  await using world = await World.open({ trace: false });

  const { claims } = await contended(world, { ...names, losses: 5 });

  const largest = Math.max(...claims().map(bytesOf));
  expect(largest).toBeLessThanOrEqual(maxBytes);
  expect(largest).toBeGreaterThan(maxBytes / 2);
});

it('a duplicate of a contended claim takes no spare after its job was settled', async () => {
  assertsFormat1('spares');
  await using world = await World.open();
  const { claims } = await contended(world);
  const { revision } = world;

  world.engine.execute('txn', claims().at(-1)!);

  expect(world.revision).toBe(revision);
});

it('a contended claim that its duplicate has overtaken delivers the job of the duplicate', async () => {
  assertsFormat1('spares');
  await using world = await World.open();
  const { client, queue, claims, receive } = await contended(world);
  world.delayRequest(client, { method: 'txn', where: isClaim, ms: 100, isSilent: true });
  const receiving = queue.receive();
  await world.advance(50);

  world.engine.execute('txn', claims().at(-1)!);

  await (await world.run(receiving)).ack();
  expect(await receive()).toBe(1);
});

it('a contended claim does not take a job from a paused queue', async () => {
  assertsFormat1('spares');
  await using world = await World.open();
  const { client, queue } = await contended(world);
  world.delayRequest(client, { method: 'txn', where: isClaim, ms: 100, isSilent: true });
  const receiving = queue.receive({ timeoutMs: 500 });
  await world.advance(50);

  await (await world.client()).queue('q').pause();

  await expect(world.run(receiving)).rejects.toMatchObject({ code: 'WAIT_TIMEOUT' });
});

it('the permit of a contended claim outlasts a stall', async () => {
  assertsFormat1('permits');
  await using world = await World.open({ trace: false });
  const { client, receive } = await contended(world, { hasPermits: true });
  await receive();

  world.stall(client);
  await world.advance(20_000);

  expect((await world.store.get(prefix('conclave/queue/q/permits/'))).kvs).toHaveLength(1);
  world.mend();
});

it('contended claims continue after an operator has deleted their receipt', async () => {
  assertsFormat1('spares');
  await using world = await World.open();
  const { receive } = await contended(world);

  await world.store.remove(receipts);

  expect([await receive(), await receive()]).toEqual([1, 2]);
  expect((await world.store.get(receipts)).kvs).toHaveLength(1);
});

it('a worker that may not write receipts still claims with spares, and tries a receipt once per minute', async () => {
  assertsFormat1('spares');
  await using world = await World.open();
  const { client, claims, receive } = await contended(world, { hasReceipts: false });
  const before = claims().length;

  expect(await receive()).toBe(1);
  expect(claims()).toHaveLength(before + 1);
  expect(candidatesIn(claims().at(-1)!)).toBeGreaterThan(1);

  world.allow(client);
  await world.advance(60_000);
  expect(await receive()).toBe(2);
  expect((await world.store.get(receipts)).kvs).toHaveLength(2); // the other is the producer's
});

it('a duplicate of a claim without a receipt takes no spare while its job runs', async () => {
  assertsFormat1('spares');
  await using world = await World.open();
  const { claims, receive } = await contended(world, { hasReceipts: false });
  await receive();
  const { revision } = world;

  world.engine.execute('txn', claims().at(-1)!);

  expect(world.revision).toBe(revision);
});

it('a worker that may not read receipts resolves a claim that got no response', async () => {
  assertsFormat1('spares');
  await using world = await World.open();
  const { client, receive } = await contended(world, { hasReceipts: false });
  await world.advance(60_000);

  world.dropRequest(client, { method: 'txn' });

  expect(await receive()).toBe(1);
});

it('claims become small again when the contention has ended', async () => {
  assertsFormat1('spares');
  await using world = await World.open();
  const { queue, claims } = await contended(world, { losses: 5 });

  for (let i = 0; i < 20; i++) await (await queue.receive()).ack();

  expect(bytesOf(claims().at(-1)!)).toBeLessThanOrEqual(1_500);
});

it('contended claims with permits and ten priorities fit a limit of 32 operations', async () => {
  await using world = await World.open({ trace: false });
  world.engine.maxTxnOps = 32;
  const clients = await Promise.all(Array.from({ length: 5 }, () => world.client()));
  let left = 150;
  for (let i = 0; i < left; i++) await clients[0]!.queue('q').enqueue(i, { priority: i < 10 ? i : 0 });
  const stop = new AbortController();
  const errors: unknown[] = [];
  const options = {
    concurrency: 4,
    signal: stop.signal,
    onError: (error: unknown) => void errors.push(error),
  };
  const handler = (): void => {
    if (--left === 0) stop.abort();
  };

  const workers = clients.map((client, i) => {
    world.latency(client, { requestMs: 1 + i / 2, replyMs: 1 + i / 2 });
    return client.queue('q', { maxRunning: 20 }).work(handler, options);
  });
  await world.run(Promise.all(workers));

  expect(errors).toEqual([]);
});

it('a distant worker gets jobs, in order, although others take over 50 per round trip', async () => {
  await using world = await World.open({ trace: false });
  const [near, distant] = [(await world.client()).queue<number>('q'), await world.client()];
  await near.enqueueAll(Array.from({ length: 1_600 }, (_, value) => ({ value })));
  world.latency(distant, { requestMs: 150, replyMs: 150 });
  const claims: { readonly value: number; readonly fencingToken: bigint }[] = [];
  const stop = new AbortController();
  let started = 0;
  const handler = (job: (typeof claims)[number]): void => {
    claims.push(job);
    started++;
  };
  const working = distant.queue<number>('q').work(handler, { concurrency: 50, signal: stop.signal });

  for (let ms = 0; started === 0 && ms < 7_000; ms += 100) {
    const deliveries = await world.run(Promise.all(Array.from({ length: 20 }, () => near.receive())));
    claims.push(...deliveries);
    await world.run(Promise.all(deliveries.map((delivery) => delivery.ack())));
    await world.advance(100);
  }
  const besideOthers = started;
  await world.advance(2_000); // the worker still expects the first jobs to be gone
  stop.abort();
  await world.run(working);

  expect(besideOthers).toBeGreaterThan(0);
  expect(started).toBeGreaterThan(besideOthers);
  if (isFormat2()) return; // its order holds for offers instead of claims
  const values = claims.toSorted((a, b) => Number(a.fencingToken - b.fencingToken)).map(({ value }) => value);
  expect(values).toEqual(values.toSorted((a, b) => a - b));
});

it('large workers with empty handlers rarely send a claim in vain', async () => {
  assertsFormat1('spares');
  await using world = await World.open({ trace: false });
  const clients = await Promise.all(Array.from({ length: 4 }, () => world.client()));
  let left = 2_000;
  await clients[0]!.queue('q').enqueueAll(Array.from({ length: left }, (_, value) => ({ value })));
  const stop = new AbortController();
  const handler = (): void => {
    if (--left === 0) stop.abort();
  };

  const workers = clients.map((client) => {
    world.latency(client, { requestMs: [0.8, 1.2], replyMs: [0.8, 1.2] });
    return client.queue('q').work(handler, { concurrency: 50, signal: stop.signal });
  });
  await world.run(Promise.all(workers));

  const named = clients
    .flatMap((client) => world.calls(client))
    .map((call) => (call.method === 'txn' ? candidatesIn(call.request) : 0));
  expect(named.reduce((total, count) => total + count) / 2_000).toBeLessThanOrEqual(1.8);
});
