import { describe, expect, it } from 'vitest';
import { toText } from '../../../src/base/bytes.js';
import { Conclave, type Delivery, ForcedRelease, prefix, put, type Queue } from '../../../src/index.js';
import { locate } from '../../../src/queue/lists/locate.js';
import { Queue as QueueClass } from '../../../src/queue/queue.js';
import { isSpaceExceeded } from '../../../src/store/request/outcome.js';
import { World } from '../../../src/testing/index.js';
import { outcome } from '../../lock/observe.js';
import { expectNothing } from '../pair.js';
import { isCancel, isCancelled, isEnqueue } from '../requests.js';
import { isOfSeal, leftoverKeys } from '../stored.js';
import { drain, enqueue, mirrorLoads, sizesOf, upTo } from './stretches.js';

const hourMs = 3_600_000;

/** Claims jobs in one run. */
async function claim(world: World, queue: Queue, count: number): Promise<Delivery[]> {
  const deliveries = await world.run(Promise.all(upTo(count).map(() => queue.receive())));
  expect(new Set(deliveries.map(({ fencingToken }) => fencingToken)).size).toBe(1);
  return deliveries;
}

async function open(world: World): Promise<[Conclave, Queue]> {
  const client = await world.client();
  await client.mutex('m').run(() => {}); // opens the session
  return [client, client.queue('q')];
}

/** Leaves jobs in an offer that no worker claims or takes back. @returns their ids, and a function that lets them go */
async function stuckOffer(world: World, queue: Queue, count: number): Promise<[string[], () => void]> {
  const [[dispatcher, first], [worker, second]] = [await open(world), await open(world)];
  await queue.enqueue('first');
  const held = await world.run(first.receive());
  const receiving = Promise.all(upTo(count).map(() => outcome(second.receive({ timeoutMs: 100 }))));
  await world.advance(10);
  world.pause(worker);
  const ids = await enqueue(queue, count);
  await world.advance(10);
  world.pause(dispatcher);
  const { kvs } = await world.store.get(prefix('conclave/queue/q/live/assigned/'));
  expect(kvs.filter(({ key }) => toText(key).includes('/offer/'))).toHaveLength(1);
  const release = (): void => {
    world.crash(worker);
    world.resume(dispatcher);
    void held.ack();
    void receiving;
  };
  return [ids, release];
}

describe('get and inspect', () => {
  it('find a job in every kind of list, under either name', async () => {
    await using world = await World.open();
    const [, queue] = await open(world);
    const plain = await enqueue(queue, 3);
    const lookalike = '0'.repeat(plain[0]!.length);
    await queue.enqueue('lookalike', { id: lookalike, priority: 2 });
    const grouped = await queue.enqueue('grouped', { group: 'g' });
    const delayed = await queue.enqueue('delayed', { delayMs: hourMs, group: 'g' });

    for (const [value, id] of plain.entries())
      expect(await queue.get(id)).toMatchObject({ state: 'ready', value });
    expect(await queue.get(lookalike)).toMatchObject({ state: 'ready', value: 'lookalike', priority: 2 });
    expect(await queue.get(grouped.id)).toMatchObject({ state: 'grouped', group: 'g' });
    expect(await queue.get(delayed.id)).toMatchObject({
      state: 'delayed',
      runAt: new Date(world.wallNow() + hourMs),
    });
    expect(await queue.get(plain[1]!.slice(0, -16) + '0'.repeat(16))).toBeUndefined();
    expect(await queue.inspect()).toMatchObject({
      ready: 4,
      grouped: 1,
      delayed: 1,
      running: [],
      workers: 0,
    });
    expect(await queue.inspect({ group: 'g' })).toMatchObject({ ready: 0, grouped: 1, delayed: 1 });
    expect(await queue.inspect({ group: 'other' })).toMatchObject({ ready: 0, grouped: 0, delayed: 0 });
  });

  it('report each job of a run, its progress, its history and the loss of its worker', async () => {
    await using world = await World.open();
    const [[, queue], [worker, own]] = [await open(world), await open(world)];
    const ids = await enqueue(queue, 3);
    const [first, second, third] = await claim(world, own, 3);
    await second!.progress(50);
    await world.run(first!.retry({ error: new Error('failed'), delayMs: hourMs }));

    expect(await queue.get(ids[0]!)).toMatchObject({
      state: 'delayed',
      failures: 1,
      error: expect.stringContaining('failed') as unknown,
    });
    expect(await queue.get(ids[1]!)).toMatchObject({
      running: { attempt: 1, progress: 50, holder: expect.anything() as unknown },
    });
    expect(await queue.inspect()).toMatchObject({
      ready: 0,
      delayed: 1,
      running: [
        { id: ids[1], progress: 50, isOrphan: false },
        { id: third!.id, progress: undefined },
      ],
    });
    world.crash(worker);
    await world.advance(60_000);
    expect((await queue.inspect()).running).toMatchObject([
      { isOrphan: true, progress: undefined },
      { isOrphan: true },
    ]);
    expect(await queue.forceRelease(ids[1]!)).toBe(false);
    expect(await queue.cancel(ids[0]!)).toBe('waiting');
    expect(await queue.cancel(ids[1]!)).toBe('running');
    expect(await drain(world, queue)).toEqual([2]);
    expect(await queue.get(ids[1]!)).toMatchObject({ state: 'cancelled' });
  });

  it('count offered jobs as ready, and only workers with room as idle', async () => {
    await using world = await World.open();
    const [, queue] = await open(world);
    const [ids, release] = await stuckOffer(world, queue, 2);
    expect(await queue.get(ids[1]!)).toMatchObject({ state: 'ready' });
    expect(await queue.inspect()).toMatchObject({ ready: 2, running: [{}], workers: 1 });
    release();
    expect(await drain(world, queue)).toEqual([0, 1]);
  });

  it('do not count a job that was acknowledged over quota, even if its id is in use again', async () => {
    await using world = await World.open();
    const [[, queue], [worker, own]] = [await open(world), await open(world)];
    await queue.enqueue('old', { id: 'a' });
    const delivery = await own.receive();
    world.engine.noSpace = true;
    await world.run(delivery.ack());
    world.crash(worker);
    world.engine.noSpace = false;
    expect(await sizesOf(world, 'assigned/')).toEqual([1]);
    expect(await queue.inspect()).toMatchObject({ ready: 0, running: [] });

    await queue.enqueue('new', { id: 'a' });
    expect(await queue.get('a')).toMatchObject({ state: 'ready', value: 'new' });
    expect(await queue.inspect()).toMatchObject({ ready: 1, running: [] });
    expect(await queue.forceRelease('a')).toBe(false);
    expect(await queue.cancel('a')).toBe('waiting');
    await queue.enqueue('newest', { id: 'a' });
    await world.advance(60_000);
    expect(await drain(world, queue)).toEqual(['newest']);
  });

  it('start again if their revision is compacted between two reads', async () => {
    await using world = await World.open();
    const [client, queue] = await open(world);
    const [id = ''] = await enqueue(queue, 1);

    const late = world.delayRequest(client, { method: 'txn', nth: 2, ms: 100, isSilent: true });
    const finding = queue.get(id);
    await world.advance(50);
    await world.store.put('elsewhere', '');
    world.compact();
    expect(await world.run(finding)).toMatchObject({ state: 'ready' });
    expect(late.hasFired).toBe(true);
  });
});

describe('canceling a waiting job', () => {
  it('splits its stretch anywhere, and keeps the order and the neighbors', async () => {
    await using world = await World.open();
    const [, queue] = await open(world);
    const ids = await enqueue(queue, 8);
    await (await open(world))[1].enqueue('later');
    for (const offset of [3, 0, 7, 5, 4]) expect(await queue.cancel(ids[offset]!)).toBe('waiting');

    expect(await sizesOf(world, 'ready/')).toEqual([2, 1, 1]);
    expect(await queue.cancel(ids[3]!)).toBeUndefined();
    expect(await queue.get(ids[2]!)).toMatchObject({ state: 'ready', value: 2 });
    expect(await drain(world, queue)).toEqual([1, 2, 6, 'later']);
  });

  it('leaves the mirror of a dispatcher with each job once', async () => {
    await using world = await World.open();
    const [[, queue], [worker, own]] = [await open(world), await open(world)];
    const ids = await enqueue(queue, 6);
    const held = await own.receive();
    await queue.cancel(ids[3]!);
    const rest = await claim(world, own, 4);
    expect(rest.map(({ value }) => value)).toEqual([1, 2, 4, 5]);
    expect(mirrorLoads(world, worker)).toBe(1);
    await world.run(Promise.all([held, ...rest].map((each) => each.ack())));
  });

  it('frees its id for a job that the range deletes of its old neighbors do not touch', async () => {
    await using world = await World.open();
    const [, queue] = await open(world);
    const ids = await enqueue(queue, 3);
    world.engine.noSpace = true;
    expect(await world.run(queue.cancel(ids[1]!))).toBe('waiting');
    world.engine.noSpace = false;
    expect(await sizesOf(world, 'ready/')).toEqual([3]);

    expect(await queue.enqueue('again', { id: ids[1]!, delayMs: 1_000 })).toMatchObject({ created: true });
    expect(await queue.get(ids[1]!)).toMatchObject({ state: 'delayed', value: 'again' });
    await world.run(Promise.all(upTo(2).map(async () => (await queue.receive()).ack())));
    expect(await drain(world, queue)).toEqual(['again']);
  });

  it.each([
    ['ready', {}],
    ['grouped', { group: 'g' }],
    ['delayed', { delayMs: hourMs }],
  ])('over quota deletes all keys of a %s job', async (_, options) => {
    await using world = await World.open();
    const [, queue] = await open(world);
    await queue.enqueue('retried', { id: 'a' });
    await world.run((await queue.receive()).retry({ delayMs: hourMs }));
    const { id } = await queue.enqueue('new', options);
    world.engine.noSpace = true;
    expect(await world.run(Promise.all([queue.cancel('a'), queue.cancel(id)]))).toEqual([
      'waiting',
      'waiting',
    ]);
    expect(await leftoverKeys(world)).toEqual([]);
    world.engine.noSpace = false;
  });

  it('takes it out of an offer, and deletes an offer without jobs', async () => {
    await using world = await World.open();
    const [, queue] = await open(world);
    const [ids, release] = await stuckOffer(world, queue, 3);
    expect(await queue.cancel(ids[1]!)).toBe('waiting');
    expect(await sizesOf(world, 'assigned/')).toEqual(expect.arrayContaining([1, 2]));
    await queue.cancel(ids[0]!);
    await queue.cancel(ids[2]!);
    expect(await sizesOf(world, 'assigned/')).toEqual([1]);
    release();
    expect(await drain(world, queue)).toEqual([]);
  });

  it.each([2, 3])(
    'does not delete it if %i jobs were claimed or returned after the read',
    async (claimed) => {
      await using world = await World.open();
      const [[client, queue], [, own]] = [await open(world), await open(world)];
      const ids = await enqueue(queue, 3);
      world.delayRequest(client, { method: 'txn', where: isCancelled, ms: 100, isSilent: true });
      const canceling = queue.cancel(ids[claimed - 1]!);
      await world.advance(10);
      const deliveries = await claim(world, own, claimed);
      if (claimed === 3) await deliveries.pop()![Symbol.asyncDispose]();
      expect(await world.run(canceling)).toBe(claimed === 3 ? 'waiting' : 'running');
      await world.run(Promise.all(deliveries.map((each) => each.ack())));
      expect(await drain(world, own)).toEqual(claimed === 3 ? [] : [2]);
    },
  );

  it('succeeds if another application has deleted its list', async () => {
    await using world = await World.open();
    const [, queue] = await open(world);
    await queue.enqueue('lost', { id: 'a' });
    await world.store.remove(prefix('conclave/queue/q/live/ready/'));
    expect(await queue.get('a')).toBeUndefined();
    expect(await queue.cancel('a')).toBe('waiting');
    expect(await leftoverKeys(world)).toEqual([]);
  });
});

describe('marking one job of a run', () => {
  it('cancel aborts only that job, which is not retried', async () => {
    await using world = await World.open();
    const [[, queue], [, own]] = [await open(world), await open(world)];
    const ids = await enqueue(queue, 3);
    const deliveries = await claim(world, own, 3);
    expect(await Promise.all([queue.cancel(ids[1]!), queue.cancel(ids[1]!)])).toEqual(['running', 'running']);
    await world.settle();

    expect(deliveries.map(({ signal }) => signal.aborted)).toEqual([false, true, false]);
    expect((await queue.inspect()).running.map(({ isCancelled }) => isCancelled)).toEqual([
      undefined,
      true,
      undefined,
    ]);
    await world.run(Promise.all([deliveries[0]!.ack(), deliveries[2]!.ack()]));
    expect(await queue.get(ids[1]!)).toMatchObject({ state: 'running' });
    await world.run(deliveries[1]!.retry());
    expect(await queue.get(ids[1]!)).toMatchObject({ state: 'cancelled' });
    expect(await drain(world, own)).toEqual([]);
  });

  it('forceRelease takes only that job, and counts a lost worker', async () => {
    await using world = await World.open();
    const [[, queue], [, own]] = [await open(world), await open(world)];
    const ids = await enqueue(queue, 3);
    const [first, second, third] = await claim(world, own, 3);
    const released = await Promise.all(upTo(2).map(() => queue.forceRelease(ids[1]!, { reason: 'stuck' })));
    expect(released).toEqual([true, false]);
    await world.advance(1_000);

    expect(second!.signal.reason).toMatchObject({
      code: 'HOLD_LOST',
      cause: expect.any(ForcedRelease) as unknown,
    });
    expect(second!.signal.reason).toMatchObject({ cause: { reason: 'stuck' } });
    await expect(second!.ack()).rejects.toMatchObject({ code: 'HOLD_LOST' });
    await world.run(Promise.all([first!.ack(), third!.ack()]));
    expect(await queue.get(ids[1]!)).toMatchObject({ crashes: 1, failures: 0 });
    expect(await drain(world, own)).toEqual([1]);
  });

  it('forceRelease fences the job immediately, and the next worker recovers it', async () => {
    await using world = await World.open();
    const [[, queue], [worker, own]] = [await open(world), await open(world)];
    const ids = await enqueue(queue, 2);
    const deliveries = await claim(world, own, 2);
    await deliveries[0]!.progress(1);
    const guards = deliveries.map((each) => each.guard());
    world.pause(worker);
    expect(await queue.forceRelease(ids[0]!)).toBe(true);

    const writes = guards.map((guard) =>
      world.store.txn({ if: [guard].flat(), then: [put('elsewhere', '')] }),
    );
    expect((await Promise.all(writes)).map(({ succeeded }) => succeeded)).toEqual([false, true]);
    expect((await leftoverKeys(world)).filter((key) => key.startsWith('progress/'))).toEqual([]);
    expect((await queue.inspect()).running).toMatchObject([{ isOrphan: true }, { isOrphan: false }]);
    const again = await world.run(queue.receive({ timeoutMs: 3_000 }));
    expect(again).toMatchObject({ id: ids[0], attempt: 2 });
    world.resume(worker);
    await world.run(Promise.all([again.ack(), deliveries[1]!.ack()]));
    expect(await drain(world, own)).toEqual([]);
  });

  it('rejects over quota, and changes nothing', async () => {
    await using world = await World.open();
    const [, queue] = await open(world);
    const [id = ''] = await enqueue(queue, 1);
    const delivery = await queue.receive();
    world.engine.noSpace = true;
    for (const call of [() => queue.cancel(id), () => queue.forceRelease(id)])
      expect(await world.run(outcome(call()))).toSatisfy(isSpaceExceeded);
    world.engine.noSpace = false;
    expect(delivery.signal.aborted).toBe(false);
    await world.run(delivery.ack());
  });

  it('leaves no marker if the worker acknowledges the job over quota before it learns of the cancel', async () => {
    await using world = await World.open();
    const [[, queue], [worker, own]] = [await open(world), await open(world)];
    const [id = ''] = await enqueue(queue, 1);
    const delivery = await own.receive();
    world.lagWatches(worker, 500);
    await queue.cancel(id);
    world.engine.noSpace = true;
    await world.run(delivery.ack());
    world.engine.noSpace = false;
    world.lagWatches(worker, 0); // recovery needs the mirror
    expect(await drain(world, own)).toEqual([]);
  });

  it('continues for other calls if the first one is aborted', async () => {
    await using world = await World.open();
    const [[client, queue], [, own]] = [await open(world), await open(world)];
    const ids = await enqueue(queue, 3);
    const deliveries = await claim(world, own, 3);
    const abort = new AbortController();
    world.delayRequest(client, { method: 'txn', where: isCancel, ms: 100, isSilent: true });
    const calls = Promise.all([
      outcome(queue.cancel(ids[0]!, { signal: abort.signal })),
      queue.cancel(ids[1]!),
    ]);
    await world.advance(10);
    await deliveries[2]!.ack();
    abort.abort('stop');
    expect(await world.run(calls)).toEqual(['stop', 'running']);
    await world.settle();
    expect(deliveries.slice(0, 2).map(({ signal }) => signal.aborted)).toEqual([false, true]);
    await world.run(Promise.all(deliveries.slice(0, 2).map((each) => each.ack())));
  });

  it('delays the settlements of the run for at most a second if the client crashes after a conflict', async () => {
    await using world = await World.open();
    const [[client, queue], [, own]] = [await open(world), await open(world)];
    const ids = await enqueue(queue, 3);
    const [first, ...others] = await claim(world, own, 3);
    world.delayRequest(client, { method: 'txn', where: isCancel, ms: 100, isSilent: true });
    void outcome(queue.cancel(ids[2]!));
    await world.advance(10);
    await first!.ack();
    world.dropRequest(client, { method: 'txn', where: isCancel, isSilent: true });
    await world.advance(100);
    world.crash(client);
    const start = world.now();
    await world.run(Promise.all(others.map((each) => each.ack())));
    expect(world.now() - start).toBeGreaterThan(900);
    expect(world.now() - start).toBeLessThanOrEqual(1_000);
  });
});

describe('a client that is 300 ms away', () => {
  async function openFar(world: World): Promise<Queue> {
    const [client, queue] = await open(world);
    world.latency(client, { requestMs: 150, replyMs: 150 });
    return queue;
  }

  it.each([
    ['cancels a waiting job', 1, 'cancel', 'waiting', 4],
    ['cancels a running job', 50, 'cancel', 'running', 5],
    ['force-releases a job', 50, 'forceRelease', true, 5],
  ] as const)('%s whose list changes every 100 ms', async (_, concurrency, method, result, roundTrips) => {
    await using world = await World.open();
    const [[worker, own], far] = [await open(world), await openFar(world)];
    const ids = await enqueue(own, 50);
    const completed: unknown[] = [];
    const handler = async ({ value, signal }: Delivery): Promise<void> => {
      await world.sleep(worker, concurrency === 1 ? 100 : 100 * (Number(value) + 1), { signal });
      completed.push(value);
    };
    const working = own.work(handler, { concurrency, untilEmpty: true, onError: () => {} });
    await world.advance(50);
    const start = world.now();
    expect(await world.run<unknown>(far[method](ids[30]!))).toBe(result);
    expect(world.now() - start).toBeLessThanOrEqual(300 * roundTrips);
    await world.run(working);
    expect(completed.toSorted()).toEqual(
      upTo(50)
        .filter((value) => value !== 30 || result === true)
        .toSorted(),
    );
    expect(await drain(world, own)).toEqual([]);
  });

  it.each(['waiting', 'running'])('cancels 50 %s jobs of one stretch concurrently', async (state) => {
    await using world = await World.open();
    const [[, own], far] = [await open(world), await openFar(world)];
    const ids = await enqueue(own, 50);
    const deliveries = state === 'running' ? await claim(world, own, 50) : [];
    const settled = deliveries.map(async (each) => {
      await new Promise((resolve) => each.signal.addEventListener('abort', resolve));
      await each.retry();
    });
    expect(await world.run(Promise.all(ids.map((id) => far.cancel(id))))).toEqual(ids.map(() => state));
    await world.run(Promise.all(settled));
    await world.run(expectNothing(own));
    expect(await drain(world, own)).toEqual([]);
  });
});

describe('dead letters', () => {
  async function kill(world: World, queue: Queue, count: number): Promise<void> {
    await world.run(Promise.all((await claim(world, queue, count)).map((each) => each.fail('no'))));
  }

  it('a retried job waits at the back, outside the range of its old neighbors', async () => {
    await using world = await World.open();
    const [, queue] = await open(world);
    const ids = await enqueue(queue, 4);
    const [first, second, third] = await claim(world, queue, 3);
    await second!.fail('no');
    expect(await queue.deadLetters.retry(ids[1]!)).toBe(true);
    await world.run(Promise.all([first!.ack(), third!.ack()]));

    const { location } = await locate(QueueClass.contextOf(queue), ids[1]!);
    expect(location).toMatchObject({ state: 'ready', record: { failures: 0, because: 'retried' } });
    expect(await leftoverKeys(world)).toContain(`job/${ids[1]}`);
    expect(await queue.enqueue('twice', { id: ids[1]! })).toMatchObject({
      created: false,
      reason: 'waiting',
    });
    expect(await drain(world, queue)).toEqual([3, 1]);
  });

  it('retryAll returns many jobs to an idle worker, with their groups and without their expiry', async () => {
    await using world = await World.open();
    const [[, queue], [worker]] = [await open(world), await open(world)];
    const expiresAt = world.wallNow() + 500;
    await queue.enqueueAll(
      upTo(45).map((value) => ({ value, id: `job-${value}`, group: `g${value}`, expiresAt })),
    );
    await world.advance(1_000);
    const stop = new AbortController();
    const groups = new Set<unknown>();
    const working = worker.queue('q').work(({ group }) => void groups.add(group), { signal: stop.signal });
    await world.advance(1_000);
    expect(await queue.inspect({ group: 'g7' })).toMatchObject({ dead: 1 });
    expect(await queue.deadLetters.drop('job-0')).toBe(true);

    expect(await world.run(queue.deadLetters.retryAll())).toBe(44);
    await world.advance(100);
    expect(groups.size).toBe(44);
    expect(mirrorLoads(world, worker)).toBe(1);
    stop.abort();
    await world.run(working);
  });

  it('over quota, a retry rejects and a drop succeeds', async () => {
    await using world = await World.open();
    const [, queue] = await open(world);
    const [id = ''] = await enqueue(queue, 1);
    await kill(world, queue, 1);
    world.engine.noSpace = true;
    expect(await world.run(outcome(queue.deadLetters.retry(id)))).toSatisfy(isSpaceExceeded);
    expect(await world.run(queue.deadLetters.drop(id))).toBe(true);
    world.engine.noSpace = false;
    expect(await queue.get(id)).toBeUndefined();
  });
});

describe.each(['dropReply', 'dropRequest', 'repeatRequest'] as const)(
  'with %s, an edit applies once',
  (fault) => {
    const isFence = (request: Parameters<typeof isCancel>[0]): boolean =>
      request.then.some((op) => op.kind === 'put' && toText(op.key).includes('/place/'));

    it.each([
      ['cancel of a waiting job', 3, isCancelled, 'cancel', 'waiting', [2, 4]],
      ['cancel of a running job', 1, isCancel, 'cancel', 'running', [2, 3, 4]],
      ['forceRelease', 1, isFence, 'forceRelease', true, [1, 2, 3, 4]],
      ['deadLetters.retry', 0, isEnqueue, 'retry', true, [0, 2, 3, 4]],
    ] as const)('%s', async (_, offset, where, method, result, left) => {
      await using world = await World.open();
      const [[client, queue], [, own]] = [await open(world), await open(world)];
      const id = (await enqueue(queue, 5))[offset]!;
      const [dead, running] = await claim(world, own, 2);
      await dead!.fail('no');
      const injected = world[fault as 'repeatRequest'](client, { method: 'txn', where, ms: 50 });
      expect(
        await world.run<unknown>(method === 'retry' ? queue.deadLetters.retry(id) : queue[method](id)),
      ).toBe(result);
      await world.advance(100);
      expect(injected.hasFired).toBe(true);
      await world.run(outcome(offset === 1 ? running!.retry() : running!.ack()));
      expect((await drain(world, own)).toSorted()).toEqual(left);
    });
  },
);

it('maxSize counts waiting and running jobs under both names', async () => {
  await using world = await World.open();
  const queue = (await world.client()).queue('q', { maxSize: 3 });
  const [id = ''] = await enqueue(queue, 2);
  await queue.enqueue('chosen', { id: 'a' });
  const delivery = await queue.receive();
  await expect(queue.enqueue('more')).rejects.toMatchObject({ code: 'RESOURCE_EXHAUSTED' });
  expect(await queue.enqueue('same', { id })).toMatchObject({ created: false, reason: 'running' });
  await delivery.ack();
  expect(await queue.enqueue('more')).toMatchObject({ created: true });
});

it('edits of grouped jobs write no key of format 1', async () => {
  await using world = await World.open();
  const [, queue] = await open(world);
  await queue.enqueueAll(['a', 'b'].map((id) => ({ id, value: id, group: 'g' })));
  await queue.cancel('b');
  await (await queue.receive()).fail('no');
  await queue.deadLetters.retry('a');
  await world.settle();
  const { kvs } = await world.store.get(prefix('conclave/queue/q/'));
  const areas = new Set(
    kvs
      .map(({ key }) => toText(key))
      .filter((key) => !isOfSeal(key))
      .map((key) => key.split('/')[3]),
  );
  expect([...areas]).toEqual(['cancelled', 'job', 'live', 'maintainers']);
});

it.each([1, 22, 23])('edits beside three busy workers finish each job once (seed %i)', async (seed) => {
  await using world = await World.open({ seed, trace: false });
  const clients = await Promise.all(upTo(5).map(() => world.client()));
  const queues = clients.map((client) => client.queue<number>('q', { maxCrashes: 100 }));
  const { runtime } = Conclave.contextOf(clients[0]!);
  const below = (limit: number): number => Math.floor(runtime.random() * limit);
  const ids = await enqueue(queues[0]!, 80);
  for (const client of clients) world.latency(client, { requestMs: 1 + below(30), replyMs: 1 + below(30) });
  const stop = new AbortController();
  const started = new Set<string>();
  const working = queues.slice(2).map((queue, i) => {
    const handler = async ({ id, attempt, signal }: Delivery): Promise<string> => {
      started.add(id);
      await world.sleep(clients[i + 2]!, below(200), { signal });
      if (attempt === 1 && below(5) === 0) throw new Error('failed');
      return id;
    };
    return queue.work(handler, { concurrency: 1 + below(12), signal: stop.signal, onError: () => {} });
  });
  const edits = ids.map(async (id, i) => {
    await world.sleep(clients[i % 2]!, below(700));
    return i % 3 === 0 ? queues[i % 2]!.forceRelease(id) : i % 3 === 1 && queues[i % 2]!.cancel(id);
  });
  const results = await world.run(Promise.all(edits));
  await world.advance(10_000);
  stop.abort();
  await world.run(Promise.all(working));

  const jobs = await world.run(Promise.all(ids.map((id) => queues[0]!.get(id, { details: true }))));
  for (const [i, id] of ids.entries()) {
    const states = { waiting: ['cancelled'], running: ['cancelled', 'completed'] }[String(results[i])];
    expect(states ?? ['completed']).toContain(jobs[i]?.state);
    if (results[i] === true) expect(jobs[i]?.attemptsMade).toBeGreaterThan(1);
    if (results[i] === 'waiting') expect(started.has(id)).toBe(jobs[i]?.attemptsMade !== 0);
  }
  expect(await leftoverKeys(world)).toEqual([]);
});
