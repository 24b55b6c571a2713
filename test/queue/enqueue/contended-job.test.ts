import { describe, expect, it } from 'vitest';
import { type Conclave, prefix, type Queue } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';

const id = 'doc';
const latest = { id, replace: true };
const debounced = { ...latest, delayMs: 60_000 };
const body = 'conclave/queue/q/job/doc';
const turns = prefix('conclave/queue/q/turn/');

async function clientAt(world: World, roundTripMs: number): Promise<Conclave> {
  const client = await world.client();
  await client.queue(`opens the session at ${roundTripMs}`).enqueue(null);
  const oneWayMs = [roundTripMs / 4, (roundTripMs * 3) / 4] as const;
  world.latency(client, { requestMs: oneWayMs, replyMs: oneWayMs });
  return client;
}

/** Starts a call every 20 ms, and returns how long the slowest took. */
async function keepCalling(
  world: World,
  client: Conclave,
  call: (queue: Queue) => Promise<unknown>,
  forMs = 1_200,
) {
  const calls: Promise<number>[] = [];
  while (calls.length < forMs / 20) {
    const start = world.now();
    calls.push(call(client.queue('q')).then(() => world.now() - start));
    await world.sleep(client, 20);
  }
  return Math.max(...(await Promise.all(calls)));
}

// guarantees.md: latest-replace-wins
describe('a job that many processes edit', () => {
  it.each<[string, (process: number) => object]>([
    ['a delay', () => ({ delayMs: 2_000 })],
    ['maxWaitMs', () => ({ delayMs: 200, maxWaitMs: 400 })],
    ['no delay', () => ({})],
    ['different groups', (process) => ({ delayMs: 20, group: `g${process % 2}` })],
    ['a delay only in the most distant one', (process) => (process === 9 ? { delayMs: 2_000 } : {})],
  ])('starves none of ten that replace it with %s', async (_, optionsOf) => {
    await using world = await World.open({ trace: false });
    const clients = await Promise.all([1, 2, 3, 4, 6, 8, 10, 15, 20, 30].map((ms) => clientAt(world, ms)));
    const started: unknown[] = [];
    void (await clientAt(world, 2)).queue('q').work(({ value }) => void started.push(value));
    const calls: { start: number; end: number }[] = [];

    const replacing = clients.map((client, process) =>
      keepCalling(world, client, async (queue) => {
        const call = { start: world.now(), end: Infinity };
        await queue.enqueue(calls.push(call) - 1, { ...latest, ...optionsOf(process) });
        call.end = world.now();
      }),
    );

    expect(Math.max(...(await world.run(Promise.all(replacing))))).toBeLessThan(1_000);
    await world.advance(3_000);
    expect(calls[started.at(-1) as number]!.end).toBeGreaterThanOrEqual(calls.at(-1)!.start);
    expect((await (await world.client()).store.get(turns)).count).toBe(0);
  });

  it.each<[string, (queue: Queue) => Promise<unknown>]>([
    ['cancel', (queue) => queue.cancel(id)],
    ['change', (queue) => queue.change(id, { delayMs: 0 })],
  ])('does not starve a distant %s', async (_, call) => {
    await using world = await World.open({ trace: false });
    const [near, far] = [await clientAt(world, 2), await clientAt(world, 40)];
    const replacing = keepCalling(world, near, (queue) => queue.enqueue(0, debounced));
    await world.advance(50);
    const start = world.now();

    expect(await world.run(call(far.queue('q')))).toBeTruthy();

    expect(world.now() - start).toBeLessThan(15 * 40);
    expect(await world.run(replacing)).toBeLessThan(6 * 40);
  });

  it('is blocked for only a second by a process that crashes during its turn', async () => {
    await using world = await World.open({ trace: false });
    const [near, far, { store }] = [
      await clientAt(world, 2),
      await clientAt(world, 40),
      await world.client(),
    ];
    const replacing = keepCalling(world, near, (queue) => queue.enqueue(0, debounced), 2_000);
    await world.advance(50);
    void far
      .queue('q')
      .cancel(id)
      .catch(() => {});
    for (let i = 0; i < 100 && (await store.get(turns)).count === 0; i++) await world.advance(10);
    expect((await store.get(turns)).count).toBe(1);

    world.crash(far);

    expect(await world.run(replacing)).toBeLessThan(1_100);
    expect((await store.get(turns)).count).toBe(0);
  });
});

describe('a replace that is overtaken', () => {
  /** Runs `overtake` between the read and the write of a replace, and returns the job. */
  async function race(options: object, overtake: (queue: Queue) => Promise<unknown>) {
    await using world = await World.open();
    const [slow, queue] = [await world.client(), (await world.client()).queue('q')];
    await slow.queue('q').enqueue('first', debounced);
    await slow.queue('q').enqueue('second', debounced);
    world.latency(slow, { requestMs: 100 });
    const replacing = slow.queue('q').enqueue('slow', { ...latest, ...options });
    await world.advance(350);
    await overtake(queue);
    await world.run(replacing);
    return await queue.get(id);
  }

  it('does not overwrite the later value', async () => {
    expect(await race(debounced, (queue) => queue.enqueue('later', debounced))).toMatchObject({
      value: 'later',
    });
  });

  it('still writes after a change', async () => {
    expect(await race(debounced, (queue) => queue.change(id, { priority: 1 }))).toMatchObject({
      value: 'slow',
    });
  });

  it('still writes after an ordinary enqueue', async () => {
    const enqueueAgain = (queue: Queue) => queue.cancel(id).then(() => queue.enqueue('plain', { id }));
    expect(await race(debounced, enqueueAgain)).toMatchObject({ value: 'slow' });
  });

  it('still sets the due time if the later call has none', async () => {
    expect(await race({ delayMs: 0 }, (queue) => queue.enqueue('later', latest))).toMatchObject({
      state: 'ready',
    });
  });
});

it('replaces a job that was copied from a cluster with higher revisions', async () => {
  await using world = await World.open();
  const client = await world.client();
  await client.queue('q').enqueue('copied', debounced);
  const stored = Buffer.from((await client.store.get(body)).kvs[0]!.value).toString();
  await client.store.put(body, stored.replace(/"arrival":"\d+"/, '"arrival":"1000000"'));

  await client.queue('q').enqueue('new', debounced);

  expect(await client.queue('q').get(id)).toMatchObject({ value: 'new' });
});

it('names the key of a job that cannot be replaced, and does not advise clearing the queue', async () => {
  await using world = await World.open();
  const client = await world.client();
  await client.store.put(body, 'not a job');

  const message = await world.run(client.queue('q').enqueue(1, latest).catch(String));

  expect(message).toContain(body);
  expect(message).not.toMatch(/clear|not responding/);
});
