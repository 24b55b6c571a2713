import { describe, expect, it, vi } from 'vitest';
import { type Conclave, type Queue, type QueueEvent, toText } from '../../../src/index.js';
import type { JobStreamOptions } from '../../../src/queue/read/events.js';
import type { JobStreamEvent } from '../../../src/queue/read/watch-job.js';
import { World } from '../../../src/testing/world.js';
import { mentioning } from '../../support/mentioning.js';
import { byFormat } from '../../support/queue-format.js';

type Stream = AsyncGenerator<JobStreamEvent, void, undefined>;

function eventsOf(client: Conclave, options: { id: unknown; signal?: AbortSignal }): Stream {
  return client.queue('q').events(options as JobStreamOptions);
}

/** Collects the events of a stream. `ended` resolves to its error, if any. */
function collect<Event>(stream: AsyncIterable<Event>): { events: Event[]; ended: Promise<unknown> } {
  const events: Event[] = [];
  const read = async (): Promise<void> => {
    for await (const event of stream) events.push(event);
  };
  return { events, ended: read().catch((error: unknown) => error) };
}

function kindsOf(events: readonly (JobStreamEvent | QueueEvent)[]): string {
  return events.map(({ kind }) => kind).join(' ');
}

/** The life of the job `x`. The streams open between `before` and `after`. */
interface Scenario {
  readonly options?: { readonly keepMs: number };
  readonly before: (queue: Queue, world: World) => Promise<unknown>;
  readonly after: (queue: Queue, world: World) => Promise<unknown>;
  readonly state: string;
  readonly kinds: string;
}

const enqueue = (queue: Queue): Promise<unknown> => queue.enqueue('v', { id: 'x' });

async function completeNext(queue: Queue, count = 1): Promise<void> {
  for (let i = 0; i < count; i++) await (await queue.receive()).ack('done');
}

/** The scenarios that others build on. */
const basic = {
  'reports progress': {
    before: enqueue,
    async after(queue) {
      const delivery = await queue.receive();
      for (const percent of [10, 50]) await delivery.progress(percent);
      await delivery.ack('done');
    },
    state: 'ready',
    kinds: 'started progress progress completed',
  },
  'is delayed': {
    before: (queue) => queue.enqueue('v', { id: 'x', delayMs: 20_000 }),
    after: (queue) => completeNext(queue),
    state: 'delayed',
    kinds: 'started completed',
  },
  'waits for its group': {
    before: (queue) => queue.enqueueAll(['first', 'x'].map((id) => ({ id, value: 'v', group: 'g' }))),
    after: (queue) => completeNext(queue, 2),
    state: 'grouped',
    kinds: 'started completed',
  },
  'is returned, retried and dead-lettered': {
    before: enqueue,
    async after(queue) {
      await (await queue.receive()).release();
      await (await queue.receive()).retry({ delayMs: 1_000, error: 'first' });
      await (await queue.receive()).fail('second');
    },
    state: 'ready',
    kinds: 'started returned started retrying started dead',
  },
  'is canceled while waiting': {
    before: enqueue,
    after: (queue) => queue.cancel('x'),
    state: 'ready',
    kinds: 'cancelled',
  },
  'is canceled while running': {
    before: enqueue,
    async after(queue) {
      const delivery = await queue.receive();
      await queue.cancel('x');
      await delivery.retry();
    },
    state: 'ready',
    kinds: 'started cancelled',
  },
} satisfies Record<string, Scenario>;

async function replaceWhileRunning(queue: Queue): ReturnType<Queue['receive']> {
  const delivery = await queue.receive();
  await queue.enqueue('next', { id: 'x', replace: true, group: 'g', priority: 2 });
  return delivery;
}

const scenarios: Record<string, Scenario> = {
  ...basic,
  'completes without retention': { ...basic['reports progress'], options: { keepMs: 0 } },
  'is canceled without retention': { ...basic['is canceled while running'], options: { keepMs: 0 } },
  'is cleared': {
    before: enqueue,
    after: (queue) => queue.clear(),
    state: 'ready',
    kinds: 'cancelled',
  },
  'waits for a dependency': {
    before: (queue) =>
      queue.enqueueFlow([
        { id: 'first', value: 'v' },
        { id: 'x', value: 'v', after: ['first'] },
      ]),
    after: (queue) => completeNext(queue, 2),
    state: 'held',
    kinds: 'started completed',
  },
  'is changed and replaced while waiting': {
    before: (queue) => queue.enqueue('v', { id: 'x', delayMs: 60_000 }),
    async after(queue) {
      await queue.change('x', { priority: 3 });
      await queue.enqueue('next', { id: 'x', replace: true, delayMs: 1_000 });
      await completeNext(queue);
    },
    state: 'delayed',
    kinds: 'started completed',
  },
  'has a next run': {
    before: enqueue,
    async after(queue) {
      await (await replaceWhileRunning(queue)).fail('no');
      await completeNext(queue);
    },
    state: 'ready',
    kinds: 'started dead enqueued started completed',
  },
  'loses its worker': {
    async before(queue, world) {
      const lost = await world.client({ sessionTtlMs: 5_000 });
      await enqueue(queue);
      await lost.queue('q').receive();
      world.crash(lost);
    },
    after: (queue) => completeNext(queue),
    state: 'running',
    kinds: 'crashed started completed',
  },
};

/** Checks a stream that keeps up, and one that is read afterward, against the stream of all jobs. */
async function check(world: World, queue: Queue, { before, after, state, kinds }: Scenario): Promise<void> {
  const viewer = await world.client();
  await world.run(before(queue, world));
  const job = await viewer.queue('q').get('x');
  const all = collect(viewer.queue('q').events());
  const live = collect(eventsOf(viewer, { id: 'x' }));
  const slow = eventsOf(viewer, { id: 'x' });
  await slow.next();
  await world.settle();

  await world.run(after(queue, world));

  const late = collect(slow);
  expect(await world.run(Promise.all([live.ended, late.ended]))).toEqual([undefined, undefined]);
  const [first, ...rest] = live.events;
  expect(job?.state).toBe(state);
  expect(first).toEqual({ kind: 'state', id: 'x', job, revision: expect.any(BigInt) as bigint });
  expect(kindsOf(rest)).toBe(kinds);
  expect(rest).toEqual(
    all.events.filter((each) => 'id' in each && each.id === 'x' && each.kind !== 'cancelling'),
  );
  expect(late.events).toEqual(rest);
  expect(() => JSON.stringify(live.events)).not.toThrow();
  expect(world.watches(viewer)).toHaveLength(1); // the stream of all jobs
}

describe('the events of one job', () => {
  // guarantees.md: event-order
  it.each(Object.entries(scenarios))('match those of the queue if it %s', async (_, scenario) => {
    await using world = await World.open();
    await check(world, (await world.client()).queue('q', scenario.options), scenario);
  });

  it('start with the latest progress, and do not repeat it', async () => {
    await using world = await World.open();
    const client = await world.client();
    const { id } = await client.queue('q').enqueue('v'); // a generated id, so nothing is retained
    const delivery = await client.queue('q').receive();
    await delivery.progress(10);
    const stream = eventsOf(client, { id });
    expect((await stream.next()).value).toMatchObject({ job: { running: { attempt: 1, progress: 10 } } });
    await delivery.progress(20);
    await delivery.ack();
    const { events, ended } = collect(stream);
    await world.run(ended);
    expect(events).toMatchObject([{ kind: 'progress', value: 20 }, { kind: 'completed' }]);
  });

  it.each(['ack', 'fail', undefined] as const)('are only its state after %s', async (settle) => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q');
    await queue.enqueue('v', { id: settle ? 7 : 8, group: 'g' });
    if (settle) await (await queue.receive())[settle]('text');
    const { events, ended } = collect(eventsOf(client, { id: 7 }));
    expect(await world.run(ended)).toBeUndefined();
    expect(events).toEqual([{ kind: 'state', id: '7', job: await queue.get(7), revision: world.revision }]);
  });

  describe('with a pending next run', () => {
    /** Dead-letters the job while its worker, which runs maintenance, is slow to notice. */
    async function open(
      world: World,
    ): Promise<{ queue: Queue } & ReturnType<typeof collect<JobStreamEvent>>> {
      const [worker, viewer] = [await world.client(), await world.client()];
      const queue = worker.queue('q');
      await enqueue(queue);
      const delivery = await replaceWhileRunning(queue);
      world.lagWatches(worker, 1_000);
      await world.advance(1);
      await delivery.fail('no');
      const reader = collect(eventsOf(viewer, { id: 'x' }));
      await world.settle();
      expect(reader.events).toMatchObject([{ job: { state: 'held', value: 'next' } }]);
      return { queue, ...reader };
    }

    it('end with cancelled if it is dropped', async () => {
      await using world = await World.open();
      const { queue, events, ended } = await open(world);
      await queue.cancel('x');
      expect(await world.run(ended)).toBeUndefined();
      expect(kindsOf(events)).toBe('state cancelled');
      world.mend();
    });

    it('repeat the state if the dead job is retried first', async () => {
      await using world = await World.open();
      const { queue, events, ended } = await open(world);
      expect(await queue.deadLetters.retry('x')).toBe(true);
      await world.run(completeNext(queue, 2));
      expect(await world.run(ended)).toBeUndefined();
      expect(kindsOf(events)).toMatch(/^state state\b/);
      world.mend();
    });
  });

  it('wait for etcd, and have no gap after an outage', async () => {
    await using world = await World.open();
    const [queue, viewer] = [(await world.client()).queue('q'), await world.client()];
    await enqueue(queue);
    world.partition(viewer, { refuses: true });
    const { events, ended } = collect(eventsOf(viewer, { id: 'x' }));
    await world.advance(60_000);
    world.heal(viewer);
    await world.advance(10_000);
    world.partition(viewer);
    await basic['reports progress'].after(queue);
    await world.advance(60_000);
    world.heal(viewer);
    expect(await world.run(ended)).toBeUndefined();
    expect(kindsOf(events)).toBe('state started progress progress completed');
  });

  // guarantees.md: event-order
  it('repeat the state only if a compaction removed some of them', async () => {
    await using world = await World.open();
    const [queue, viewer] = [(await world.client()).queue('q'), await world.client()];
    await enqueue(queue);
    const { events, ended } = collect(eventsOf(viewer, { id: 'x' }));
    const delivery = await queue.receive();
    await delivery.progress(10);
    for (const missed of [async () => {}, () => delivery.progress(20), () => delivery.ack('done')]) {
      await world.advance(5_000);
      world.partition(viewer);
      await missed();
      world.compactUnderWatches(viewer);
      world.heal(viewer);
    }
    expect(await world.run(ended)).toBeUndefined();
    expect(events).toMatchObject([
      { kind: 'state', job: { state: 'ready' } },
      { kind: 'started' },
      { kind: 'progress', value: 10 },
      { kind: 'state', job: { running: { progress: 20 } } },
      { kind: 'state', job: { state: 'completed', result: 'done' } },
    ]);
  });

  it('repeat the state if a move is compacted while they are not read', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q', { keepMs: 0 });
    await enqueue(queue);
    const delivery = await queue.receive();
    const stream = eventsOf(client, { id: 'x' });
    await stream.next();
    const progress = stream.next();
    await delivery.progress(10);
    await world.run(progress);
    world.lagWatches(client, 100); // a stream may read ahead
    await delivery.ack();
    await world.settle();
    world.compact();
    const { events, ended } = collect(stream);
    expect(await world.run(ended)).toBeUndefined();
    expect(events).toMatchObject([{ kind: 'state', job: undefined }]);
  });

  it('end if another application deletes the key at which the job waits', async () => {
    await using world = await World.open();
    const [queue, viewer] = [(await world.client()).queue('q'), await world.client()];
    await enqueue(queue);
    const { events, ended } = collect(eventsOf(viewer, { id: 'x' }));
    await world.settle();
    await world.store.remove(world.watches(viewer)[0]!.range);
    expect(await world.run(ended)).toBeUndefined();
    expect(events).toMatchObject([{ job: { state: 'ready' } }, { kind: 'state', job: undefined }]);
  });

  it('cost watches of single keys, nothing for other jobs, and one transfer of the value', async () => {
    await using world = await World.open();
    const [queue, viewer] = [(await world.client()).queue('q'), await world.client()];
    const value = 'v'.repeat(100_000);
    const txn = vi.spyOn(viewer.store, 'txn');
    await queue.enqueue(value, { id: 'x' });
    const { ended } = collect(eventsOf(viewer, { id: 'x' }));
    const delivery = await queue.receive();
    await world.settle();
    const calls = world.calls(viewer).length;

    await queue.enqueueAll(['x-1', 'x.1', 'x/1', 'x1'].map((id) => ({ id, value })));
    await completeNext(queue, 4);
    for (let i = 0; i < 10; i++) await delivery.progress(i);
    await world.settle();

    expect(world.calls(viewer)).toHaveLength(calls);
    const keys = byFormat<unknown[]>(
      [delivery.key],
      ['place', 'job', 'progress'].map((area): unknown => expect.stringContaining(`/${area}/x`)),
    );
    expect(world.watches(viewer).map(({ range }) => [toText(range.key), range.end])).toEqual(
      keys.map((key) => [key, undefined]),
    );
    await delivery.retry({ delayMs: 0 });
    await world.run(completeNext(queue));
    await world.run(ended);
    const bytes = JSON.stringify(txn.mock.settledResults, (_, part: unknown) =>
      part instanceof Uint8Array ? toText(part) : typeof part === 'bigint' ? 0 : part,
    ).length;
    expect(Math.floor(bytes / value.length)).toBe(1);
  });

  it('stop on break, abort and close, and leave no watch', async () => {
    await using world = await World.open();
    const [queue, viewer] = [(await world.client()).queue('q'), await world.client()];
    await enqueue(queue);
    const delivery = await queue.receive();
    const stream = eventsOf(viewer, { id: 'x' });
    await stream.next();
    await Promise.all([stream.next(), delivery.progress(1)]);
    await stream.return();
    expect(world.watches(viewer)).toEqual([]);

    for (const isReachable of [true, false]) {
      if (!isReachable) world.partition(viewer);
      const stop = new AbortController();
      const { ended } = collect(eventsOf(viewer, { id: 'x', signal: stop.signal }));
      await world.advance(100);
      stop.abort('enough');
      expect(await ended).toBe('enough');
      expect(world.watches(viewer)).toEqual([]);
    }
    world.heal(viewer);

    const { ended } = collect(eventsOf(viewer, { id: 'x' }));
    await world.advance(5_000);
    await world.run(viewer.close());
    expect(await ended).toMatchObject({ code: 'CLOSED' });
    await delivery.ack();
  });

  it.each([undefined, null, '', 1.5])('reject the id %j before any I/O', async (id) => {
    await using world = await World.open();
    const client = await world.client();
    expect(() => eventsOf(client, { id })).toThrow(TypeError);
    expect(() => eventsOf(client, { id })).toThrow(mentioning('id'));
  });
});
