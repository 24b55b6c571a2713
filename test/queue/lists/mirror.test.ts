import { describe, expect, it } from 'vitest';
import { toText } from '../../../src/base/bytes.js';
import type { Conclave } from '../../../src/index.js';
import { ListKeys } from '../../../src/queue/lists/keys.js';
import { RevisionClock } from '../../../src/queue/limits/revision-clock.js';
import { Mirror } from '../../../src/queue/lists/mirror.js';
import { blockOf, positionIn, type Stretch } from '../../../src/queue/lists/stretch.js';
import { encodeValue } from '../../../src/queue/lists/values.js';
import { QueueView } from '../../../src/queue/lists/view.js';
import { QueueLayout } from '../../../src/queue/model/keys.js';
import { Queue } from '../../../src/queue/queue.js';
import { get, type Op, prefix, put, remove, txn } from '../../../src/store/model/operations.js';
import type { StoreEvent } from '../../../src/store/model/results.js';
import type { Transport } from '../../../src/store/transport.js';
import { World } from '../../../src/testing/index.js';
import { Random } from '../../../src/testing/random.js';
import { isFullSize } from '../../support/full-size.js';
import { textOf } from './fleet.js';

const keys = new ListKeys(new QueueLayout('conclave', 'q'));

/** A mirror in a client whose watches can lose events. */
class Rig implements AsyncDisposable {
  readonly world: World;
  readonly client: Conclave;
  readonly mirror: Mirror;
  readonly errors: unknown[] = [];
  /** Every view that was loaded. */
  readonly views = new Set<QueueView>();
  readonly faults: { drops: (event: StoreEvent, key: string) => boolean };
  onChange: (view: QueueView) => void = () => {};
  #blocks = 0n;

  static async open(): Promise<Rig> {
    const faults: Rig['faults'] = { drops: () => false };
    const lossy =
      (cluster: Transport): Transport['watchStream'] =>
      (endpoint, listener) =>
        cluster.watchStream(endpoint, {
          ended: (error) => listener.ended(error),
          message: (message) => {
            const events = message.events.filter((event) => !faults.drops(event, toText(event.kv.key)));
            if (events.length > 0 || message.events.length === 0) listener.message({ ...message, events });
          },
        });
    const world = await World.open({
      trace: false,
      frontend: (cluster, { name }) =>
        new Proxy(cluster, {
          get: (target, key): unknown => {
            if (key === 'watchStream' && name === 'lossy') return lossy(target);
            const value: unknown = Reflect.get(target, key);
            return typeof value === 'function' ? value.bind(target) : value;
          },
        }),
    });
    world.allowKeys(keys.live);
    await world.store.put(keys.arrivals, ''); // as a worker does before it starts a mirror
    const client = await world.client({ name: 'lossy' });
    world.latency(client, { requestMs: 1, replyMs: 1 });
    return new Rig(world, client, faults);
  }

  private constructor(world: World, client: Conclave, faults: Rig['faults']) {
    this.world = world;
    this.client = client;
    this.faults = faults;
    this.mirror = new Mirror(Queue.contextOf(client.queue('q')).client, keys, {
      changed: (view) => {
        this.views.add(view);
        this.onChange(view);
      },
      correct: () => undefined,
      failed: (error) => this.errors.push(error),
    });
  }

  async start(): Promise<void> {
    this.mirror.start();
    await this.world.advance(50);
  }

  async resync(): Promise<void> {
    const { reads, onResult } = this.mirror.resyncRead();
    onResult(
      this.world.revision,
      reads.map((read) => this.world.engine.execute('get', read)),
    );
    await this.world.advance(1_100);
  }

  /** Writes lists as an enqueue does. @param seenAt the revision that the producer has seen */
  enqueue(count: number, fields: Partial<Stretch> = {}, seenAt = this.world.revision): readonly Stretch[] {
    const order = Number(this.world.revision) + 1;
    const stretches = Array.from({ length: count }, () => {
      const position = positionIn(blockOf(seenAt, this.#blocks++), 0);
      return { position, count: 1, seed: 's', priority: 0, bytes: 1, born: order, order, ...fields };
    });
    const puts = stretches.map((each) => put(keys.listOf(each), encodeValue({ stretches: [each] })));
    this.commit(keys.arrivals, puts);
    return stretches;
  }

  commit(counter: string, ops: readonly Op[]): void {
    this.world.engine.execute('txn', txn({ then: [put(counter, String(ops.length)), ...ops] }));
  }

  /** Returns a view of all keys at a revision. */
  stored(revision = 0n): QueueView {
    const view = new QueueView(keys, new RevisionClock({ now: () => 0, wallNow: () => 0 }));
    for (const kv of this.world.engine.execute('get', get(prefix(keys.live), { revision })).kvs)
      view.set(toText(kv.key), kv, 0);
    return view;
  }

  expectCurrent(): void {
    expect(contentOf(this.mirror.view)).toEqual(contentOf(this.stored()));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.mirror.stop();
    await this.world[Symbol.asyncDispose]();
  }
}

function assignedIn(view: QueueView): readonly string[] {
  const lists = view.members.values().flatMap(({ offers, runs }) => [...offers.values(), ...runs.values()]);
  return lists
    .map(({ key, modRevision }) => `${key}@${modRevision}`)
    .toArray()
    .sort();
}

function contentOf(view: QueueView | undefined): unknown {
  if (!view) return undefined;
  const workers = [...view.members.values()].flatMap(({ name, entry }) => (entry ? [name] : [])).sort();
  const lists = [...view.candidates(), ...view.delayed.values()].map((each) => textOf(each));
  return { turn: view.turn.modRevision, workers, assigned: assignedIn(view), lists };
}

describe('a mirror whose watch drops', () => {
  it.each<[string, Rig['faults']['drops']]>([
    ['a whole enqueue', () => true],
    ['the list of an enqueue', (_, key) => key.startsWith(keys.ready)],
    ['the counter of an enqueue', (_, key) => key === keys.arrivals],
  ])('%s never shows a later job without it', async (_, drops) => {
    await using rig = await Rig.open();
    const queue = (await rig.world.client()).queue('q');
    await rig.start();
    const sizes = new Set<number>();
    for (const options of [{}, { id: 'chosen' }]) {
      rig.faults.drops = drops;
      await queue.enqueue(1, options);
      await rig.world.advance(5);
      rig.faults.drops = () => false;
      rig.onChange = (view) => sizes.add(rig.stored(view.revision).ready.size - view.ready.size);
      await queue.enqueue(2);
      await rig.world.advance(50);
      rig.expectCurrent();
    }

    expect([...sizes]).toEqual([0]);
  });

  it.each<[string, Rig['faults']['drops']]>([
    ['the puts of a claim', ({ type }) => type === 'put'],
    ['the delete of a claim', ({ type }) => type === 'delete'],
    ['the run of a claim', (_, key) => key === keys.run('w', 0)],
  ])('%s never shows a part of it', async (_, drops) => {
    await using rig = await Rig.open();
    const [stretch] = rig.enqueue(1, { group: 'a' }) as [Stretch];
    const value = encodeValue({ stretches: [stretch] });
    rig.commit(keys.moves, [remove(keys.listOf(stretch)), put(keys.offer('w', 0), value)]);
    await rig.start();
    const counts = new Set<number | undefined>();
    rig.onChange = (view) => counts.add(view.assignedByGroup.get('a'));
    rig.faults.drops = drops;
    rig.commit(keys.moves, [remove(keys.offer('w', 0)), put(keys.run('w', 0), value)]);
    await rig.world.advance(50);

    expect([...counts]).toEqual([1]);
    rig.expectCurrent();
  });

  it.each(['enqueue', 'move', 'exit'])('the last %s catches up after a resync', async (change) => {
    await using rig = await Rig.open();
    const [stretch] = rig.enqueue(1) as [Stretch];
    const entry = '{"v":2,"capacity":1,"patienceMs":250,"groupConcurrency":1}';
    rig.commit(keys.moves, [put(keys.worker('w'), entry)]);
    await rig.start();
    rig.faults.drops = () => true;
    if (change === 'enqueue') rig.enqueue(1);
    else if (change === 'move') rig.commit(keys.moves, [remove(keys.listOf(stretch))]);
    else await rig.world.store.do(remove(keys.worker('w')));
    await rig.world.advance(5);
    await rig.resync();
    await rig.resync();

    rig.expectCurrent();
    expect(rig.views.size).toBe(2);
  });

  it.each(['a resync', 'an enqueue'])(
    'an enqueue and the deletion of its counter catches up after %s',
    async (next) => {
      await using rig = await Rig.open();
      rig.enqueue(1);
      await rig.start();
      rig.faults.drops = () => true;
      if (next === 'a resync') rig.enqueue(1);
      await rig.world.store.do(remove(keys.arrivals));
      if (next === 'an enqueue') rig.enqueue(1);
      await rig.world.advance(5);
      rig.faults.drops = () => false;
      if (next === 'an enqueue') rig.enqueue(1); // its counter has the version that the mirror expects
      await (next === 'a resync' ? rig.resync() : rig.world.advance(50));

      rig.expectCurrent();
    },
  );

  it('events at random shows only offers and runs that existed together', async () => {
    await using rig = await Rig.open();
    const { world } = rig;
    const random = new Random(1);
    const wrong: bigint[] = [];
    await rig.start();
    rig.faults.drops = () => random.next() < 0.03;
    rig.onChange = (view) => {
      const revision = view.moves?.modRevision ?? 1n;
      if (assignedIn(view).join() !== assignedIn(rig.stored(revision)).join()) wrong.push(revision);
    };
    const clients = [await world.client(), await world.client(), await world.client()];
    for (const client of clients) void client.queue('q').work(() => world.sleep(client, 150));
    for (let i = 0; i < 40; i++) {
      await clients[0]?.queue('q').enqueue(i, { group: `g${i % 5}` });
      await world.advance(100);
    }
    await world.advance(2_000);
    await rig.resync();

    expect(wrong).toEqual([]);
    expect(rig.views.size).toBeGreaterThan(3);
    rig.expectCurrent();
  });

  it('an event of every revision reloads about once per second', async () => {
    await using rig = await Rig.open();
    await rig.start();
    rig.faults.drops = (_, key) => key === keys.arrivals;
    rig.onChange = () => rig.enqueue(1);
    rig.enqueue(1);
    await rig.world.advance(10_000);

    expect(rig.views.size).toBeLessThan(30);
    expect(rig.views.size).toBeGreaterThan(10);
  });
});

describe('a mirror', () => {
  it.each(['reconnect', 'compaction'])('reloads once after a %s', async (fault) => {
    await using rig = await Rig.open();
    await rig.start();
    rig.enqueue(1);
    if (fault === 'reconnect') rig.world.breakStreams(rig.client, 'watch');
    else rig.world.compactUnderWatches(rig.client);
    rig.enqueue(1);
    await rig.world.advance(5_000);

    rig.expectCurrent();
    expect([rig.views.size, rig.errors]).toEqual([2, []]);
  });

  it('reloads only once for a watch that is merely slow', async () => {
    await using rig = await Rig.open();
    await rig.start();
    rig.world.lagWatches(rig.client, 1_300); // the store would leave a slower member
    for (let i = 0; i < 5; i++) {
      rig.enqueue(1);
      await rig.resync();
      await rig.world.advance(4_000);
    }

    rig.expectCurrent();
    expect(rig.views.size).toBe(2);
  });

  it('does not reload for a taken id, an expired lease, a compaction or the keys of another application', async () => {
    await using rig = await Rig.open();
    const client = await rig.world.client();
    const queue = client.queue('q');
    await rig.start();
    for (const id of ['a', 'a', 'b'])
      await queue.enqueueAll([id, 'a2'].map((each) => ({ value: 1, id: each })));
    await queue.receive().then((job) => job.ack());
    await client.close();
    rig.world.compact();
    for (const key of ['x', 'ready/9/x', 'group/x', 'delayed/x', 'worker/x', 'assigned/x', 'turn'])
      for (const value of ['', '[]', '{"stretches":7}']) await rig.world.store.put(keys.live + key, value);
    await rig.world.advance(5);
    await rig.resync();

    rig.expectCurrent();
    expect([rig.views.size, rig.errors]).toEqual([1, []]);
  });

  it('reports the value of a newer version with a backoff, and continues once it is gone', async () => {
    await using rig = await Rig.open();
    await rig.start();
    rig.commit(keys.moves, [put(keys.worker('new'), '{"v":3}')]);
    await rig.world.advance(60_000);

    expect(rig.mirror.view).toBeUndefined();
    expect(rig.errors[0]).toMatchObject({ code: 'CONFLICT' });
    expect(rig.errors.length).toBeLessThan(20);
    rig.commit(keys.moves, [remove(keys.worker('new'))]);
    await rig.world.advance(30_000);
    rig.expectCurrent();
  });
});

describe('the windows', () => {
  const backlog = isFullSize ? 20_000 : 3_000;

  it.each(['before', 'after'])('keep the exact order of a backlog that arrives %s the load', async (when) => {
    await using rig = await Rig.open();
    const { world } = rig;
    const random = new Random(1);
    const waiting: Stretch[] = [];
    const fill = (count: number, priority: number): void => {
      for (let i = 0; i < count; i += 100) {
        const seenAt =
          random.next() < 0.1 ? BigInt(Math.floor(random.between(0, Number(world.revision)))) : undefined;
        waiting.push(...rig.enqueue(100, { priority }, seenAt));
      }
      waiting.sort((a, b) => b.priority - a.priority || a.order - b.order);
    };
    let largest = 0;
    rig.onChange = ({ ready }) => (largest = Math.max(largest, ready.size));
    if (when === 'after') await rig.start();
    fill(backlog, 0);
    if (when === 'before') await rig.start();
    for (let step = 0; waiting.length > 0; step++) {
      if (step === 10) fill(2_500, 5);
      if (step % 7 === 0 && step < 50) fill(100, step % 2);
      await world.advance(10);
      const { ready, readyBound = { priority: -1, order: 0 } } = rig.mirror.view as QueueView;
      const isKnown = ({ priority, order }: Stretch): boolean =>
        (readyBound.priority - priority || order - readyBound.order) < 0;
      const first = [...ready.values().take(100)].filter(({ content }) => isKnown(content));

      expect(first.map(({ key }) => key)).toEqual(waiting.splice(0, 100).map((each) => keys.listOf(each)));
      rig.commit(
        keys.moves,
        first.map(({ key }) => remove(key)),
      );
    }

    expect(largest).toBeLessThan(2_600);
    expect(rig.views.size).toBe(1);
  });

  it.each(['one enqueueAll', 'concurrent enqueues'])('stay small beside %s of chosen ids', async (how) => {
    await using rig = await Rig.open();
    const queue = (await rig.world.client()).queue('q');
    const count = isFullSize ? 20_000 : 1_200;
    const jobs = Array.from({ length: count }, (_, value) => ({ value, id: `id${value}` }));
    if (how === 'one enqueueAll') await queue.enqueueAll(jobs);
    else await Promise.all(jobs.map(({ value, id }) => queue.enqueue(value, { id })));
    await rig.start();

    expect(rig.mirror.view?.ready.size).toBeLessThanOrEqual(1_000);
  });

  it('apply the changes that overtake the read of a page', async () => {
    await using rig = await Rig.open();
    const stretches = Array.from({ length: 7 }, () => rig.enqueue(100)).flat();
    const removeFrom = (start: number): void =>
      rig.commit(
        keys.moves,
        stretches.slice(start, start + 100).map((each) => remove(keys.listOf(each))),
      );
    await rig.start();
    rig.world.delayReply(rig.client, { method: 'get', ms: 100 });
    for (const start of [0, 100, 200, 550]) removeFrom(start);
    rig.enqueue(5);
    await rig.world.advance(200);

    rig.expectCurrent();
  });

  it('let thousands of jobs become due, in order and none early', async () => {
    await using world = await World.open({ trace: false });
    const queue = (await world.client()).queue<number>('q');
    const count = isFullSize ? 10_000 : 1_100;
    const dueAtOf = (i: number): number => 1_000 + 500 * Math.floor(i / 1_000);
    const started: number[] = [];
    const worker = await world.client();
    world.latency(worker, { requestMs: 1, replyMs: 1 });
    void worker
      .queue<number>('q')
      .work(({ value }) => void started.push(world.now() < dueAtOf(value) ? -1 : value), { concurrency: 50 });
    const values = Array.from({ length: count }, (_, i) => i);
    await queue.enqueueAll(values.map((value) => ({ value, delayMs: dueAtOf(value) })));
    await world.advance(dueAtOf(count) + 400);

    expect(started).toEqual(values);
  });
});
