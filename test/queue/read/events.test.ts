import { describe, expect, it, vi } from 'vitest';
import type { Conclave, QueueEvent } from '../../../src/index.js';
import { World } from '../../../src/testing/world.js';
import { assertsFormat1 } from '../../support/queue-format.js';

/** Collects the events of the queue `q` as they arrive. */
class Reader implements AsyncDisposable {
  readonly events: QueueEvent[] = [];
  readonly ended: Promise<unknown>;
  readonly #end = new AbortController();

  constructor(client: Conclave) {
    this.ended = this.#read(client).catch((error: unknown) => error);
  }

  async #read(client: Conclave): Promise<void> {
    for await (const event of client.queue('q').events({ signal: this.#end.signal })) this.events.push(event);
  }

  /** The events as strings, such as `started one`. */
  get summary(): readonly string[] {
    return this.events.map((event) => ('id' in event ? `${event.kind} ${event.id}` : event.kind));
  }

  last(kind: QueueEvent['kind']): QueueEvent | undefined {
    return this.events.findLast((event) => event.kind === kind);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#end.abort('enough');
    await this.ended;
  }
}

/** A world with a client that reads the events of a queue. */
class Harness implements AsyncDisposable {
  readonly world: World;
  readonly client: Conclave;
  readonly events: Reader;

  static async open(): Promise<Harness> {
    const world = await World.open();
    const events = new Reader(await world.client());
    await world.settle();
    return new Harness(world, await world.client(), events);
  }

  private constructor(world: World, client: Conclave, events: Reader) {
    this.world = world;
    this.client = client;
    this.events = events;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.events[Symbol.asyncDispose]();
    await this.world[Symbol.asyncDispose]();
  }
}

describe('queue events', () => {
  it('report an enqueued job once, even if it is changed', async () => {
    await using harness = await Harness.open();
    const queue = harness.client.queue('q');
    await queue.enqueue('old', { id: 'a', delayMs: 60_000 });
    await queue.change('a', { value: 'new' });
    await queue.change('a', { delayMs: 0 });
    await harness.world.settle();
    expect(harness.events.summary).toEqual(['watching', 'enqueued a']);
  });

  it('report a cancellation that shares its revision with a step', async () => {
    assertsFormat1('a cancel that shares a transaction with a step');
    await using harness = await Harness.open();
    const { world, client, events } = harness;
    const queue = client.queue('q');
    await queue.enqueue('x', { id: 'a' });
    const delivery = await queue.receive();
    await world.settle();
    world.latency(client, { replyMs: 10 });

    // The cancellation reads first. Both writes then wait for the pause, and are sent together.
    const cancelled = queue.cancel('a');
    await world.advance(5);
    const paused = client.queue('other').pause();
    await world.advance(1);
    await world.run(Promise.allSettled([cancelled, paused, delivery.step('one', () => 1)]));

    const { kvs } = await world.store.get('conclave/queue/q/job/a');
    expect(events.last('cancelling')?.revision).toBe(kvs[0]?.modRevision);
    await world.run(delivery.release());
  });

  it('report a job from enqueue to completion', async () => {
    await using harness = await Harness.open();
    const { world, client, events } = harness;
    const queue = client.queue('q');
    await queue.enqueue('x', { id: 'one', priority: 3 });
    const delivery = await queue.receive();
    await delivery.progress({ done: 1 });
    await delivery.ack('ready');
    await world.settle();
    expect(events.summary).toEqual([
      'watching',
      'enqueued one',
      'started one',
      'progress one',
      'completed one',
    ]);
    expect(events.last('enqueued')).toMatchObject({ priority: 3 });
    expect(events.last('started')).toMatchObject({
      attempt: 1,
      holder: { ns: 'conclave' },
      fencingToken: delivery.fencingToken,
      revision: delivery.fencingToken,
    });
    expect(events.last('progress')).toMatchObject({ value: { done: 1 } });
    expect(events.last('completed')).toMatchObject({ result: 'ready' });
  });

  it('report why a job is waiting again and that it was dead-lettered', async () => {
    await using harness = await Harness.open();
    const { world, client, events } = harness;
    const queue = client.queue('q', { attempts: 2 });
    await queue.enqueue('x', { id: 'one' });
    await (await queue.receive())[Symbol.asyncDispose]();
    const delivery = await queue.receive();
    await delivery.retry({ delayMs: 500, error: 'not yet' });
    const next = queue.receive();
    await world.advance(1_000);
    await (await next).retry({ error: 'no' });
    await world.settle();
    expect(events.summary.slice(1)).toEqual([
      'enqueued one',
      'started one',
      'returned one',
      'started one',
      'retrying one',
      'started one',
      'dead one',
    ]);
    expect(events.last('retrying')).toMatchObject({
      attempt: 1,
      error: 'not yet',
      until: expect.any(Date) as Date,
    });
    expect(events.last('started')).toMatchObject({ attempt: 2 });
    expect(events.last('dead')).toMatchObject({ reason: 'failed', error: 'no' });
  });

  it('report a lost worker', async () => {
    await using harness = await Harness.open();
    const { world, client, events } = harness;
    const lost = await world.client({ sessionTtlMs: 5_000 });
    await client.queue('q').enqueue('x', { id: 'one' });
    await lost.queue('q').receive();
    const next = client.queue('q').receive();
    world.crash(lost);
    await world.advance(10_000);
    await (await next).ack();
    await world.settle();
    expect(events.summary.slice(1)).toEqual([
      'enqueued one',
      'started one',
      'crashed one',
      'started one',
      'completed one',
    ]);
    expect(events.last('crashed')).toMatchObject({ attempt: 1 });
    expect(events.last('started')).toMatchObject({ attempt: 2 });
  });

  it('report canceled jobs, whether or not their outcome is retained', async () => {
    await using harness = await Harness.open();
    const { world, client, events } = harness;
    for (const keepMs of [60_000, 0]) {
      const queue = client.queue('q', { keepMs });
      const [waits, runs] = [`waits ${keepMs}`, `runs ${keepMs}`];
      await queue.enqueue('x', { id: waits });
      await queue.cancel(waits);
      await queue.enqueue('x', { id: runs });
      const delivery = await queue.receive();
      await queue.cancel(runs);
      await world.settle();
      await world.run(delivery.retry());
      await world.settle();
      const mine = events.summary.filter((each) => each.endsWith(` ${keepMs}`));
      expect(mine).toEqual([
        `enqueued ${waits}`,
        `cancelled ${waits}`,
        `enqueued ${runs}`,
        `started ${runs}`,
        `cancelling ${runs}`,
        `cancelled ${runs}`,
      ]);
    }
  });

  it('report a delayed job and a grouped job once each, and report a pause', async () => {
    await using harness = await Harness.open();
    const { world, client, events } = harness;
    const queue = client.queue('q');
    await queue.enqueue('x', { id: 'first' });
    const { enqueuedAt } = await queue.receive();
    await queue.pause();
    await queue.enqueueAll([
      { value: 1, id: 'a', group: 'g' },
      { value: 2, id: 'b', group: 'g', runAt: enqueuedAt.getTime() + 500 },
    ]);
    await queue.resume();
    const [first, second] = [queue.receive(), queue.receive()];
    await (await world.run(first)).ack();
    await world.advance(1_000);
    await (await world.run(second)).ack();
    await world.settle();
    expect(events.summary.slice(3)).toEqual([
      'paused',
      'enqueued a',
      'enqueued b',
      'resumed',
      'started a',
      'completed a',
      'started b',
      'completed b',
    ]);
    expect(events.last('enqueued')).toMatchObject({
      group: 'g',
      until: new Date(enqueuedAt.getTime() + 500),
    });
  });

  // guarantees.md: event-order
  it('report each change once, even if a response is lost and the request is retried', async () => {
    await using harness = await Harness.open();
    const { world, client, events } = harness;
    const queue = client.queue('q');
    await queue.enqueue('x', { id: 'one' });
    const delivery = await queue.receive();
    world.dropReply(client, { method: 'txn' });
    const done = delivery.ack();
    await world.run(done);
    world.dropReply(client, { method: 'txn' });
    await world.run(queue.enqueue('x', { id: 'two' }));
    expect(events.summary.slice(1)).toEqual(['enqueued one', 'started one', 'completed one', 'enqueued two']);
  });

  it('report dead-letter jobs that are retried or dropped', async () => {
    await using harness = await Harness.open();
    const { world, client, events } = harness;
    const queue = client.queue('q');
    for (const id of ['a', 'b']) {
      await queue.enqueue('x', { id });
      await (await queue.receive()).fail('no');
    }
    await queue.deadLetters.retry('a');
    await queue.deadLetters.drop('b');
    await world.settle();
    expect(events.summary.slice(-2)).toEqual(['retried a', 'dropped b']);
  });

  // guarantees.md: event-order
  it('resume without gaps after a broken stream', async () => {
    await using harness = await Harness.open();
    const { world, client, events } = harness;
    const queue = client.queue('q');
    for (const id of ['a', 'b', 'c']) {
      world.breakStreams(client, 'watch');
      await queue.enqueue('x', { id });
    }
    await world.advance(1_000);
    expect(events.summary).toEqual(['watching', 'enqueued a', 'enqueued b', 'enqueued c']);
  });

  // guarantees.md: event-order
  it('report missed events after a compaction, and continue', async () => {
    await using world = await World.open();
    const [client, observer] = [await world.client(), await world.client()];
    await using events = new Reader(observer);
    const queue = client.queue('q');
    await world.settle();
    await queue.enqueue('x', { id: 'before' });
    await world.settle();
    world.partition(observer);
    await queue.enqueue('x', { id: 'lost' });
    const revision = world.compactUnderWatches(observer);
    await queue.enqueue('x', { id: 'after' });
    world.heal(observer);
    await world.advance(5_000);
    expect(events.summary).toEqual(['watching', 'enqueued before', 'missed', 'enqueued after']);
    expect(events.last('missed')).toEqual({ kind: 'missed', revision });
  });

  // guarantees.md: event-order
  // guarantees.md: etcd-lost-event
  it('continue without reporting a gap if etcd drops an event', async () => {
    await using world = await World.open();
    const [client, observer] = [await world.client(), await world.client()];
    const watch = observer.store.watch.bind(observer.store);
    let isDropping = false;
    vi.spyOn(observer.store, 'watch').mockImplementation(async function* (target, options) {
      for await (const notice of watch(target, options)) if (!isDropping) yield notice;
    });
    await using events = new Reader(observer);
    await world.settle();
    for (const id of ['before', 'dropped', 'after']) {
      isDropping = id === 'dropped';
      await client.queue('q').enqueue('x', { id });
      await world.advance(60_000);
    }
    expect(events.summary).toEqual(['watching', 'enqueued before', 'enqueued after']);
  });

  it('do not report a compaction that removed no events of the queue', async () => {
    await using world = await World.open();
    const [client, observer] = [await world.client(), await world.client()];
    await using events = new Reader(observer);
    await world.settle();
    await client.queue('q').enqueue('x', { id: 'one' });
    for (let i = 0; i < 3; i++) {
      for (let j = 0; j < 10; j++) await world.store.put('other', String(j));
      await world.advance(300_000);
      world.compact();
      world.breakStreams(observer, 'watch');
      await world.advance(5_000);
    }
    expect(events.summary).toEqual(['watching', 'enqueued one']);
  });

  it('open no watch until they are read, and end when the signal aborts or the client closes', async () => {
    await using world = await World.open();
    const client = await world.client();
    const events = client.queue('q').events();
    await world.settle();
    expect(world.watches(client)).toEqual([]);
    expect((await world.run(events.next())).value).toMatchObject({ kind: 'watching' });
    expect(world.watches(client)).toHaveLength(1);
    await events.return();
    expect(world.watches(client)).toEqual([]);
    const stopped = new Reader(client);
    await world.settle();
    await stopped[Symbol.asyncDispose]();
    expect(await stopped.ended).toBe('enough');
    const cut = new Reader(client);
    await world.settle();
    await client.close();
    expect(await cut.ended).toMatchObject({ code: 'CLOSED' });
  });
});
