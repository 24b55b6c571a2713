import { describe, expect, it } from 'vitest';
import type { Delivery, EnqueueOptions, Queue } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { byFormat } from '../../support/queue-format.js';

const id = 'doc';
const latest = { id, replace: true };
const hourMs = 3_600_000;

/** Claims `old`, and makes `new` its pending next run. */
async function replaceRunning(
  world: World,
  queue: Queue,
  before: EnqueueOptions = {},
  after: EnqueueOptions = before,
): Promise<Delivery> {
  await queue.enqueue('old', { ...latest, ...before });
  const delivery = await world.run(queue.receive());
  await queue.enqueue('new', { ...latest, ...after });
  return delivery;
}

const retry = (delivery: Delivery): Promise<void> => delivery.retry({ error: 'invalid', delayMs: hourMs });

// guarantees.md: latest-replace-wins
describe('a pending next run', () => {
  it.each([
    ['a retry', retry],
    ['an immediate retry', (delivery: Delivery) => delivery.retry({ delayMs: 0 })],
    ['a postponement', (delivery: Delivery) => delivery.postpone({ delayMs: hourMs })],
  ])('replaces a job whose attempt ends in %s', async (_name, end) => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    const delivery = await replaceRunning(world, queue, {}, { priority: 4 });
    await delivery.step('render', () => 'pdf of old');

    await end(delivery);

    expect(await queue.get(id)).toMatchObject({ state: 'ready', value: 'new', priority: 4, failures: 0 });
    expect(await queue.inspect()).toMatchObject({ ready: 1, held: 0, delayed: 0 });
    expect(await (await queue.receive()).step('render', () => 'pdf of new')).toBe('pdf of new');
  });

  it('replaces a job whose id was generated', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    const job = await queue.enqueue('old');
    const delivery = await queue.receive();
    await queue.enqueue('new', { id: job.id, replace: true });

    await retry(delivery);

    expect(await queue.get(job.id)).toMatchObject({ state: 'ready', value: 'new' });
  });

  it('keeps its own due time', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');

    await retry(await replaceRunning(world, queue, {}, { delayMs: 5_000 }));

    await world.advance(4_000);
    expect(await queue.get(id)).toMatchObject({ state: 'delayed', value: 'new' });
    expect((await world.run(queue.receive({ timeoutMs: 2_000 }))).value).toBe('new');
  });

  it.each([
    ['queue', false],
    ['group', false],
    ['group', true],
  ] as const)('waits for the pause of the %s (strict order: %s)', async (pause, strictGroupOrder) => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { strictGroupOrder });
    const delivery = await replaceRunning(world, queue, { group: 'g' });

    await delivery.postpone({ delayMs: 30_000, pause });

    await expect(world.run(queue.receive({ timeoutMs: 29_000 }))).rejects.toMatchObject({
      code: 'WAIT_TIMEOUT',
    });
    expect((await world.run(queue.receive({ timeoutMs: 5_000 }))).value).toBe('new');
  });

  it.each([
    [false, 'g', ['other', 'new']],
    [true, 'g', ['new', 'other']],
    [true, undefined, byFormat(['new', 'other'], ['other', 'new'])],
  ])(
    'with strictGroupOrder %s and group %s, runs in the order %j',
    async (strictGroupOrder, group, order) => {
      await using world = await World.open();
      const queue = (await world.client()).queue('q', { strictGroupOrder });
      const delivery = await replaceRunning(world, queue, { group: 'g' }, { group });
      await queue.enqueue('other', { group: 'g' });

      await retry(delivery);

      const started: unknown[] = [];
      void queue.work(({ value }) => void started.push(value));
      await world.advance(500);
      expect(started).toEqual(order);
    },
  );

  it.each([false, true])('needs a slot of its new group (strict order: %s)', async (strictGroupOrder) => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { strictGroupOrder });
    await queue.enqueue('busy', { group: 'b' });
    const busy = await queue.receive();

    await retry(await replaceRunning(world, queue, { group: 'a' }, { group: 'b' }));

    await queue.enqueue('other', { group: 'a' });
    expect((await world.run(queue.receive({ timeoutMs: 500 }))).value).toBe('other');
    expect(await queue.get(id)).toMatchObject({ state: 'grouped', group: 'b' });
    await busy.ack();
    expect((await world.run(queue.receive({ timeoutMs: 500 }))).value).toBe('new');
  });

  it('starts in an idle group without waiting for maintenance', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');

    await retry(await replaceRunning(world, queue, {}, { group: 'b' }));

    expect((await world.run(queue.receive({ timeoutMs: 500 }))).value).toBe('new');
  });

  it('is what dependents, waitFor and events wait for', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueueFlow([
      { id, value: 'old' },
      { id: 'child', value: 'child', after: [id] },
    ]);
    const delivery = await queue.receive();
    const early = queue.waitFor(id);
    const stream = Array.fromAsync(queue.events({ id }), ({ kind }) => kind);
    const all = (async () => {
      const kinds = [];
      for await (const { kind } of queue.events()) if (kinds.push(kind) === 4) break;
      return kinds;
    })();
    await world.settle();
    await queue.enqueue('new', latest);
    const late = queue.waitFor(id);
    await world.settle();

    await retry(delivery);

    await world.advance(10_000);
    expect(await queue.get('child')).toMatchObject({ state: 'held' });
    await (await queue.receive()).ack('result of new');
    expect((await world.run(queue.receive())).id).toBe('child');
    for (const end of [early, late]) expect(await end).toMatchObject({ result: 'result of new' });
    expect(await stream).toEqual(['state', 'returned', 'started', 'completed']);
    expect(await all).toEqual(['watching', 'returned', 'started', 'completed']);
  });

  it('does not replace a canceled job, but runs after it', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue('old', latest);
    const delivery = await queue.receive();
    const end = queue.waitFor(id);
    await queue.cancel(id);
    await queue.enqueue('new', latest);

    await world.run(retry(delivery));

    expect(await world.run(end)).toMatchObject({ state: 'cancelled' });
    expect((await world.run(queue.receive())).value).toBe('new');
  });

  it('is removed by a clear during which it replaces the job', async () => {
    await using world = await World.open();
    const [operator, worker] = [await world.client(), await world.client()];
    const delivery = await replaceRunning(world, worker.queue('q'));
    world.latency(operator, { replyMs: 100 });
    const cleared = operator.queue('q').clear();
    await world.advance(50);

    await retry(delivery);

    expect(await world.run(cleared)).toBe(1);
    expect(await worker.queue('q').get(id)).toBeUndefined();
  });

  it('cannot starve the settlement of a distant worker, however often it is replaced', async () => {
    await using world = await World.open({ trace: false });
    const [producer, worker] = [await world.client(), await world.client()];
    const queue = producer.queue('q');
    await queue.enqueue(0, latest);
    const delivery = await worker.queue('q').receive();
    world.latency(worker, { requestMs: 25, replyMs: 25 });
    let isSettled = false;
    void retry(delivery).then(() => (isSettled = true));

    let value = 0;
    while (value < 200) {
      await world.run(queue.enqueue(++value, latest));
      await world.advance(10);
    }

    expect(isSettled).toBe(true);
    expect((await world.run(worker.queue('q').receive({ timeoutMs: 3_000 }))).value).toBe(value);
  });
});
