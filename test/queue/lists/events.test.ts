import { describe, expect, it, vi } from 'vitest';
import { type Conclave, FailJob, prefix, type Queue, toText } from '../../../src/index.js';
import { World } from '../../../src/testing/world.js';
import { isFullSize } from '../../support/full-size.js';
import { isPruning } from './fleet.js';

interface Event {
  readonly kind: string;
  readonly revision: bigint;
  readonly id?: string;
}

/** Collects the events of a stream. `ended` resolves to its error, if any. */
function collect(stream: AsyncIterable<Event>): { events: Event[]; ended: Promise<unknown> } {
  const events: Event[] = [];
  const read = async (): Promise<void> => {
    for await (const event of stream) events.push(event);
  };
  return { events, ended: read().catch((error: unknown) => error) };
}

function kindsOf(events: readonly Event[], id?: string): string {
  return events.flatMap((each) => (id === undefined || each.id === id ? each.kind : [])).join(' ');
}

async function open(world: World, options: { keepMs?: number } = {}) {
  const viewer = await world.client();
  return { viewer, seen: viewer.queue('q'), queue: (await world.client()).queue('q', options) };
}

async function enqueueMany(queue: Queue, length: number): Promise<string[]> {
  const jobs = await queue.enqueueAll(Array.from({ length }, (_, value) => ({ value })));
  return jobs.map(({ id }) => id);
}

/** Runs a worker until `done` resolves. */
async function workUntil<T>(world: World, done: Promise<T>, handlerMs = 10): Promise<T> {
  const client = await world.client();
  const stop = new AbortController();
  const options = { concurrency: 50, signal: stop.signal };
  const working = client
    .queue<number>('q')
    .work(({ value }) => world.sleep(client, handlerMs + (value % 5)), options);
  const result = await world.run(done);
  stop.abort();
  await world.run(working);
  return result;
}

function readsOf(world: World, client: Conclave): number {
  return world.calls(client).filter(({ method }) => method === 'txn' || method === 'get').length;
}

/** Counts the reads of a client that include offers or runs. */
function scansOf(world: World, client: Conclave): number {
  const text = (_: string, part: unknown): unknown =>
    part instanceof Uint8Array ? toText(part) : typeof part === 'bigint' ? 0 : part;
  const isScan = (request: unknown): boolean => /assigned\/([^/"]+\/)?"/.test(JSON.stringify(request, text));
  return world.calls(client).filter(({ request }) => isScan(request)).length;
}

/** Drops the watch events of a client in the keys that contain a string. */
function dropEvents(client: Conclave, part: string): void {
  const watch = client.store.watch.bind(client.store);
  vi.spyOn(client.store, 'watch').mockImplementation(async function* (target, options) {
    for await (const notice of watch(target, options))
      if (typeof target !== 'string' || !target.includes(part)) yield notice;
  });
}

describe('events in format 2', () => {
  // guarantees.md: event-order
  it.each([0, 60_000])('report each delivery of shared runs once, with keepMs %d', async (keepMs) => {
    await using world = await World.open({ trace: false });
    const { viewer, seen, queue } = await open(world, { keepMs });
    const all = collect(seen.events());
    await world.settle();
    const ids = await enqueueMany(queue, isFullSize ? 70 : 12);
    const cancelled = [ids[7]!, ids.at(-1)!];
    const chosen = Array.from({ length: isFullSize ? 14 : 7 }, (_, i) => ({
      id: `=${i}/`,
      value: i,
      ...(i % 2 === 0 ? { group: `g${i % 3}` } : { delayMs: 10 * i }),
    }));
    ids.push(...(await queue.enqueueAll(chosen)).map(({ id }) => id));
    const streams = ids.map((id) => collect(seen.events({ id })));
    const unread = ids.map((id) => seen.events({ id }));
    await world.run(Promise.all(unread.map((each) => each.next())));
    const outcomes = Promise.all(ids.map((id) => seen.waitFor(id)));
    await world.settle();
    world.latency(viewer, { replyMs: 3 });

    const expected = new Map(ids.map((id) => [id, ['enqueued']]));
    for (const id of cancelled) {
      await queue.cancel(id);
      expected.get(id)!.push('cancelled');
    }
    const stop = new AbortController();
    const workers = [await world.client(), await world.client()].map((client, i) =>
      client.queue<number>('q', { keepMs }).work(
        async (job) => {
          const kinds = expected.get(job.id)!;
          const isFirst = kinds.push('started') === 2;
          await world.sleep(client, 20 + (job.value % 11));
          const step = isFirst ? job.value % 7 : 0;
          if (step === 1) {
            kinds.push('progress', 'progress');
            await job.progress(1);
            await job.progress(2);
          }
          if (step === 2) {
            kinds.push('dead');
            throw new FailJob('no');
          }
          if (step === 3) {
            kinds.push('retrying');
            throw new Error('again');
          }
          if (step === 4) {
            kinds.push('crashed');
            await queue.forceRelease(job.id);
            return;
          }
          if (step === 5) {
            kinds.push('cancelling', 'cancelled');
            await queue.cancel(job.id);
            throw new Error('stopped');
          }
          kinds.push('completed');
        },
        { concurrency: i === 0 ? Math.floor(0.6 * ids.length) : 5, signal: stop.signal, onError: () => {} },
      ),
    );
    await world.advance(10);
    const late = collect(seen.events());
    const states = (await world.run(outcomes)).map(({ state }) => state);
    const slow = unread.map((each) => collect(each));
    const errors = await world.run(Promise.all([...streams, ...slow].map(({ ended }) => ended)));
    stop.abort();
    await world.run(Promise.all(workers));

    expect(errors.filter(Boolean)).toEqual([]);
    expect(ids.map((id) => kindsOf(all.events, id))).toEqual(ids.map((id) => expected.get(id)!.join(' ')));
    expect(states).toEqual(ids.map((id) => expected.get(id)!.at(-1)));
    expect(late.events.slice(1)).toEqual(
      all.events.filter((each) => each.revision > late.events[0]!.revision),
    );
    const own = ids.map((id) =>
      all.events.filter((each) => each.id === id && each.kind !== 'cancelling').slice(1),
    );
    expect(streams.map(({ events }) => events.slice(1))).toEqual(own);
    expect(slow.map(({ events }) => events)).toEqual(own);
  });

  it('report the group and the due time of a job', async () => {
    await using world = await World.open();
    const { seen, queue } = await open(world, { keepMs: 0 });
    const { events } = collect(seen.events());
    await world.settle();
    const until = new Date(world.wallNow() + 500);
    await queue.enqueue(1, { group: 'g', runAt: until });
    const strict = (await world.client()).queue('q', { strictGroupOrder: true });
    await world.run((await world.run(strict.receive())).retry({ delayMs: 1_000, error: 'no' }));
    await world.settle();

    expect(events.slice(1)).toMatchObject([
      { kind: 'enqueued', group: 'g', until },
      { kind: 'started', attempt: 1 },
      { kind: 'retrying', attempt: 1, error: 'no', until: new Date(world.wallNow() + 1_000) },
    ]);
  });

  // guarantees.md: proven-job-outcome
  it('tell an ack from a cancel over quota, and ignore the entries that these leave', async () => {
    await using world = await World.open();
    const { seen, queue } = await open(world);
    const all = collect(seen.events());
    await world.settle();
    const ids = await enqueueMany(queue, 4);
    const delivery = await queue.receive();
    const finished = [ids[0]!, ids[2]!];
    const streams = finished.map((id) => collect(seen.events({ id })));
    const outcomes = Promise.all(finished.map((id) => seen.waitFor(id)));
    await world.settle();

    world.engine.noSpace = true;
    await world.run(delivery.ack());
    await world.run(queue.cancel(ids[2]!));
    expect((await world.run(outcomes)).map(({ state }) => state)).toEqual(['completed', 'cancelled']);
    await world.run(Promise.all(streams.map(({ ended }) => ended)));
    expect(streams.map(({ events }) => kindsOf(events))).toEqual(['state completed', 'state cancelled']);
    world.engine.noSpace = false;
    await queue.enqueue(4, { id: ids[2]! }); // it looks generated, and the old entry must not start it
    const late = collect(seen.events());
    await workUntil(
      world,
      seen.waitFor(ids[2]!).then(() => seen.waitFor(ids[3]!).catch(() => {})),
    );
    await world.advance(1_000);

    const ran = 'enqueued started completed';
    expect(ids.map((id) => kindsOf(all.events, id))).toEqual([ran, ran, `enqueued cancelled ${ran}`, ran]);
    expect(late.events.slice(1)).toEqual(
      all.events.filter((each) => each.revision > late.events[0]!.revision),
    );
  });

  it('need no history for a slow reader', async () => {
    await using world = await World.open();
    const { seen, queue } = await open(world);
    const stream = seen.events();
    await world.run(stream[Symbol.asyncIterator]().next());
    await enqueueMany(queue, 1);
    await world.run(queue.work(() => {}, { untilEmpty: true }));
    world.compact();

    const { events } = collect(stream);
    await world.advance(100);

    expect(kindsOf(events)).toBe('enqueued started completed');
  });

  it('report no start for the entries that concurrent cancels leave', async () => {
    await using world = await World.open();
    const { seen, queue } = await open(world);
    const early = collect(seen.events());
    await world.settle();
    const ids = await enqueueMany(queue, 5);
    await world.run(Promise.all(ids.slice(0, 3).map((id) => queue.cancel(id))));
    const late = collect(seen.events());
    const worker = await world.client();
    world.dropRequest(worker, { method: 'txn', where: isPruning, isSilent: true });

    await world.run(worker.queue('q').work(() => {}, { untilEmpty: true, concurrency: 5 }));

    for (const { events } of [early, late])
      expect(events.flatMap(({ kind, id }) => (kind === 'started' ? id : []))).toEqual(ids.slice(3));
  });

  it('follow a generated id through the dead-letter queue', async () => {
    await using world = await World.open();
    const { seen, queue } = await open(world);
    const all = collect(seen.events());
    await world.settle();
    const { id } = await queue.enqueue(1);
    await (await queue.receive()).fail('no');
    await queue.deadLetters.retry(id);
    const { events, ended } = collect(seen.events({ id }));

    expect(await workUntil(world, seen.waitFor(id))).toEqual({ state: 'completed' });
    await world.run(ended);
    expect(kindsOf(all.events, id)).toBe('enqueued started dead retried started completed');
    expect(kindsOf(events)).toBe('state started completed');
  });

  it('report the progress of a lost worker to a stream that is read later', async () => {
    await using world = await World.open();
    const { seen, queue } = await open(world);
    const lost = await world.client({ sessionTtlMs: 5_000 });
    const { id } = await queue.enqueue(1);
    const delivery = await lost.queue('q').receive();
    const stream = seen.events({ id });
    await stream.next();
    for (const percent of [10, 20]) await delivery.progress(percent);
    world.crash(lost);
    await workUntil(world, seen.waitFor(id));

    const { events, ended } = collect(stream);
    await world.run(ended);
    expect(kindsOf(events)).toBe('progress progress crashed started completed');
    expect((await world.store.get(prefix('conclave/queue/q/progress/'))).count).toBe(0);
  });

  // guarantees.md: etcd-lost-event
  it.each([
    ['/live/', 'state started progress retrying started completed'],
    ['/place/', 'state started progress retrying started completed'],
    ['/job/', 'state started progress retrying started completed'],
    ['/progress/', 'state started state'],
  ])('of one job end, and skip nothing silently, if etcd drops those of %s', async (part, kinds) => {
    await using world = await World.open();
    const { viewer, seen, queue } = await open(world);
    const { id } = await queue.enqueue(1);
    dropEvents(viewer, part);
    const { events, ended } = collect(seen.events({ id }));
    const delivery = await queue.receive();
    await delivery.progress(10);
    await delivery.retry({ delayMs: 0 });
    await (await queue.receive()).ack();

    await world.run(ended, { limitMs: 60_000 });
    expect(kindsOf(events)).toBe(kinds);
  });
});

describe('the cost of reading beside a busy worker', () => {
  it('is two reads for a waitFor, and none of the runs', async () => {
    await using world = await World.open();
    const { viewer, seen, queue } = await open(world);
    const ids = await enqueueMany(queue, 200);
    const before = readsOf(world, viewer);

    await workUntil(world, Promise.all(ids.map((id) => seen.waitFor(id))));

    expect(readsOf(world, viewer) - before).toBe(2 * ids.length);
    expect(scansOf(world, viewer)).toBe(0);
  });

  it('is one read for the events of a queue, however old its jobs are', async () => {
    await using world = await World.open();
    const { viewer, seen, queue } = await open(world);
    const ids = await enqueueMany(queue, 200);
    const { events } = collect(seen.events());
    await world.settle();
    const before = readsOf(world, viewer);

    await workUntil(world, world.sleep(viewer, 1_000));

    expect(events).toHaveLength(1 + 2 * ids.length);
    expect(readsOf(world, viewer) - before).toBe(1);
  });

  it('is one read of the runs per revision for the events of many jobs', async () => {
    await using world = await World.open();
    const { viewer, seen, queue } = await open(world);
    const ids = await enqueueMany(queue, 100);
    world.latency(viewer, { replyMs: 1 });
    const before = readsOf(world, viewer);
    const streams = ids.map((id) => collect(seen.events({ id })));
    await world.advance(10);

    await workUntil(world, Promise.all(streams.map(({ ended }) => ended)));

    expect(new Set(streams.map(({ events }) => kindsOf(events)))).toEqual(
      new Set(['state started completed']),
    );
    expect(scansOf(world, viewer)).toBeLessThanOrEqual(10);
    expect(readsOf(world, viewer) - before).toBeLessThanOrEqual(6 * ids.length);
  });
});
