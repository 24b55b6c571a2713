import { describe, expect, it } from 'vitest';
import { toText } from '../../src/base/bytes.js';
import type { Delivery, KeyValue } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { outcome } from '../lock/observe.js';
import { isClaim, isEnqueue, isReclaim } from './requests.js';

const grants = (world: World, client: Parameters<World['calls']>[0]): number =>
  world.calls(client).filter(({ method }) => method === 'leaseGrant').length;

describe('a cancel', () => {
  it('whose session is lost before it arrives succeeds in the next session, which stays alive', async () => {
    await using world = await World.open();
    const worker = await world.client({ sessionTtlMs: 60_000 });
    const client = await world.client({ sessionTtlMs: 12_000 });
    await client.queue('q').enqueue('x', { id: 'one' });
    const delivery = await worker.queue('q').receive();
    world.lagWatches(client, 5_000); // so that the client does not notice that its session has expired
    await world.expireSession(client);
    const before = grants(world, client);

    expect(await world.run(client.queue('q').cancel('one'))).toBe('running');
    const hold = await client.mutex('m').acquire();
    await world.advance(20_000);

    expect(hold.isHeld()).toBe(true);
    expect(grants(world, client)).toBe(before + 1);
    expect(delivery.isCancelled).toBe(true);
  });

  it('of a waiting job keeps the session if the result lease was revoked', async () => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q');
    const hold = await client.mutex('m').acquire();
    await queue.enqueue('x', { id: 'one' });
    await queue.enqueue('y', { id: 'two' });
    await queue.cancel('one');
    const [result] = (await world.store.get('conclave/queue/q/cancelled/one')).kvs;
    await world.store.lease.revoke((result as KeyValue).lease);

    expect(await world.run(queue.cancel('two'))).toBe('waiting');
    expect(hold.isHeld()).toBe(true);
    expect(await queue.waitFor('two')).toEqual({ state: 'cancelled' });
  });

  it('is not lost if it arrives between the read and the write that recover the job of a lost worker', async () => {
    await using world = await World.open();
    const worker = await world.client({ sessionTtlMs: 12_000 });
    const other = await world.client({ sessionTtlMs: 12_000 });
    const third = await world.client();
    await other.queue('q').enqueue('x', { id: 'one' });
    await worker.queue('q').receive();
    const next = outcome(other.queue('q').receive({ timeoutMs: 30_000 }));
    await world.advance(1_000);
    let cancelled: Promise<unknown> | undefined;
    world.delayRequest(other, {
      method: 'txn',
      where: (request) => {
        if (!isReclaim(request)) return false;
        cancelled ??= third.queue('q').cancel('one');
        return true;
      },
      ms: 1_000,
      isSilent: true,
    });

    await world.expireSession(worker);
    await world.advance(35_000);

    expect(await cancelled).toBe('running');
    expect(await next).toMatchObject({ code: 'WAIT_TIMEOUT' });
    expect(await other.queue('q').waitFor('one')).toEqual({ state: 'cancelled' });
  });
});

describe('an enqueue', () => {
  it('that is confirmed only by its receipt does not report that nothing was enqueued', async () => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 60_000 });
    await client.queue('q').enqueue('the first of its lane');
    world.dropReply(client, { method: 'txn', where: isEnqueue });
    // Prevent the client from reading back what it enqueued.
    for (let i = 0; i < 60; i++) {
      world.dropRequest(client, {
        method: 'txn',
        where: ({ then }) => then.every((op) => op.kind === 'get' && op.revision > 0n),
      });
    }

    const enqueued = await world.run(outcome(client.queue('q').enqueue('x', { id: 'one' })));

    expect(enqueued).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    expect((await world.store.get('conclave/queue/q/job/one')).kvs).toHaveLength(1);
  });

  it('stores the value as it was at the time of the call, so a later mutation does not fail its batch', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    const value: { n: unknown } = { n: 1 };
    const enqueued = Promise.all([queue.enqueue(value), queue.enqueue('other')]);
    await Promise.resolve();
    value.n = 10n; // not serializable as JSON

    expect(await enqueued).toMatchObject([{ created: true }, { created: true }]);
    expect((await queue.receive()).value).toEqual({ n: 1 });
  });
});

describe('work', () => {
  it.each([
    ['has no toString', Object.create(null) as unknown],
    ['has a toString that returns no string', { toString: () => Symbol('text') }],
  ])('records a failure if the thrown value %s', async (_, thrown) => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { attempts: 1 });
    await queue.enqueue('x', { id: 'one' });
    const stop = new AbortController();
    const work = (): never => {
      throw thrown;
    };
    const working = outcome(queue.work(work, { signal: stop.signal }));
    await world.advance(1_000);

    expect(await queue.deadLetters.get('one')).toMatchObject({ reason: 'failed' });
    stop.abort();
    expect(await world.run(working)).toBeUndefined();
  });

  it('stops all its workers when onError throws', async () => {
    await using world = await World.open();
    const [worker, other] = [await world.client(), await world.client()];
    const ran: unknown[] = [];
    const working = outcome(
      worker.queue('q').work(
        async ({ value, key }) => {
          ran.push(value);
          if (ran.length === 1) await world.store.remove(key); // the ack will find the claim lost
        },
        {
          concurrency: 2,
          onError: () => {
            throw new Error('from onError');
          },
        },
      ),
    );
    await other.queue('q').enqueue('first');
    await world.advance(1_000);

    expect(await world.run(working)).toMatchObject({ message: 'from onError' });
    const count = ran.length;
    await other.queue('q').enqueue('second');
    await world.advance(5_000);
    expect(ran).toHaveLength(count);
  });
});

describe('a job', () => {
  it('runs if its group has unlimited concurrency', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q', { groupConcurrency: Number.MAX_SAFE_INTEGER });
    await queue.enqueue('x', { group: 'g' });

    await (await world.run(queue.receive({ timeoutMs: 10_000 }))).ack();
  });

  it('that is retried with an infinite delay is never delivered again', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    await queue.enqueue('x');
    await (await queue.receive()).retry({ delayMs: Infinity });

    const next = outcome(queue.receive({ timeoutMs: 600_000 }));
    await world.advance(600_000);

    expect(await next).toMatchObject({ code: 'WAIT_TIMEOUT' });
  });
});

describe('a receive', () => {
  it.each([
    [1, 1],
    [1, 3],
    [3, 3],
    [3, 5],
  ])('of %i out of %i jobs claims exactly those jobs if its request is duplicated', async (wanted, count) => {
    await using world = await World.open();
    const client = await world.client();
    const queue = client.queue('q');
    for (let i = 0; i < count; i++) await queue.enqueue(i);
    let isDoubled = false;
    world.dropRequest(client, {
      method: 'txn',
      where: (request) => {
        if (!isDoubled && isClaim(request)) {
          isDoubled = true;
          world.engine.execute('txn', request); // a duplicate request whose response is discarded
        }
        return false;
      },
    });

    const receive = (): Promise<Delivery> => queue.receive({ timeoutMs: 10_000 });
    const received = await world.run(Promise.all(Array.from({ length: wanted }, receive)));

    expect(isDoubled).toBe(true);
    expect(received.map(({ value }) => value)).toEqual(Array.from({ length: wanted }, (_, i) => i));
    expect(await queue.inspect()).toMatchObject({ ready: count - wanted });
    for (const delivery of received) await delivery.ack();
    for (let i = wanted; i < count; i++) await (await receive()).ack();
  });

  it('with timeoutMs 0 does not wait while etcd is over quota, and the job is not lost', async () => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 60_000 });
    const queue = client.queue('q');
    await queue.enqueue('x');
    await (await queue.receive()).release();
    world.engine.noSpace = true;

    const received = world.run(outcome(queue.receive({ timeoutMs: 0 })));

    expect(await received).toMatchObject({ code: 'WAIT_TIMEOUT' });
    world.engine.noSpace = false;
    await (await world.run(queue.receive({ timeoutMs: 10_000 }))).ack();
  });

  it('that starts while etcd is over quota keeps waiting', async () => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 60_000 });
    const other = (await world.client()).queue('q');
    await (await client.mutex('m').acquire()).release();
    world.engine.noSpace = true;
    const received = client.queue('q').receive({ timeoutMs: 60_000 });
    await world.advance(10_000);
    world.engine.noSpace = false;
    await other.enqueue('x');

    await (await world.run(received)).ack();
  });
});

describe('a job from a newer version', () => {
  /** Rewrites a job as if a newer version had enqueued it. */
  async function renew(world: World, id: string, under = 'job'): Promise<void> {
    const key = `conclave/queue/q/${under}/${id}`;
    const { kvs } = await world.store.get(key);
    await world.store.put(key, toText((kvs[0] as KeyValue).value).replace('"v":1', '"v":2'));
  }

  it('does not delay the promotion of other jobs, however many such jobs there are', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    const runAt = 1_700_000_000_000 + world.now() + 1_000;
    for (let i = 0; i < 30; i++) {
      await queue.enqueue('new', { id: `a${i}`, runAt });
      await renew(world, `a${i}`);
      await renew(world, `a${i}`, `delayed/${runAt.toString(16).padStart(16, '0')}`);
    }
    await queue.enqueue('old', { id: 'b', runAt: runAt + 1_000 });

    const delivery = await world.run(queue.receive({ timeoutMs: 20_000 }));

    expect(delivery.id).toBe('b');
    await delivery.ack();
  });

  it('does not block the recovery of other jobs of a lost worker', async () => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');
    const lost = await world.client({ sessionTtlMs: 5_000 });
    for (const id of ['a', 'b']) await queue.enqueue(id, { id });
    for (let i = 0; i < 2; i++) await lost.queue('q').receive();
    await renew(world, 'a');
    world.crash(lost);

    const delivery = await world.run(queue.receive({ timeoutMs: 50_000 }));

    expect(delivery.id).toBe('b');
    await delivery.ack();
    // Clean up, because no client of this version can finish the job.
    for (const area of ['job', 'active']) await world.store.remove(`conclave/queue/q/${area}/a`);
  });
});
