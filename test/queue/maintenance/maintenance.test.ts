import { describe, expect, it } from 'vitest';
import { type Conclave, prefix } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { outcome } from '../../lock/observe.js';
import { assertsFormat1, byFormat, isFormat2 } from '../../support/queue-format.js';
import { startMaintenance } from '../pair.js';
import { isCancel, isClaim, isEnqueue, isPromotion, isReclaim } from '../requests.js';

async function clients(world: World, count: number): Promise<Conclave[]> {
  return Promise.all(Array.from({ length: count }, () => world.client({ sessionTtlMs: 12_000 })));
}

describe('a job of a lost worker', () => {
  it('is not redelivered if it is canceled just before its recovery', async () => {
    await using world = await World.open();
    const [worker, other, third] = await clients(world, 3);
    await other!.queue('q').enqueue('x', { id: 'one' });
    await worker!.queue('q').receive();
    const next = outcome(other!.queue('q').receive({ timeoutMs: 30_000 }));
    await world.advance(1_000);
    world.delayRequest(other!, { method: 'txn', where: isReclaim, ms: 500, isSilent: true });
    world.crash(worker!);
    for (let i = 0; i < 100 && !(await isOrphan(other!)); i++) await world.advance(200);

    const cancelled = await world.run(third!.queue('q').cancel('one'));
    await world.advance(30_000);

    expect(cancelled).toBe('running');
    expect(await next).toMatchObject({ code: 'WAIT_TIMEOUT' });
    expect(await other!.queue('q').inspect()).toMatchObject({ ready: 0, running: [] });
  });

  it('is dead-lettered after maxCrashes crashes and immediately frees its slot for the next job of its group', async () => {
    await using world = await World.open();
    const [producer, last] = await clients(world, 2);
    const options = { maxCrashes: 2 };
    await producer!.queue('q', options).enqueueAll([
      { value: 'poison', group: 'g' },
      { value: 'next', group: 'g' },
    ]);
    await world.advance(100);
    for (let i = 0; i < 2; i++) {
      const worker = await world.client({ sessionTtlMs: 3_000 });
      const delivery = await world.run(worker.queue('q', options).receive());
      expect(delivery).toMatchObject({ value: 'poison', attempt: i + 1 });
      world.crash(worker);
      if (i === 0) void outcome(last!.queue('q', options).receive({ timeoutMs: 1 }));
      await world.advance(8_000);
    }

    const next = await world.run(last!.queue('q', options).receive(), { limitMs: 20_000 });

    expect(next.value).toBe('next');
    expect(await last!.queue('q').inspect()).toMatchObject({ dead: 1 });
    await next.ack();
  });

  it('is redelivered even if the process that is recovering it also crashes', async () => {
    await using world = await World.open();
    const [maintainer, other, producer] = await clients(world, 3);
    const worker = await world.client({ sessionTtlMs: 3_000 });
    await producer!.queue('q').enqueue('x');
    await worker.queue('q').receive();
    void outcome(maintainer!.queue('q').receive());
    await world.advance(1_000);
    const next = other!.queue('q').receive();
    await world.advance(1_000);
    world.onProbe('queue.orphans', () => world.crash(maintainer!), { client: maintainer! });
    world.crash(worker);

    const delivery = await world.run(next);

    expect(delivery.attempt).toBe(2);
    await delivery.ack();
  });
});

describe('a group', () => {
  it('runs one job at a time in order, even if the jobs were enqueued separately', async () => {
    await using world = await World.open();
    const [worker, producer] = await clients(world, 2);
    const queue = worker!.queue('q');
    for (const value of ['first', 'second', 'third'])
      await producer!.queue('q').enqueue(value, { group: 'g' });

    for (const value of ['first', 'second', 'third']) {
      const delivery = await world.run(queue.receive());
      expect(delivery.value).toBe(value);
      expect(await outcome(queue.receive({ timeoutMs: 0 }))).toMatchObject({ code: 'WAIT_TIMEOUT' });
      await delivery.ack();
    }
  });

  it('continues immediately when one of its jobs has expired', async () => {
    await using world = await World.open();
    const [client] = await clients(world, 1);
    const queue = client!.queue('q');
    await queue.enqueue('late', { group: 'g', expiresAt: 0 });
    await queue.enqueue('next', { group: 'g' });
    await world.advance(100);

    const delivery = await world.run(queue.receive(), { limitMs: 5_000 });

    expect(delivery.value).toBe('next');
    await delivery.ack();
  });

  it('is filled only to the groupConcurrency of the filling process, even if others filled more slots', async () => {
    assertsFormat1('slots');
    await using world = await World.open();
    const [many, few] = await clients(world, 2);
    const generous = many!.queue('q', { groupConcurrency: 4 });
    await generous.enqueueAll(Array.from({ length: 4 }, (_, value) => ({ value, group: 'g' })));
    await world.advance(100);
    const first = await generous.receive();
    await generous.receive();

    const strict = few!.queue('q', { groupConcurrency: 1 });
    await strict.enqueue('more', { group: 'g' });
    await world.advance(1_000);
    await world.store.remove(first.key); // instead of an ack, which could refill the group to 4 slots
    await strict.enqueue('still more', { group: 'g' });
    await world.advance(100);

    expect((await strict.inspect()).grouped).toBe(2);
  });
});

describe('a group damaged by another etcd client', () => {
  it.each(['job/one', ...byFormat(['ready/', 'active/'], ['live/group/', 'live/assigned/'])])(
    'continues after the %s key of its job is deleted',
    async (deleted) => {
      await using world = await World.open();
      const [worker, producer] = await clients(world, 2);
      await producer!.queue('q').enqueueAll([
        { value: 'first', id: 'one', group: 'g' },
        { value: 'next', group: 'g' },
      ]);
      await world.advance(100);
      if (/active|assigned/.test(deleted)) await worker!.queue('q').receive();
      const keys = prefix(`conclave/queue/q/${deleted}`);
      await world.store.remove(isFormat2() ? (await world.store.get(keys)).kvs[0]!.key : keys);

      const next = await world.run(producer!.queue('q').receive(), { limitMs: 70_000 });

      expect(next.value).toBe('next');
      await next.ack();
    },
  );
});

describe('with a process that only schedules', () => {
  it('the groupConcurrency of the workers applies instead of its own', async () => {
    await using world = await World.open();
    const [web, worker] = await clients(world, 2);
    await web!.queue('q').schedule('s', { everyMs: 86_400_000 }, 'x');
    await world.advance(100);
    let running = 0;
    const stop = new AbortController();
    const working = worker!.queue('q', { groupConcurrency: 3 }).work(
      async () => {
        running++;
        await new Promise((resolve) => stop.signal.addEventListener('abort', resolve));
      },
      { concurrency: 10, signal: stop.signal },
    );

    await web!.queue('q').enqueueAll([1, 2].map((value) => ({ value, group: 'g' })));
    await world.advance(1_000);
    expect(running).toBe(2);
    await web!.queue('q').enqueueAll([3, 4].map((value) => ({ value, group: 'g' })));
    await world.advance(1_000);

    expect(running).toBe(3);
    stop.abort();
    await world.run(working);
  });

  it('the maxCrashes of the lost worker applies instead of its own', async () => {
    await using world = await World.open();
    const [web] = await clients(world, 1);
    await startMaintenance(web!.queue('q', { maxCrashes: 1 }));
    await web!.queue('q').enqueue('x', { id: 'one' });
    for (let attempt = 1; attempt <= 2; attempt++) {
      const worker = await world.client({ sessionTtlMs: 3_000 });
      const delivery = await world.run(worker.queue('q', { maxCrashes: 2 }).receive());
      expect(delivery).toMatchObject({ id: 'one', attempt });
      world.crash(worker);
      await world.advance(8_000);
    }

    expect(await web!.queue('q').deadLetters.get('one')).toMatchObject({ reason: 'crashed', attempts: 2 });
  });
});

describe('a delayed job', () => {
  it('is delivered on time even if the watch on delayed jobs fell behind a compaction', async () => {
    await using world = await World.open();
    const [worker, producer] = await clients(world, 2);
    const received = worker!.queue('q').receive();
    await world.advance(1_000);
    world.compactUnderWatches(worker!);
    await world.advance(1_000);

    await producer!.queue('q').enqueue('x', { runAt: await wallNow(producer!, 3_000) });
    const delivery = await world.run(received, { limitMs: 3_500 });

    await delivery.ack();
  });

  it('from a producer whose clock is far behind is delivered as soon as it is enqueued', async () => {
    await using world = await World.open();
    const [worker, producer] = await clients(world, 2);
    const received = worker!.queue('q').receive();
    await world.advance(30_000);
    const now = await wallNow(producer!, 0);
    world.jumpWall(producer!, -200_000);

    await producer!.queue('q').enqueue('x', { runAt: now - 100_000 });
    const delivery = await world.run(received, { limitMs: 2_000 });

    await delivery.ack();
  });

  it('is promoted again promptly if its promotion failed because the floor moved', async () => {
    assertsFormat1('floors');
    await using world = await World.open();
    const [worker, producer] = await clients(world, 2);
    const received = worker!.queue('q').receive();
    await world.advance(1_000);
    await producer!.queue('q').enqueue('x', { runAt: await wallNow(producer!, 1_000) });
    world.delayRequest(worker!, { method: 'txn', where: isPromotion, ms: 100, isSilent: true });
    await world.advance(1_050);
    const beyond = (world.revision + 0n).toString(16).padStart(16, '0');
    await world.store.put('conclave/queue/q/floor/ready/0', beyond);
    await world.store.put('elsewhere', '');

    const delivery = await world.run(received, { limitMs: 2_000 });

    await delivery.ack();
  });
});

describe('cancel', () => {
  it('removes a waiting job even if the retention lease was revoked', async () => {
    await using world = await World.open();
    const [client] = await clients(world, 1);
    const queue = client!.queue('q');
    await queue.enqueue('a', { id: 'a' });
    await queue.enqueue('b', { id: 'b' });
    expect(await queue.cancel('a')).toBe('waiting');
    const [kept] = (await world.store.get('conclave/queue/q/cancelled/a')).kvs;
    await world.store.lease.revoke(kept!.lease);
    const lost = (await client!.mutex('m').acquire()).signal;

    expect(await world.run(queue.cancel('b'))).toBe('waiting');

    expect(lost.aborted).toBe(false);
    expect(await queue.inspect()).toMatchObject({ ready: 0 });
  });

  it('notifies the worker even if the canceling client loses its session during the call', async () => {
    await using world = await World.open();
    const [worker, other] = await clients(world, 2);
    await worker!.queue('q').enqueue('x', { id: 'one' });
    const delivery = await worker!.queue('q').receive();
    await other!.mutex('m').run(() => {});
    world.delayRequest(other!, { method: 'txn', where: isCancel, ms: 60_000 });

    const cancelled = other!.queue('q').cancel('one');
    await world.expireSession(other!);

    expect(await world.run(cancelled)).toBe('running');
    expect(delivery.isCancelled).toBe(true);
    await delivery.ack();
  });

  it('finishes a claimed job before its handler starts, and the worker continues', async () => {
    await using world = await World.open();
    const [worker, other] = await clients(world, 2);
    await other!.queue('q').enqueue('x', { id: 'one' });
    world.delayReply(worker!, { method: 'txn', where: isClaim, ms: 500 });
    const seen: unknown[] = [];
    const errors: unknown[] = [];
    const stop = new AbortController();
    const working = worker!.queue('q').work((delivery) => seen.push(delivery.value), {
      signal: stop.signal,
      onError: (error) => errors.push(error),
    });
    await world.advance(100);
    const cancelled = other!.queue('q').cancel('one');
    await world.advance(1_000);
    await other!.queue('q').enqueue('y');
    await world.advance(1_000);
    stop.abort();
    await world.run(working);

    expect(await cancelled).toBe('running');
    expect(seen).toEqual(['y']);
    expect(await other!.queue('q').inspect()).toMatchObject({ ready: 0, running: [] });
  });
});

describe('enqueue', () => {
  it('reports an unknown outcome if it was applied but cannot determine which jobs were new', async () => {
    await using world = await World.open();
    const [client] = await clients(world, 1);
    await client!.queue('q').enqueue('the first of its lane');
    world.dropReply(client!, { method: 'txn', where: isEnqueue });
    world.dropRequest(client!, {
      method: 'txn',
      where: ({ if: conditions, then: [first] }) => {
        const isHistoricalRead = conditions.length === 0 && first?.kind === 'get' && first.revision > 0n;
        if (isHistoricalRead) world.partition(client!);
        return isHistoricalRead;
      },
    });

    const seen = outcome(client!.queue('q').enqueue('x', { id: 'one' }));
    const error = await world.run(seen);

    expect(error).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    world.heal(client!);
    expect((await world.store.get('conclave/queue/q/job/one')).kvs).toHaveLength(1);
  });

  it('reports a duplicate id as not created, even if the queue is full', async () => {
    await using world = await World.open();
    const [client] = await clients(world, 1);
    const queue = client!.queue('q', { maxSize: 1 });
    await queue.enqueue('x', { id: 'one' });

    expect(await queue.enqueue('x', { id: 'one' })).toEqual({ id: 'one', created: false, reason: 'waiting' });
    await expect(queue.enqueue('y', { id: 'two' })).rejects.toMatchObject({ code: 'RESOURCE_EXHAUSTED' });
  });
});

async function isOrphan(client: Conclave): Promise<boolean> {
  const { running } = await client.queue('q').inspect();
  return running.some((job) => job.isOrphan);
}

/** Returns the wall-clock time of `client` plus `laterMs`. */
async function wallNow(client: Conclave, laterMs: number): Promise<number> {
  const delivery = await (async () => {
    const queue = client.queue('clock');
    await queue.enqueue('');
    return queue.receive();
  })();
  await delivery.ack();
  return delivery.enqueuedAt.getTime() + laterMs;
}

it.each([0, 1, 2, 3, 4, 5, 6])(
  'maintenance continues if the process uses the queue again just as maintenance is about to stop (%d)',
  async (turns) => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q');
    await expect(queue.receive({ timeoutMs: 0 })).rejects.toMatchObject({ code: 'WAIT_TIMEOUT' });
    const txn = client.store.txn.bind(client.store);
    let received: Promise<void> | undefined;
    const receive = async (): Promise<void> => {
      for (let i = 0; i < turns; i++) await Promise.resolve();
      await (await queue.receive()).ack();
    };
    Object.assign(client.store, {
      txn: async (...call: Parameters<typeof txn>) => {
        const response = await txn(...call);
        const isExistenceCheck = call[0].then?.every((op) => op.kind === 'get' && op.limit === 1);
        if (isExistenceCheck) received ??= receive();
        return response;
      },
    });
    await world.advance(byFormat(61_000, 121_000)); // in format 2, the unused worker stays for a minute
    expect(received).toBeDefined();

    await queue.enqueue('x', { delayMs: 1_000 });
    await world.advance(5_000);

    expect(await queue.inspect()).toMatchObject({ delayed: 0, ready: 0 });
    await received;
  },
);
