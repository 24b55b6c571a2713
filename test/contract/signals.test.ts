import { getEventListeners } from 'node:events';
import { describe, expect, it } from 'vitest';
import { type AbortOptions, type Conclave, OutcomeUnknownError, prefix, toText } from '../../src/index.js';
import { World } from '../../src/testing/index.js';

type Call = (conclave: Conclave, options: AbortOptions) => Promise<unknown>;

const calls = Object.entries<Call>({
  'counter.add': (c, options) => c.counter('n').add(1, options),
  'counter.get': (c, options) => c.counter('n').get(options),
  'counter.set': (c, options) => c.counter('n').set(1, options),
  'counter.compareAndSet': (c, options) => c.counter('n').compareAndSet(0, 1, options),
  'ids.next': (c, options) => c.ids('n').next(options),
  'ids.nextMany': (c, options) => c.ids('n').nextMany(2, options),
  'rateLimiter.tryTake': (c, options) => c.rateLimiter('n', { max: 1, perMs: 1_000 }).tryTake(options),
  'gate.close': (c, options) => c.gate('n').close(options),
  'gate.open': (c, options) => c.gate('closed').open(options),
  'latch.arrive': (c, options) => c.latch('n', { count: 2 }).arrive('a', options),
  'latch.remaining': (c, options) => c.latch('n', { count: 2 }).remaining(options),
  'latch.reset': (c, options) => c.latch('n', { count: 2 }).reset(options),
  'config.set': (c, options) => c.config('n').set(1, { force: true, ...options }),
  'config.clear': (c, options) => c.config('n').clear({ force: true, ...options }),
  'settings.set': (c, options) => c.settings('n').set('a', 1, { force: true, ...options }),
  'settings.delete': (c, options) => c.settings('n').delete('a', { force: true, ...options }),
  'mutex.inspect': (c, options) => c.mutex('n').inspect(options),
  'mutex.tryReserve': (c, options) => c.mutex('n').tryReserve({ owner: 'a', ttlMs: 60_000, ...options }),
  'mutex.unreserve': (c, options) => c.mutex('n').unreserve('a', options),
  'multiLock.inspect': (c, options) => c.multiLock(['a', 'b']).inspect(options),
  'rwLock.inspect': (c, options) => c.rwLock('n').inspect(options),
  'semaphore.inspect': (c, options) => c.semaphore('n').inspect(options),
  'semaphore.resize': (c, options) => c.semaphore('n').resize(2, options),
  'election.leader': (c, options) => c.election('n').leader(options),
  'election.candidates': (c, options) => c.election('n').candidates(options),
  'group.members': (c, options) => c.group('n').members(options),
  'shards.inspect': (c, options) => c.group('n').shards(2).inspect(options),
  'queue.recent': (c, options) => c.queue('n').recent(options),
  'queue.clearFinished': (c, options) => c.queue('n').clearFinished(options),
  list: (c, options) => c.list(options).next(),
  health: (c, options) => c.health(options),
  requestRelease: (c, options) => c.requestRelease('semaphore', 'held', options),
  forceRelease: (c, options) => c.forceRelease('semaphore', 'held', options),
});

const reason = new Error('the request was canceled');
const outcomeOf = (call: Promise<unknown>): Promise<unknown> => call.catch((error: unknown) => error);

describe.each(calls)('%s', (_name, call) => {
  it('rejects with the reason of an aborted signal, and writes nothing', async () => {
    await using world = await World.open();
    const client = await world.client();
    const before = world.revision;

    const outcome = outcomeOf(call(client, { signal: AbortSignal.abort(reason) }));
    await world.advance(100);

    expect(await outcome).toBe(reason);
    expect(world.revision).toBe(before);
  });

  it('stops waiting for an unreachable etcd when the signal aborts', async () => {
    await using world = await World.open();
    const client = await world.client();
    const controller = new AbortController();
    world.partition(client);
    const outcome = outcomeOf(call(client, { signal: controller.signal }));
    await world.advance(100);

    controller.abort(reason);

    expect(await world.run(outcome, { limitMs: 10 })).toBe(reason);
    world.heal(client);
    await world.advance(20_000);
  });

  it('leaves no listener on the signal', async () => {
    await using world = await World.open({ trace: false });
    const client = await world.client();
    const { signal } = new AbortController();

    await world.run(Promise.allSettled([call(client, { signal }), call(client, { signal })]));

    expect(getEventListeners(signal, 'abort')).toEqual([]);
  });
});

const writes = calls.filter(([name]) =>
  /\.(add|.*[sS]et|close|open|arrive|clear|clearFinished|delete|resize)$|Release$/.test(name),
);

describe.each(writes)('an abort of %s', (_name, call) => {
  /** Gives each call something to change. */
  async function fill(owner: Conclave): Promise<void> {
    await owner.gate('closed').close();
    await owner.latch('n', { count: 2 }).arrive('b');
    await owner.config('n').set(0);
    await owner.settings('n').set('a', 0);
    await owner.queue('n').enqueue(0, { id: 'a' });
    await owner.queue('n', { keepRecent: 1 }).cancel('a');
    for (let i = 0; i < 2; i++) await owner.semaphore('held', { limit: 2 }).acquire();
  }

  /** Omits what a client stores for itself: its session and its receipts. */
  async function stored(world: World): Promise<readonly string[]> {
    const { kvs } = await world.store.get(prefix('conclave/'));
    const all = kvs.map(({ key, modRevision }) => `${toText(key)} ${modRevision}`);
    return all.filter((each) => !each.startsWith('conclave/session/') || each.includes('/ask/'));
  }

  it('rejects with the reason only if the call changes nothing', async () => {
    for (let abortAt = 0, isSettled = false; !isSettled; abortAt += 5) {
      await using world = await World.open({ trace: false });
      await world.run(fill(await world.client()));
      const client = await world.client();
      world.latency(client, { requestMs: 5, replyMs: 5 });
      const before = await stored(world);
      const controller = new AbortController();

      const outcome = outcomeOf(call(client, { signal: controller.signal }));
      void outcome.then(() => (isSettled = !controller.signal.aborted));
      if (abortAt > 0) await world.advance(abortAt - 3);
      controller.abort(reason);
      const result = await world.run(outcome);
      await world.advance(500);

      if (result === reason) expect(await stored(world)).toEqual(before);
      else if (result instanceof Error) expect(result).toBeInstanceOf(OutcomeUnknownError);
      world.latency(client, {});
    }
  });
});

it('reports an unknown outcome if an abort leaves one of two holders unasked', async () => {
  await using world = await World.open();
  const semaphore = (await world.client()).semaphore('s', { limit: 2 });
  const holds = await world.run(Promise.all([semaphore.acquire(), semaphore.acquire()]));
  const client = await world.client();
  await world.run(client.counter('n').add()); // opens the session
  const controller = new AbortController();
  world.dropRequest(client, { method: 'txn' });
  const outcome = outcomeOf(client.requestRelease('semaphore', 's', { signal: controller.signal }));
  await world.advance(1);

  controller.abort(reason);

  expect(await world.run(outcome)).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
  expect(holds.map((hold) => hold.releaseRequested.aborted)).toContain(true);
});

describe('an aborted addition', () => {
  async function slowCounter(world: World) {
    const client = await world.client();
    const counter = client.counter('n');
    await world.run(counter.set(0));
    world.latency(client, { replyMs: 100 });
    return { client, counter, controller: new AbortController() };
  }

  it('resolves if it was sent and applied', async () => {
    await using world = await World.open();
    const { counter, controller } = await slowCounter(world);
    const sent = counter.add(1, { signal: controller.signal });
    await world.advance(10);
    const next = counter.add(10);

    controller.abort(reason);

    expect(await world.run(Promise.all([sent, next]))).toEqual([1n, 11n]);
  });

  it('is withdrawn while it waits for an earlier addition', async () => {
    await using world = await World.open();
    const { counter, controller } = await slowCounter(world);
    const sent = counter.add(1);
    await world.advance(10);
    const queued = outcomeOf(counter.add(10, { signal: controller.signal }));

    controller.abort(reason);

    expect(await queued).toBe(reason);
    expect(await world.run(Promise.all([sent, counter.add(100)]))).toEqual([1n, 101n]);
  });

  it('has an unknown outcome if it was sent and etcd stops responding', async () => {
    await using world = await World.open();
    const { client, counter, controller } = await slowCounter(world);
    world.partition(client, { blocks: 'replies' });
    const sent = outcomeOf(counter.add(1, { signal: controller.signal }));
    await world.advance(10);

    controller.abort(reason);

    expect(await world.run(sent)).toBeInstanceOf(OutcomeUnknownError);
    world.heal(client);
    await world.advance(20_000);
  });

  it('does not fail the additions that share its transaction', async () => {
    await using world = await World.open();
    const { counter, controller } = await slowCounter(world);
    await world.run((await world.client()).counter('n').set(100)); // forces a second attempt
    const both = Promise.all([counter.add(1, { signal: controller.signal }), counter.add(10)]);
    await world.advance(10);

    controller.abort(reason);

    expect(await world.run(both)).toEqual([101n, 111n]);
  });
});

it('waits for a timeout of 30 days', async () => {
  await using world = await World.open();
  const client = await world.client();
  await world.run(client.gate('n').close());
  const waiting = client.gate('n').wait({ timeoutMs: 30 * 24 * 3_600_000 });
  await world.advance(60_000);

  await world.run(client.gate('n').open());

  await expect(world.run(waiting)).resolves.toBeUndefined();
});
