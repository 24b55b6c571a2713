import { describe, expect, it } from 'vitest';
import { type Conclave, prefix, put, ReleaseRequest, UnsupportedError } from '../../../../src/index.js';
import { encodeTicket } from '../../../../src/core/wait-queue/ticket-value.js';
import { World } from '../../../../src/testing/index.js';
import { outcome } from '../../../lock/observe.js';
import { marks, sendsMessage, two } from './fixture.js';

const releaseOptions = { reason: 'deploy', deadlineMs: 10_000 };

describe('a holder that is asked to release', () => {
  it('receives the requester, reason and deadline, and keeps the lock', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    await using hold = await holder.mutex('m').acquire();

    const requested = await requester.requestRelease('mutex', 'm', releaseOptions);
    await world.settle();

    expect(requested).toMatchObject([
      { key: hold.key, fencingToken: hold.fencingToken, holder: { name: 'holder' } },
    ]);
    const request: unknown = hold.releaseRequested.reason;
    expect(request).toBeInstanceOf(ReleaseRequest);
    expect(request).toMatchObject({
      by: { name: 'requester' },
      reason: 'deploy',
      deadlineMs: 10_000,
      message: expect.stringMatching(/requester.*deploy.*2023-11-14T.*Z/) as unknown,
    });
    expect([hold.isHeld(), hold.signal.aborted]).toEqual([true, false]);
  });

  it('receives no deadline if none was given', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    await using hold = await holder.mutex('m').acquire();
    await requester.requestRelease('mutex', 'm', { reason: 'deploy', deadlineMs: Infinity });
    await world.settle();
    const { deadlineMs, message } = hold.releaseRequested.reason as ReleaseRequest;
    expect([deadlineMs, message]).toEqual([undefined, expect.stringMatching(/deploy\D*$/)]);
  });

  it('is notified of the first request only', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    await using hold = await holder.mutex('m').acquire();
    let times = 0;
    hold.releaseRequested.addEventListener('abort', () => times++);
    await requester.requestRelease('mutex', 'm', { reason: 'first' });
    await requester.requestRelease('mutex', 'm', { reason: 'second' });
    await world.settle();
    expect([times, (hold.releaseRequested.reason as ReleaseRequest).reason]).toEqual([1, 'first']);
  });

  it('still sees the request after the requester closes', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    await using hold = await holder.mutex('m').acquire();
    await requester.requestRelease('mutex', 'm', releaseOptions);
    await requester.close();
    await world.settle();
    expect(hold.releaseRequested.aborted).toBe(true);
    expect(await marks(world, 'ask')).toEqual([]);
  });

  it('deletes the request on release, still in one round trip', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    const hold = await holder.mutex('m').acquire();
    await requester.requestRelease('mutex', 'm', releaseOptions);
    await world.settle();
    expect(await marks(world, 'ask')).toHaveLength(1);
    const before = world.calls(holder).length;

    await hold.release();

    expect(
      world
        .calls(holder)
        .slice(before)
        .map(({ method }) => method),
    ).toEqual(['txn']);
    expect(await marks(world, 'ask')).toEqual([]);
  });

  it('deletes a request on release even if it has not received the request yet', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    const hold = await holder.mutex('m').acquire();
    world.lagWatches(holder, 5_000);
    await requester.requestRelease('mutex', 'm', releaseOptions);
    await hold.release();
    expect(await marks(world, 'ask')).toEqual([]);
    await world.advance(10_000);
    expect(hold.releaseRequested.aborted).toBe(false);
  });

  it('deletes the request on a local handover, and the next task does not see it', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    const hold = await holder.mutex('m').acquire();
    const next = holder.mutex('m').acquire();
    await world.settle();
    await requester.requestRelease('mutex', 'm', releaseOptions);

    await hold.release();
    await using local = await next;
    await world.settle();

    expect(await marks(world, 'ask')).toEqual([]);
    expect(local.releaseRequested.aborted).toBe(false);
  });

  it('deletes the request if its ticket is deleted manually', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    const hold = await holder.mutex('m').acquire();
    await requester.requestRelease('mutex', 'm', releaseOptions);
    await world.store.remove(hold.key);
    await world.advance(61_000);
    expect(hold.signal.aborted).toBe(true);
    expect(await marks(world, 'ask')).toEqual([]);
  });

  it('receives a request that was sent before its acquire response arrived', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    world.delayReply(holder, { method: 'txn', ms: 500 });
    const acquiring = holder.mutex('m').acquire();
    await world.settle();
    expect(await requester.requestRelease('mutex', 'm', releaseOptions)).toHaveLength(1);
    await requester.close(); // this also deletes the request from etcd
    await world.advance(500);

    await using hold = await acquiring;

    expect(hold.releaseRequested.reason).toMatchObject({ reason: 'deploy' });
  });

  it('receives a request that was sent while its watch was disconnected and then compacted', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    await using hold = await holder.mutex('m').acquire();
    world.partition(holder, { refuses: true });
    await requester.requestRelease('mutex', 'm', releaseOptions);
    await world.store.put('elsewhere', 'x');
    world.compact();

    world.heal(holder);
    await world.advance(5_000); // well before the periodic resync

    expect(hold.releaseRequested.aborted).toBe(true);
  });

  it('receives a request through the periodic resync if its watch misses it', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    await using hold = await holder.mutex('m').acquire();
    world.lagWatches(holder, 300_000);
    await requester.requestRelease('mutex', 'm', releaseOptions);
    await world.advance(61_000);
    expect(hold.releaseRequested.aborted).toBe(true);
  });

  it('receives one request on all holds of a reentrant lock', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    const mutex = holder.mutex('m', { reentrant: true });
    const observed: boolean[] = [];
    await mutex.run(async (outer) => {
      await mutex.run(async (inner) => {
        await requester.requestRelease('mutex', 'm', releaseOptions);
        await world.settle();
        observed.push(outer.releaseRequested.aborted, inner.releaseRequested.aborted);
      });
      expect(await marks(world, 'ask')).toHaveLength(1); // still held
    });
    expect(observed).toEqual([true, true]);
    expect(await marks(world, 'ask')).toEqual([]);
  });

  it('receives a request sent to any lock of a multi-lock', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    const hold = await holder.multiLock(['a', 'b']).acquire();
    expect(await requester.requestRelease('mutex', 'b', releaseOptions)).toMatchObject([
      { key: hold.keys[1] },
    ]);
    await world.settle();
    expect(hold.releaseRequested.aborted).toBe(true);
    await hold.release();
    expect(await marks(world, 'ask')).toEqual([]);
  });

  it('sees the request on both holds of a downgrade', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    const before = await holder.rwLock('l').write.acquire();
    const writer = await before.downgrade();
    await requester.requestRelease('rwLock', 'l', releaseOptions);
    await world.settle();
    expect([before.releaseRequested.aborted, writer.releaseRequested.aborted]).toEqual([true, true]);
    await writer.release();

    const requested = await holder.rwLock('l').write.acquire();
    await requester.requestRelease('rwLock', 'l', releaseOptions);
    await world.settle();
    await using reader = await requested.downgrade();
    expect(reader.releaseRequested.aborted).toBe(true);
  });

  it('sees a request sent after an upgrade, but the writer does not inherit one sent to the reader', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    const first = await holder.rwLock('l').read.acquire();
    const second = await first.tryUpgrade();
    await requester.requestRelease('rwLock', 'l', releaseOptions);
    await world.settle();
    expect([first.releaseRequested.aborted, second?.releaseRequested.aborted]).toEqual([true, true]);
    await second?.release();

    const requested = await holder.rwLock('l').read.acquire();
    await requester.requestRelease('rwLock', 'l', releaseOptions);
    await world.settle();
    const writer = await requested.tryUpgrade();
    expect([requested.releaseRequested.aborted, writer?.releaseRequested.aborted]).toEqual([true, false]);
    expect(await marks(world, 'ask')).toEqual([]);
    await writer?.release();
  });

  it('receives a request as a writer before the upgrade response arrives', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    await holder.rwLock('l').read.run(async (reader) => {
      world.delayReply(holder, { method: 'txn', ms: 500 });
      const upgrading = reader.tryUpgrade();
      await world.settle();
      await requester.requestRelease('rwLock', 'l', releaseOptions);
      await world.advance(500);

      expect((await upgrading)?.releaseRequested.reason).toMatchObject({ reason: 'deploy' });
      expect(reader.releaseRequested.reason).toMatchObject({ reason: 'deploy' });
    });
  });

  it.each([
    [30 * 86_400_000, 30 * 86_400_000],
    [1e300, undefined],
  ])('receives a request with a deadline of %d ms', async (deadlineMs, received) => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    await using hold = await holder.mutex('m').acquire();

    await requester.requestRelease('mutex', 'm', { reason: 'deploy', deadlineMs });
    await world.settle();

    expect(hold.releaseRequested.reason).toMatchObject({ reason: 'deploy', deadlineMs: received });
  });

  it('ignores malformed requests', async () => {
    await using world = await World.open();
    const { holder } = await two(world);
    await using hold = await holder.mutex('m').acquire();
    const [session = ''] = (await world.store.get(prefix('conclave/session/'))).kvs
      .map(({ key }) => Buffer.from(key).toString())
      .filter((key) => key.includes(hold.key.split('/').pop()!.split('-')[0]!));
    const requestKey = `${session}/ask/${hold.key.split('/').pop()!}`;
    for (const value of [
      '',
      'please',
      '[]',
      'null',
      '{"v":1,"reason":"x"}',
      '{"v":1,"by":{},"reason":"x","at":0}',
    ])
      await world.store.put(requestKey, value);
    await world.settle();
    expect(hold.releaseRequested.aborted).toBe(false);
  });
});

describe('a release request', () => {
  it('reaches all readers and no waiters', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    const third = await world.client({ holder: 'third' });
    await using one = await holder.rwLock('l').read.acquire();
    await using other = await third.rwLock('l').read.acquire();
    const waiting = requester.rwLock('l').write.acquire();
    await world.settle();

    const requested = await requester.requestRelease('rwLock', 'l', releaseOptions);
    await world.settle();

    expect(requested.map(({ holder: identity }) => identity?.name)).toEqual(['holder', 'third']);
    expect([one, other].map((hold) => hold.releaseRequested.aborted)).toEqual([true, true]);
    await one.release();
    await other.release();
    await using writer = await waiting;
    expect(writer.releaseRequested.aborted).toBe(false);
  });

  it.each([
    ['semaphore', (client: Conclave) => client.semaphore('s', { limit: 2 }).acquire(), 's'],
    ['election', (client: Conclave) => client.election('e').campaign('me'), 'e'],
    ['mutex', (client: Conclave) => client.mutex({ path: '/raw' }).acquire(), { path: '/raw' }],
  ] as const)('reaches the holder of a %s', async (kind, acquire, location) => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    await using hold = await acquire(holder);
    expect(await requester.requestRelease(kind, location, releaseOptions)).toHaveLength(1);
    await world.settle();
    expect(hold.releaseRequested.aborted).toBe(true);
  });

  it('reaches a holder in another namespace on a shared path', async () => {
    await using world = await World.open();
    const holder = await world.client({ namespace: 'shop' });
    const requester = await world.client({ namespace: 'ops' });
    const hold = await holder.mutex({ path: '/raw' }).acquire();
    await requester.requestRelease('mutex', { path: '/raw' }, releaseOptions);
    await world.settle();
    expect(hold.releaseRequested.aborted).toBe(true);
    await hold.release();
    expect((await world.store.get(prefix('shop/session/'))).count).toBe(1);
  });

  it('opens no session if there is no holder', async () => {
    await using world = await World.open();
    const requester = await world.client();
    expect(await requester.requestRelease('mutex', 'm', releaseOptions)).toEqual([]);
    expect(world.calls(requester).map(({ method }) => method)).toEqual(['get']);
  });

  it('rejects and notifies no holder if one of the holders is another application', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    world.allowKeys('/raw');
    await world.store.put('/raw/694d', '');
    const rejected = await outcome(requester.requestRelease('mutex', { path: '/raw' }, releaseOptions));
    expect(rejected).toBeInstanceOf(UnsupportedError);
    expect(rejected).toMatchObject({
      message: expect.stringMatching(/\/raw\/694d\b.*forceRelease.*ticket/) as unknown,
    });

    await using hold = await holder.rwLock('l').read.acquire();
    const [session] = (await world.store.get(prefix('conclave/session/'))).kvs;
    const value = encodeTicket({ name: 'x', host: 'h', pid: 1, ns: 'n' }, 0, { mode: 'read' });
    const foreign = value.replace(/"holder":\{.*?\},/, '');
    await world.store.do(put('conclave/rw/l/zz', foreign, { lease: session?.lease ?? 0n }));
    expect(await outcome(requester.requestRelease('rwLock', 'l', releaseOptions))).toBeInstanceOf(
      UnsupportedError,
    );
    await world.settle();
    expect(hold.releaseRequested.aborted).toBe(false);
    await world.store.remove('conclave/rw/l/zz');
  });

  it('has no effect if it arrives after another client has acquired the lock', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    const third = await world.client();
    const hold = await holder.mutex('m').acquire();
    const waiting = third.mutex('m').acquire();
    await world.settle();
    world.delayRequest(requester, { method: 'txn', where: sendsMessage('ask'), ms: 1_000, isSilent: true });
    const requesting = requester.requestRelease('mutex', 'm', releaseOptions);
    await world.settle();
    await hold.release();
    await using next = await waiting;
    await world.advance(2_000);

    expect(await requesting).toEqual([]);
    expect(next.releaseRequested.aborted).toBe(false);
    expect(await marks(world, 'ask')).toEqual([]);
  });

  it('reports success if its response is lost', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    await using hold = await holder.mutex('m').acquire();
    world.dropReply(requester, { method: 'txn', where: sendsMessage('ask') });
    expect(await world.run(requester.requestRelease('mutex', 'm', releaseOptions))).toHaveLength(1);
    expect(hold.releaseRequested.aborted).toBe(true);
  });

  it('is retried if it is lost', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    await using hold = await holder.mutex('m').acquire();
    world.dropRequest(requester, { method: 'txn', where: sendsMessage('ask') });
    expect(await world.run(requester.requestRelease('mutex', 'm', releaseOptions))).toHaveLength(1);
    await world.settle();
    expect(hold.releaseRequested.aborted).toBe(true);
  });

  it('is not replaced by a late duplicate of an older request, and a duplicate does not reach a later holder', async () => {
    await using world = await World.open();
    const { holder, requester } = await two(world);
    const hold = await holder.mutex('m').acquire();
    world.repeatRequest(requester, { method: 'txn', where: sendsMessage('ask'), ms: 5_000 });
    await world.run(requester.requestRelease('mutex', 'm', { reason: 'first' }));
    await world.run(requester.requestRelease('mutex', 'm', { reason: 'second' }));
    const [key = ''] = await marks(world, 'ask');
    await world.advance(6_000);
    expect(Buffer.from((await world.store.get(key)).kvs[0]!.value).toString()).toContain('"second"');

    world.repeatRequest(requester, { method: 'txn', where: sendsMessage('ask'), ms: 5_000 });
    await world.run(requester.requestRelease('mutex', 'm', { reason: 'third' }));
    await hold.release();
    await using next = await holder.mutex('m').acquire();
    await world.advance(6_000);
    expect(await marks(world, 'ask')).toEqual([]);
    expect(next.releaseRequested.aborted).toBe(false);
  });

  it('rejects with UNAVAILABLE within its timeout if etcd is unavailable', async () => {
    await using world = await World.open();
    const requester = await world.client({ dialTimeoutMs: 2_000 });
    world.partition(requester, { refuses: true });
    const before = world.now();
    expect(await world.run(outcome(requester.requestRelease('mutex', 'm', releaseOptions)))).toMatchObject({
      code: 'UNAVAILABLE',
    });
    expect(world.now() - before).toBeLessThanOrEqual(2_000);
  });

  it('is rejected after close', async () => {
    await using world = await World.open();
    const requester = await world.client();
    await requester.close();
    expect(await outcome(requester.requestRelease('mutex', 'm', releaseOptions))).toMatchObject({
      code: 'CLOSED',
    });
    expect(await outcome(requester.forceRelease('mutex', 'm', releaseOptions))).toMatchObject({
      name: 'TypeError',
    });
    expect(await outcome(requester.forceRelease('mutex', 'm', { reason: 'x' }))).toMatchObject({
      code: 'CLOSED',
    });
  });
});
