import { once } from 'node:events';
import { describe, expect, it, vi } from 'vitest';
import { type Conclave, type ReserveOptions, toText } from '../../src/index.js';
import type { TxnOp } from '../../src/store/model/operations.js';
import { World } from '../../src/testing/index.js';
import { mentioning } from '../support/mentioning.js';
import { outcome, ticketsOf } from './observe.js';

const first = { owner: 'run/1', ttlMs: 60_000 };
const second = { owner: 'run/2', ttlMs: 60_000 };
/** Matches the transaction that reserves, extends or unreserves. */
const write = {
  method: 'txn',
  where: ({ then }: TxnOp) => then.some((op) => op.kind === 'put' && toText(op.key).includes('/did/')),
} as const;

/** Opens two clients. The first has only the permissions of the documented mutex role. */
async function open(world: World) {
  const [client, other] = [await world.client(), await world.client()];
  world.deny(client, 'conclave/did/');
  return { client, other, here: client.mutex('m'), there: other.mutex('m') };
}

async function unusedLeases(world: World) {
  await world.settle();
  const { leases } = await world.store.lease.list();
  const states = await Promise.all(leases.map((id) => world.store.lease.timeToLive(id, { keys: true })));
  return states.filter(({ keys }) => keys.length === 0);
}

describe('a reservation', () => {
  // guarantees.md: reservation-excludes
  it('excludes holds and other owners until any process unreserves it', async () => {
    await using world = await World.open();
    const { other, here, there } = await open(world);
    const hold = await there.acquire();
    expect(await here.tryReserve(first)).toBeUndefined();
    expect(await here.unreserve(first.owner)).toBe(false);
    await hold.release();

    const reservation = (await here.tryReserve(first))!;

    expect(reservation.fencingToken).toBeGreaterThan(hold.fencingToken);
    expect(JSON.stringify(reservation)).toContain(`"${reservation.fencingToken}"`);
    expect((await there.inspect()).holder).toMatchObject({ ...reservation, owner: first.owner });
    expect(await here.tryAcquire()).toBeUndefined();
    expect(await other.multiLock(['m', 'n']).tryAcquire()).toBeUndefined();
    expect(await here.tryReserve(second)).toBeUndefined();
    expect(await here.unreserve(second.owner)).toBe(false);
    const next = here.acquire();
    expect([await there.unreserve(first.owner), await there.unreserve(first.owner)]).toEqual([true, false]);
    expect((await next).fencingToken).toBeGreaterThan(reservation.fencingToken);
    expect(await unusedLeases(world)).toEqual([]);
  });

  // guarantees.md: reservation-lasts
  it.each([
    ['close', 0.5, 2_000],
    ['close', 2_001, 3_000],
    ['crash', 40_000, 40_000],
  ])('outlives a %s, and rounds a ttlMs of %d up to %d', async (end, ttlMs, grantedMs) => {
    await using world = await World.open();
    const { client, here, there } = await open(world);
    await here.tryReserve({ ...first, ttlMs });
    if (end === 'close') await client.close();
    else world.crash(client);

    await world.run(there.acquire());

    expect(world.now()).toBeGreaterThanOrEqual(grantedMs);
    expect(world.now()).toBeLessThanOrEqual(grantedMs + 500);
  });

  // guarantees.md: reservation-lasts
  it.each([2_000, 30_000])('keeps its token if extended by %d ms while others wait', async (ttlMs) => {
    await using world = await World.open();
    const { here, there } = await open(world);
    const reservation = await here.tryReserve({ ...first, ttlMs: 10_000 });
    const starts = [here, there].map((mutex) => mutex.run(() => Math.floor(world.now() / 1_000) * 1_000));
    await world.advance(5_000);

    expect(await there.tryReserve({ ...first, ttlMs })).toEqual(reservation);

    expect(await unusedLeases(world)).toEqual([]);
    expect(await world.run(Promise.all(starts))).toEqual([5_000 + ttlMs, 5_000 + ttlMs]);
  });

  it('is only extended if the call has a fencingToken', async () => {
    await using world = await World.open();
    const { here } = await open(world);
    const { fencingToken } = (await here.tryReserve(first))!;
    expect(await here.tryReserve({ ...first, fencingToken })).toMatchObject({ fencingToken });
    expect(await here.tryReserve({ ...second, fencingToken })).toBeUndefined();

    await world.advance(61_000);

    expect(await here.tryReserve({ ...first, fencingToken })).toBeUndefined();
    expect((await here.tryReserve(first))!.fencingToken).toBeGreaterThan(fencingToken);
    expect(await here.tryReserve({ ...first, fencingToken })).toBeUndefined();
  });

  it('shows since when and until when it lasts, also in messages', async () => {
    await using world = await World.open();
    const { client, here, there } = await open(world);
    const start = Date.parse((await here.run(() => here.inspect())).holder!.since!);
    const at = (ms: number) => new Date(start + ms).toISOString();
    const reservation = (await here.tryReserve({ ...first, ttlMs: 10_000 }))!;
    await world.advance(5_000);
    await there.tryReserve({ ...first, ttlMs: 59_001 });
    const before = world.calls(client).length;

    const { holder } = await here.inspect();

    const times = { since: at(0), heldSince: at(0), reservedUntil: at(65_000) };
    expect(holder).toEqual({ ...reservation, owner: first.owner, ...times });
    expect(world.calls(client).length - before).toBe(1);
    await expect(world.run(here.acquire({ timeoutMs: 100 }))).rejects.toThrow(
      `the reservation of "run/1" since ${at(0)} until at least ${at(65_000)}, token`,
    );
  });

  it.each(['pause', 'suspend'] as const)(
    'is extended and ended after a %s that outlasts the session',
    async (freeze) => {
      await using world = await World.open();
      const { client, here } = await open(world);
      const reservation = await here.tryReserve(first);
      const results = [];

      for (const call of [() => here.tryReserve(first), () => here.unreserve(first.owner)]) {
        world[freeze](client);
        await world.advance(50_000);
        world.resume(client);
        results.push(await world.run<unknown>(call()));
      }

      expect(results).toEqual([reservation, true]);
    },
  );

  it('is named in messages, and can be force-released', async () => {
    await using world = await World.open();
    const { other, here, there } = await open(world);
    await here.tryReserve(first);

    await expect(world.run(there.acquire({ timeoutMs: 100 }))).rejects.toThrow(mentioning(first.owner));
    await expect(other.requestRelease('mutex', 'm')).rejects.toThrow(mentioning(first.owner));
    expect(await other.forceRelease('mutex', 'm')).toMatchObject({ owner: first.owner });
    expect(await here.unreserve(first.owner)).toBe(false);
  });

  it('costs one read if the mutex is taken, and opens no session', async () => {
    await using world = await World.open();
    const { client, here, there } = await open(world);
    await there.tryReserve(second);
    const before = world.calls(client).length;

    await here.tryReserve(first);

    expect(world.calls(client).slice(before)).toMatchObject([{ method: 'get' }]);
  });

  it.each(['here', 'there'] as const)(
    'is kept, and can be ended %s, while etcd is over quota',
    async (where) => {
      await using world = await World.open();
      const mutexes = await open(world);
      await mutexes.here.tryReserve(first);
      world.engine.noSpace = true;

      await expect(world.run(mutexes[where].tryReserve(first))).rejects.toThrow(mentioning('quota'));
      expect(await world.run(mutexes[where].unreserve(first.owner))).toBe(true);
    },
  );

  it.each<[string, unknown]>([
    ['owner', ''],
    ['owner', undefined],
    ['owner', 42],
    ['owner', 'x'.repeat(513)],
    ['ttlMs', undefined],
    ['ttlMs', 0],
    ['ttlMs', Number.NaN],
    ['ttlMs', Infinity],
    ['ttlMs', '1000'],
    ['fencingToken', '7'],
    ['signal', {}],
    ['timeoutMs', 1],
  ])('rejects a bad %s before any request', async (name, value) => {
    await using world = await World.open();
    const { client, here } = await open(world);
    const before = world.calls(client);

    await expect(here.tryReserve({ ...first, [name]: value })).rejects.toThrow(mentioning(name));
    if (name === 'owner') await expect(here.unreserve(value as string)).rejects.toThrow(mentioning(name));

    expect(world.calls(client)).toEqual(before);
  });

  it('is not changed through the path above it', async () => {
    await using world = await World.open();
    const client = await world.client();
    const [parent, child] = [client.mutex({ path: '/a' }), client.mutex({ path: '/a/b' })];
    await child.tryReserve(first);

    expect(await parent.tryReserve(first)).toBeUndefined();
    expect([await parent.unreserve(first.owner), await child.unreserve(first.owner)]).toEqual([false, true]);
  });

  it('rejects lockDelayMs', async () => {
    await using world = await World.open();
    const mutex = (await world.client()).mutex('m', { lockDelayMs: 1_000 });

    await expect(mutex.tryReserve(first)).rejects.toThrow(mentioning('lockDelayMs'));
  });
});

// guarantees.md: reservation-excludes
describe('concurrent calls on a reservation', () => {
  async function race(world: World, options: (i: number) => ReserveOptions) {
    const clients = await Promise.all(Array.from({ length: 5 }, () => world.client()));
    for (const client of clients) world.latency(client, { requestMs: 5, replyMs: 5 });
    const mutexes = clients.map((client) => client.mutex('m'));
    const results = await world.run(Promise.all(mutexes.map((mutex, i) => mutex.tryReserve(options(i)))));
    await world.advance(100);
    return { mutexes, results };
  }

  it('admit one of several owners', async () => {
    await using world = await World.open();

    const { results } = await race(world, (i) => ({ ...first, owner: `run/${i}` }));

    expect(results.filter(Boolean)).toHaveLength(1);
    expect(await unusedLeases(world)).toEqual([]);
  });

  it('give one owner one token, and let one call end it', async () => {
    await using world = await World.open();

    const { mutexes, results } = await race(world, () => first);

    const [ticket] = await ticketsOf(world, 'm');
    expect(results.map((each) => each!.fencingToken)).toEqual(Array(5).fill(ticket!.kv.createRevision));
    expect(await unusedLeases(world)).toEqual([]);
    const ended = await world.run(Promise.all(mutexes.map((mutex) => mutex.unreserve(first.owner))));
    expect(ended.filter(Boolean)).toHaveLength(1);
  });

  it('take effect in call order', async () => {
    await using world = await World.open();
    const { client, here } = await open(world);
    world.dropRequest(client, write);

    const [, hasEnded] = await world.run(Promise.all([here.tryReserve(first), here.unreserve(first.owner)]));

    expect(hasEnded).toBe(true);
  });

  it('share their reads in a burst, which the first call wins', async () => {
    await using world = await World.open();
    const { client, here } = await open(world);
    await here.run(() => {});
    const before = world.calls(client).length;
    world.latency(client, { requestMs: [1, 20] });

    const calls = Array.from({ length: 200 }, (_, i) => here.tryReserve({ ...first, owner: `run/${i}` }));

    expect((await world.run(Promise.all(calls))).findLastIndex(Boolean)).toBe(0);
    expect(
      world
        .calls(client)
        .slice(before)
        .map(({ method }) => method),
    ).toEqual(['get', 'leaseGrant', 'txn', 'get']);
  });

  it('do not share a read that precedes the call, or an earlier write', async () => {
    await using world = await World.open();
    const { client, here, there } = await open(world);
    await there.tryReserve(second);
    world.delayReply(client, { method: 'get', ms: 100 });
    const early = here.tryReserve(first);
    await world.advance(50);
    await there.unreserve(second.owner);

    const calls = [early, here.tryReserve(first), here.unreserve(first.owner), here.tryReserve(second)];

    expect((await world.run(Promise.all(calls))).map(Boolean)).toEqual([false, true, true, true]);
  });

  it('do not let an extension undo unreserve', async () => {
    await using world = await World.open();
    const { client, here, there } = await open(world);
    const { fencingToken } = (await here.tryReserve(first))!;
    world.delayRequest(client, { ...write, ms: 100, isSilent: true });
    const extending = here.tryReserve({ ...first, fencingToken });
    await world.advance(50);

    expect(await there.unreserve(first.owner)).toBe(true);

    expect(await world.run(extending)).toBeUndefined();
    expect(await ticketsOf(world, 'm')).toEqual([]);
  });
});

// guarantees.md: reservation-lasts
describe('contended extensions', () => {
  const grantsOf = (world: World, client: Conclave) =>
    world.calls(client).filter(({ method }) => method === 'leaseGrant').length;

  /** `here` is 100 ms from etcd, and `there` extends every 50 ms. */
  async function besideFastExtender(world: World, options: ReserveOptions) {
    const opened = await open(world);
    const { client, other, here, there } = opened;
    await here.run(() => {});
    const reservation = await there.tryReserve(options);
    world.latency(client, { requestMs: 100, replyMs: 100 });
    const extend = async () => {
      for (;;) await world.sleep(other, 50).then(() => there.tryReserve(options));
    };
    void outcome(extend());
    const run = <T>(call: Promise<T>) => world.run(call).finally(() => world.crash(other));
    return { ...opened, reservation, run };
  }

  it('all succeed in 200 processes, with at most three leases each', async () => {
    await using world = await World.open({ trace: false });
    const clients = await Promise.all(Array.from({ length: 200 }, () => world.client()));
    await Promise.all(clients.map((client, i) => client.mutex(`warm/${i}`).run(() => {})));
    const reservation = (await (await world.client()).mutex('m').tryReserve(first))!;
    for (const client of clients) world.latency(client, { requestMs: [10, 30], replyMs: [10, 30] });
    const options = { ...first, fencingToken: reservation.fencingToken };

    const results = await world.run(Promise.all(clients.map((each) => each.mutex('m').tryReserve(options))));

    expect(results).toEqual(Array(200).fill(reservation));
    expect(Math.max(...clients.map((client) => grantsOf(world, client) - 1))).toBe(3);
    await world.advance(100);
    expect(await unusedLeases(world)).toEqual([]);
  });

  it.each([60_000, 59_001, 2_000])('one of %d ms shares the result of a faster process', async (ttlMs) => {
    await using world = await World.open();
    const { client, here, reservation, run } = await besideFastExtender(world, first);

    expect(await run(here.tryReserve({ ...first, ttlMs }))).toEqual(reservation);

    expect(grantsOf(world, client) - 1).toBe(1);
  });

  it('name the contention if the faster ones are shorter', async () => {
    await using world = await World.open();
    const { here, run } = await besideFastExtender(world, { ...first, ttlMs: 59_000 });

    const failing = run(here.tryReserve(first));

    await expect(failing).rejects.toMatchObject({ code: 'UNAVAILABLE' });
    await expect(failing).rejects.toThrow(
      /^mutex "m": tryReserve: timed out after 5000 ms; \d+ attempts lost a race with another call on this mutex\. Extend less often, and with the same ttlMs everywhere\.$/,
    );
  });

  it('give no advice after a single conflict', async () => {
    await using world = await World.open();
    const { client, here, run } = await besideFastExtender(world, first);
    const failing = here.tryReserve(first).catch(String);
    await world.advance(599); // the response to its write is in flight
    world.partition(client, { blocks: 'requests' });

    expect(await run(failing)).toMatch(
      /ms; conflicts with concurrent updates: 1; etcd has not responded for/,
    );
    world.heal(client);
  });

  it('make unreserve name the contention', async () => {
    await using world = await World.open();
    const { here, run } = await besideFastExtender(world, first);

    const failing = run(here.unreserve(first.owner));

    await expect(failing).rejects.toMatchObject({ code: 'UNAVAILABLE' });
    await expect(failing).rejects.toThrow(
      /^mutex "m": unreserve: timed out after 5000 ms; \d+ attempts lost a race with another call on this mutex\. Stop extending the reservation first, or force-release it\.$/,
    );
  });

  it('do not share a lease that is older than the call', async () => {
    await using world = await World.open();
    const { client, other, here, there } = await open(world);
    await Promise.all([here.run(() => {}), there.run(() => {})]);
    await there.tryReserve(first);
    // Its stale read makes the call lose to a version that is older than the call.
    const { kv: stale } = (await ticketsOf(world, 'm'))[0]!;
    await there.tryReserve(first);
    world.delayRequest(other, { ...write, ms: 3_050, isSilent: true });
    const slow = there.tryReserve(first);
    await world.advance(3_000);
    vi.spyOn(client.store, 'do').mockResolvedValueOnce({ kvs: [stale] } as never);
    world.delayReply(client, { ...write, ms: 100 });

    await world.run(Promise.all([slow, here.tryReserve(first)]));

    await world.advance(62_900 - world.now());
    expect(await ticketsOf(world, 'm')).toHaveLength(1);
  });

  it('do not share an extension that may have expired before its response', async () => {
    await using world = await World.open();
    const short = { ...first, ttlMs: 2_000 };
    const { client, other, here, reservation } = await besideFastExtender(world, short);
    const extending = here.tryReserve({ ...short, fencingToken: reservation!.fencingToken });
    await world.advance(750); // the response to its second read is in flight
    world.suspend(client);
    world.crash(other);
    await world.advance(3_000);

    world.resume(client);

    expect(await world.run(extending)).toBeUndefined();
  });
});

// guarantees.md: reservation-once
describe('faults in the requests of a reservation', () => {
  it.each(['dropRequest', 'dropReply'] as const)('%s changes no result', async (fault) => {
    await using world = await World.open();
    const { client, here } = await open(world);
    const faults = [1, 2].map(() => world[fault](client, { method: 'leaseGrant', nth: 2 }));
    const results = [];

    for (const call of [first, first, undefined]) {
      faults.push(world[fault](client, write));
      results.push(await world.run<unknown>(call ? here.tryReserve(call) : here.unreserve(first.owner)));
    }

    expect(faults.every(({ hasFired }) => hasFired)).toBe(true);
    expect(results).toEqual([
      { key: expect.any(String) as unknown, fencingToken: expect.any(BigInt) as unknown },
      results[0],
      true,
    ]);
    expect(await unusedLeases(world)).toEqual([]);
  });

  it('no duplicate revives a reservation or ends a later one, even if its first request got a response', async () => {
    await using world = await World.open();
    const { client, other, here, there } = await open(world);
    const resendAll = async () => {
      const { revision } = world;
      const writes = world
        .calls(client)
        .flatMap(({ method, request }) => (method === 'txn' && write.where(request) ? [request] : []));
      for (const request of writes) await world.store.do(request);
      expect(world.revision).toBe(revision);
      return writes.length;
    };
    await here.tryReserve(first);
    await other.forceRelease('mutex', 'm'); // its lease remains
    expect(await resendAll()).toBe(1);

    await Promise.all([here.tryReserve(first), here.tryReserve(first), here.unreserve(first.owner)]);

    expect(await resendAll()).toBe(4);
    await there.tryReserve(second);
    expect(await resendAll()).toBe(4);
  });

  it.each(['extension', 'unreserve'])(
    'the late %s of a crashed process spares a later extension',
    async (call) => {
      await using world = await World.open();
      const { client, here, there } = await open(world);
      const reservation = (await here.tryReserve(first))!;
      world.delayRequest(client, { ...write, ms: 1_000, isSilent: true });
      void outcome(
        call === 'unreserve' ? here.unreserve(first.owner) : here.tryReserve({ ...first, ttlMs: 3_000 }),
      );
      await world.settle();
      world.crash(client);

      await there.tryReserve(first);
      await world.advance(59_000);

      expect((await there.inspect()).holder).toMatchObject(reservation);
    },
  );

  it('an extension with an unknown outcome does not end the reservation', async () => {
    await using world = await World.open();
    const { client, here, there } = await open(world);
    const reservation = await here.tryReserve(first);
    world.onProbe('once.send', () => world.partition(client, { blocks: 'replies' }));

    expect(await world.run(outcome(here.tryReserve(first)))).toMatchObject({ code: 'OUTCOME_UNKNOWN' });

    world.heal(client);
    await world.advance(30_000);
    expect(await there.tryReserve(first)).toEqual(reservation);
  });

  it.each(['pause', 'suspend'] as const)(
    'a response after a %s beyond the TTL is no grant',
    async (freeze) => {
      await using world = await World.open();
      const { client, here, there } = await open(world);
      world.delayReply(client, { ...write, ms: 100 });
      const reserving = outcome(here.tryReserve({ ...first, ttlMs: 2_000 }));
      await world.settle();
      world[freeze](client);
      await world.advance(3_000);
      expect(await there.tryReserve(second)).toBeDefined();

      world.resume(client);

      expect(await world.run(reserving)).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    },
  );

  it('a lease that expires before the write is replaced', async () => {
    await using world = await World.open();
    const { client, here, there } = await open(world);
    world.delayRequest(client, { ...write, ms: 3_000, isSilent: true });

    const reservation = await world.run(here.tryReserve({ ...first, ttlMs: 2_000 }));

    expect((await there.inspect()).holder).toMatchObject(reservation!);
  });

  it.each(['an abort', 'close'])('%s during the grant leaves no lease', async (cause) => {
    await using world = await World.open();
    const { client, here } = await open(world);
    const controller = new AbortController();
    world.delayReply(client, { method: 'leaseGrant', nth: 2, ms: 100 });
    const reserving = outcome(here.tryReserve({ ...first, signal: controller.signal }));
    await world.settle();

    if (cause === 'close') void client.close();
    else controller.abort();

    expect(await reserving).toMatchObject({ name: cause === 'close' ? 'ClosedError' : 'AbortError' });
    await world.advance(100);
    expect(await unusedLeases(world)).toEqual([]);
  });
});

// client.md: stop-sequence
describe('while its client is closing, unreserve', () => {
  /** Runs `cleanUp` in a callback that `close` has aborted. */
  async function duringClose<T>(world: World, client: Conclave, cleanUp: () => Promise<T>): Promise<T> {
    let cleaning!: Promise<T>;
    void outcome(client.mutex('outer').run(({ signal }) => (cleaning = once(signal, 'abort').then(cleanUp))));
    await world.advance(100);
    await world.run(client.close());
    return cleaning;
  }

  it.each(['dropRequest', 'dropReply'] as const)('determines its outcome after %s', async (fault) => {
    await using world = await World.open();
    const { client, here } = await open(world);
    await here.tryReserve(first);

    const cleanUp = () => (world[fault](client, write), here.unreserve(first.owner));

    expect(await duringClose(world, client, cleanUp)).toBe(true);
    expect(await ticketsOf(world, 'm')).toEqual([]);
    expect(await unusedLeases(world)).toEqual([]);
  });

  it('opens no session to replace a lost one, and spares other owners', async () => {
    await using world = await World.open();
    const { client, here } = await open(world);
    await here.tryReserve(first);
    let sentBefore = 0;
    const cleanUp = async () => {
      await world.expireSession(client);
      sentBefore = world.calls(client).length;
      return [
        await here.unreserve(second.owner),
        await here.unreserve(first.owner),
        await outcome(here.tryReserve(first)),
      ];
    };

    expect(await duringClose(world, client, cleanUp)).toMatchObject([false, true, { code: 'CLOSED' }]);

    expect(await ticketsOf(world, 'm')).toEqual([]);
    expect(
      world
        .calls(client)
        .slice(sentBefore)
        .map(({ method }) => method),
    ).not.toContain('leaseGrant');
  });

  it('works on a child client that has no session', async () => {
    await using world = await World.open();
    const { client, there } = await open(world);
    await there.tryReserve(first);
    const mutex = client.inNamespace('conclave').mutex('m');

    const cleanUp = () => world.sleep(client, 100).then(() => mutex.unreserve(first.owner));

    expect(await duringClose(world, client, cleanUp)).toBe(true);
  });

  it('completes if it was in flight, and is rejected once the client has closed', async () => {
    await using world = await World.open();
    const { client, here } = await open(world);
    await here.tryReserve(first);
    world.latency(client, { requestMs: 50, replyMs: 50 });

    const unreserving = here.unreserve(first.owner);
    await world.run(client.close());

    expect(await unreserving).toBe(true);
    await expect(here.unreserve(first.owner)).rejects.toMatchObject({ code: 'CLOSED' });
  });
});
