import { describe, expect, it } from 'vitest';
import { type Conclave, type Queue, toText } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { assertsFormat1, byFormat, isFormat2 } from '../../support/queue-format.js';
import { expectNothing, keepMaintenance, withSlots } from '../pair.js';
import { isEnqueue, isFill, isForgetting, isPromotion, isReclaim, isRelease } from '../requests.js';

const fills = { method: 'txn', where: isFill } as const;

/** Enqueues two jobs in each group. */
const pairs = (queue: Queue, groups = 1): Promise<unknown> =>
  queue.enqueueAll(
    Array.from({ length: 2 * groups }, (_, i) => ({ id: i, value: i, group: `${i % groups}` })),
  );

async function startMaintainer(world: World): Promise<Conclave> {
  const maintainer = await world.client();
  await keepMaintenance(maintainer.queue('q'));
  await world.advance(1_000);
  return maintainer;
}

describe('the process that frees a slot fills it', () => {
  it.each(['close', 'shutdown'] as const)('if its handler returns during %s', async (end) => {
    assertsFormat1('slots');
    await using world = await World.open();
    const [queue, worker] = [(await world.client()).queue('q'), await world.client()];
    await pairs(queue);
    world.latency(worker, { requestMs: 5 });
    void worker.queue('q').work(() => world.sleep(worker, 1_000));
    await world.advance(500);

    await world.run(worker[end]());

    expect(await queue.inspect()).toMatchObject({ ready: 1, grouped: 0 });
  });

  it.each<[string, (queue: Queue) => Promise<unknown>]>([
    ['cancel', (queue) => queue.cancel(0)],
    ['change', (queue) => queue.change(0, { delayMs: 60_000 })],
    ['replace', (queue) => queue.enqueue(0, { id: 0, replace: true, delayMs: 60_000 })],
    ['deadLetters.retry', (queue) => queue.deadLetters.retry('dead')],
  ])('if it closes right after %s, even if a request is lost', async (_, write) => {
    assertsFormat1('slots');
    await using world = await World.open();
    const [worker, script, observer] = [await world.client(), await world.client(), await world.client()];
    await worker.queue('q').enqueue(0, { id: 'dead', group: 'other' });
    await (await worker.queue('q').receive()).fail('no');
    await pairs(worker.queue('q'));
    await world.run(worker.close());
    world.latency(script, { requestMs: 5 });
    const lost = world.dropRequest(script, fills);

    await world.run(write(script.queue('q')).then(() => script.close()));

    const { ready, dead } = await observer.queue('q').inspect();
    expect([lost.hasFired, ready + dead]).toEqual([true, 2]);
  });

  it('once etcd has space again, and until then retries only one group', async () => {
    await using world = await World.open({ trace: false });
    const client = await world.client();
    const queue = client.queue('q');
    await pairs(queue, 20);
    await world.settle();
    world.engine.noSpace = true;
    await world.run(Promise.all(Array.from({ length: 20 }, (_, id) => queue.cancel(id))));
    await world.advance(2_000);
    const before = world.calls(client).length;
    await world.advance(10_000);
    expect(world.calls(client).length - before).toBeLessThan(100);

    world.engine.noSpace = false;
    await world.advance(3_000);

    expect(await world.run(queue.inspect())).toMatchObject(withSlots(20, { ready: 0, grouped: 20 }));
    await world.run(Promise.all(Array.from({ length: 20 }, () => queue.receive({ timeoutMs: 100 }))));
  });
});

it('close does not wait for a fill while etcd is over quota', async () => {
  await using world = await World.open();
  const client = await world.client();
  await pairs(client.queue('q'));
  await world.settle();
  world.engine.noSpace = true;
  await world.run(client.queue('q').cancel(0));
  const startedAt = world.now();

  await world.run(client.close());

  expect(world.now() - startedAt).toBeLessThan(2_000);
});

describe.each([
  ['it loses the response', 0],
  ['etcd applies its request after the error', 20],
])('maintenance fills a slot immediately if %s', (_fault, ms) => {
  assertsFormat1('slots');
  const group = 'g';

  it.each<[string, typeof isFill, (queue: Queue) => Promise<unknown>]>([
    ['promoting a delayed job', isPromotion, (queue) => queue.enqueue(0, { group, delayMs: 1_000 })],
    ['firing a schedule', isEnqueue, (queue) => queue.schedule('t', { everyMs: 20_000 }, 0, { group })],
    [
      'releasing a held job',
      isRelease,
      async (queue) => {
        await queue.enqueueFlow([
          { id: 'first', value: 0 },
          { id: 'second', value: 1, group, after: ['first'] },
        ]);
        await (await queue.receive()).ack();
      },
    ],
    ['dead-lettering an orphan', isReclaim, (queue) => pairs(queue).then(() => queue.receive())],
  ])('while %s', async (_, where, prepare) => {
    await using world = await World.open({ trace: false });
    const [maintainer, other] = [await startMaintainer(world), await world.client()];
    world.latency(maintainer, { requestMs: 5 });
    const filter = { method: 'txn', where } as const;
    const lost =
      ms > 0 ? world.delayRequest(maintainer, { ...filter, ms }) : world.dropReply(maintainer, filter);
    await world.run(prepare(other.queue('q', { maxCrashes: 1 })));
    world.crash(other);

    while (!lost.hasFired) await world.advance(50);
    await world.advance(ms + 200);

    expect(await world.run(maintainer.queue('q').inspect())).toMatchObject({ ready: 1, grouped: 0 });
  });
});

describe('maintenance fills a slot within seconds', () => {
  assertsFormat1('slots');

  it.each([1, 30])('if a worker crashes after it has freed %d', async (groups) => {
    await using world = await World.open({ trace: false });
    const queue = (await startMaintainer(world)).queue('q');
    const worker = await world.client();
    await pairs(queue, groups);
    const deliveries = await Promise.all(Array.from({ length: groups }, () => worker.queue('q').receive()));
    await world.advance(10_000);
    world.latency(worker, { requestMs: 5 });

    await world.run(Promise.all(deliveries.map((each) => each.ack())).then(() => world.crash(worker)));
    expect(await queue.inspect()).toMatchObject({ ready: 0 });
    await world.advance(4_000);

    expect(await queue.inspect()).toMatchObject({ ready: groups });
  });

  it('if a producer crashes after its enqueue, up to the limit of the workers', async () => {
    await using world = await World.open();
    const queue = (await startMaintainer(world)).queue('q');
    const [worker, producer] = [await world.client(), await world.client()];
    await queue.enqueue(0, { group: 'g' });
    await worker.queue('q', { groupConcurrency: 2 }).receive();
    await world.advance(10_000);
    world.latency(producer, { requestMs: 5 });

    await world.run(producer.queue('q').enqueue(1, { group: 'g' }));
    world.crash(producer);
    await world.advance(4_000);

    expect(await queue.inspect()).toMatchObject({ ready: 1 });
  });

  it('in a group that appeared while the last one was being removed', async () => {
    await using world = await World.open({ trace: false });
    const [maintainer, script] = [await startMaintainer(world), await world.client()];
    const queue = script.queue('q');
    await queue.cancel((await queue.enqueue(0, { group: 'old' })).id);
    const removal = world.delayReply(maintainer, { method: 'txn', where: isForgetting, ms: 600 });
    while (!removal.hasFired) await world.advance(500);
    await pairs(queue);
    await world.advance(10_000);
    world.latency(script, { requestMs: 5 });

    await world.run(queue.cancel(0));
    world.crash(script);
    await world.advance(4_000);

    expect(await maintainer.queue('q').inspect()).toMatchObject({ ready: 1 });
  });

  it('without watching a queue that is busy or has no groups', async () => {
    await using world = await World.open({ trace: false });
    const maintainer = await startMaintainer(world);
    const isWatchingAfter = async (ms: number): Promise<boolean> => {
      await world.advance(ms);
      return world.watches(maintainer).some(({ range }) => toText(range.key).endsWith('/slot/'));
    };
    expect(await isWatchingAfter(0)).toBe(false);
    await pairs(maintainer.queue('q'), 15);
    expect([await isWatchingAfter(1_000), await isWatchingAfter(10_000)]).toEqual([false, true]);
    await maintainer.queue('q').clear();
    expect(await isWatchingAfter(130_000)).toBe(false);
  });
});

describe('while a delayed job keeps its slot, a producer with the default options', () => {
  const options = { groupConcurrency: 2 };

  /** Returns the producer's queue when the group's first job has crashed twice and is delayed. */
  async function afterTwoCrashes(world: World): Promise<Queue> {
    const producer = (await startMaintainer(world)).queue('q');
    await producer.enqueue('poison', { id: 'poison', group: 'g' });
    for (let crashes = 0; crashes < 2; crashes++) {
      const crashing = await world.client();
      await world.run(crashing.queue('q', options).receive());
      world.crash(crashing);
    }
    while ((await producer.get('poison'))?.state !== 'delayed') await world.advance(50);
    return producer;
  }

  async function countsAfterNextJob(world: World, producer: Queue): Promise<unknown> {
    await producer.enqueue('next', { group: 'g' });
    await world.advance(50);
    return producer.inspect();
  }

  it('fills the other slot after a crash', async () => {
    await using world = await World.open({ trace: false });
    const producer = await afterTwoCrashes(world);

    expect(await countsAfterNextJob(world, producer)).toMatchObject(withSlots(1, { ready: 0, grouped: 1 }));
    const worker = (await world.client()).queue('q', options);
    expect(await world.run(worker.receive({ timeoutMs: 100 }))).toMatchObject({ value: 'next' });
  });

  it.each([1, 119])('fills it as maintenance, behind %i groups whose jobs are ready', async (groups) => {
    assertsFormat1('slots');
    await using world = await World.open({ trace: false });
    const maintainer = await afterTwoCrashes(world);
    const producer = await world.client();
    await pairs(maintainer, groups);
    world.latency(producer, { requestMs: 5 });

    await world.run(producer.queue('q').enqueue('next', { id: 'next', group: 'g' }));
    world.crash(producer);
    await world.advance(3_100);

    expect(await maintainer.get('poison')).toMatchObject({ state: 'delayed' });
    expect(await maintainer.get('next')).toMatchObject({ state: 'ready' });
  });

  it('fills the other slot beside a deferred suspect', async () => {
    await using world = await World.open({ trace: false });
    const producer = await afterTwoCrashes(world);
    const worker = await world.client();
    await producer.enqueue('running');
    const hasRun: unknown[] = [];
    const handler = ({ value }: { value: unknown }): Promise<void> | void =>
      value === 'running' ? world.sleep(worker, 55_000) : void hasRun.push(value);
    void worker.queue('q', options).work(handler, { concurrency: 2 });
    await world.advance(45_000); // the delay after the crash has ended, but not the isolation

    await countsAfterNextJob(world, producer);

    expect(hasRun).toEqual(['next']);
    await world.advance(10_000);
  });

  it("keeps the order of a strict worker's retry, whatever other workers allow", async () => {
    await using world = await World.open({ trace: false });
    const producer = (await world.client()).queue('q');
    await producer.enqueue('first', { group: 'g' });
    const strict = (await world.client()).queue('q', { strictGroupOrder: true });
    await (await strict.receive()).retry({ delayMs: 60_000 });
    await producer.enqueue('running');
    const worker = (await world.client()).queue('q', options);
    const running = await worker.receive();

    expect(await countsAfterNextJob(world, producer)).toMatchObject({ ready: 0, grouped: byFormat(1, 2) });
    if (isFormat2()) await world.run(expectNothing(worker)); // its counts do not show whether a job may start
    await running.ack();
  });
});
