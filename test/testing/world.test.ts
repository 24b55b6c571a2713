import { describe, expect, it } from 'vitest';
import { SessionLostError } from '../../src/index.js';
import { put } from '../../src/store/model/operations.js';
import { DeadlockError, LeakError, type Peer, World, type WorldOptions } from '../../src/testing/index.js';
import { Inbox, watchOf } from './inbox.js';

/** Disposes the world and returns the leaks that it reports. */
async function leaksOf(world: World): Promise<readonly string[]> {
  try {
    await world[Symbol.asyncDispose]();
    return [];
  } catch (error) {
    if (error instanceof LeakError) return error.leaks;
    throw error;
  }
}

describe('disposing a world', () => {
  it('gives the timers of a client one TTL to end, even if a fault has revoked its lease', async () => {
    const world = await World.open();
    const peer = world.peer();
    const options = { signal: new AbortController().signal, requireLeader: false };
    await peer.transport.unary('member-1', 'leaseGrant', { id: 1n, ttlSeconds: 30 }, options);
    peer.runtime.setTimer(30_000, () => {}); // like the deadline of a session
    world.stalledLeaderRevokes(peer);
    await world.advance(1_000);

    expect(await leaksOf(world)).toEqual([]);
  });

  it('reports no leak for clients that hold locks, because closing them releases everything', async () => {
    const world = await World.open();
    const client = await world.client();
    await client.mutex('m').acquire();
    const waiting = (await world.client()).mutex('m').acquire();
    waiting.catch(() => {});
    expect(await leaksOf(world)).toEqual([]);
  });

  it('heals partitions, resumes clients and wakes members before it closes the clients', async () => {
    const world = await World.open();
    const clients = await Promise.all([world.client(), world.client(), world.client()]);
    for (const [i, client] of clients.entries()) await client.mutex(`m${i}`).acquire();
    const [cut, paused] = clients;
    world.partition(cut);
    world.pause(paused);
    world.silence('member-2');
    world.staleTerms(cut);
    await world.advance(1_000);
    expect(await leaksOf(world)).toEqual([]);
  });

  it('reports a leaked key', async () => {
    const world = await World.open();
    await world.client();
    await world.store.put('conclave/forgotten', 'x');
    await world.store.put('elsewhere', 'x');
    expect(await leaksOf(world)).toEqual([expect.stringContaining('conclave/forgotten')]);
  });

  it('ignores keys under a prefix passed to allowKeys', async () => {
    const world = await World.open();
    await world.client();
    await world.store.put('conclave/config/a', 'x');
    world.allowKeys('conclave/config/');
    expect(await leaksOf(world)).toEqual([]);
  });

  it('checks the namespace of each client', async () => {
    const world = await World.open();
    await world.client({ namespace: 'shop' });
    await world.store.put('shop/forgotten', 'x');
    expect(await leaksOf(world)).toEqual([expect.stringContaining('shop/forgotten')]);
  });

  it('reports a leaked lease and its owner', async () => {
    const world = await World.open();
    const client = await world.client({ name: 'billing' });
    const { id } = await client.store.lease.grant({ ttlSeconds: 60 });
    expect(await leaksOf(world)).toEqual([expect.stringMatching(`lease ${id.toString(16)}.*billing`)]);
  });

  it.each(['put', 'txn'])(
    'reports an emptied lease unless a %s attached only keys that may remain',
    async (method) => {
      const world = await World.open();
      world.allowKeys('conclave/kept');
      const { store } = await world.client({ name: 'billing' });
      for (const [key, id] of [
        ['conclave/kept', 1n],
        ['conclave/other', 2n],
      ] as const) {
        await store.lease.grant({ id, ttlSeconds: 60 });
        if (method === 'put') await store.put(key, '', { lease: id });
        else await store.txn({ then: [put(key, '', { lease: id })] });
        await store.remove(key);
      }
      expect(await leaksOf(world)).toEqual(['lease 2 of billing']);
    },
  );

  it('reports a leaked timer and where it was set', async () => {
    const world = await World.open();
    world.peer().runtime.setTimer(5_000, () => {});
    const [leak] = await leaksOf(world);
    expect(leak).toMatch(/timer.*client-1.*5000.*world\.test\.ts/);
  });

  it('reports a stream that was not closed', async () => {
    const world = await World.open();
    world.peer().transport.watchStream('member-3', new Inbox()).send(watchOf('k'));
    await world.settle();
    expect(await leaksOf(world)).toEqual([expect.stringMatching(/watch.*member-3.*client-1/)]);
  });

  it('waits one lease TTL for the leftovers of a fault to expire', async () => {
    const world = await World.open();
    const client = await world.client();
    world.dropReply(client, { method: 'leaseGrant' });
    await world.run(client.store.lease.grant({ ttlSeconds: 20 }));
    expect(await leaksOf(world)).toEqual([]);
    expect(world.now()).toBeGreaterThanOrEqual(20_000);
  });

  it('ignores the leftovers of a crashed client, even before its lease expires', async () => {
    const world = await World.open();
    const client = await world.client();
    await client.mutex('m').acquire();
    world.crash(client);
    expect(await leaksOf(world)).toEqual([]);
    expect(world.now()).toBe(0);
  });

  it('lets delayed requests arrive first, and reports what they leak', async () => {
    const world = await World.open();
    const client = await world.client();
    world.delayRequest(client, { method: 'put', ms: 300_000 });
    await client.store.put('conclave/late', 'x').catch(() => {});
    expect(await leaksOf(world)).toEqual([expect.stringContaining('conclave/late')]);
  });

  it('is idempotent', async () => {
    const world = await World.open();
    expect(await leaksOf(world)).toEqual([]);
    expect(await leaksOf(world)).toEqual([]);
  });
});

describe('run', () => {
  it('advances time until the promise settles, and no further', async () => {
    await using world = await World.open();
    const { runtime } = world.peer();
    const fired = new Promise<string>((resolve) => runtime.setTimer(1_234, () => resolve('rung')));
    expect(await world.run(fired)).toBe('rung');
    expect(world.now()).toBe(1_234);
  });

  it("rejects with the promise's error", async () => {
    await using world = await World.open();
    await expect(world.run(Promise.reject(new Error('mine')))).rejects.toThrow('mine');
  });

  it('reports the state of each client when it reaches its limit', async () => {
    await using world = await World.open();
    const [holder, waiter] = [await world.client(), await world.client({ name: 'waiter' })];
    await using hold = await holder.mutex('m').acquire();
    const waiting = waiter.mutex('m').acquire();
    waiting.catch(() => {});
    world.partition(waiter, { endpoint: 'member-1' });
    await expect(world.run(waiting, { limitMs: 10_000 })).rejects.toThrow(
      /10000 ms[^]*waiter.*running.*member-1/,
    );
    expect(hold.isHeld()).toBe(true);
  });

  it('rejects an argument that is not a promise, and a limit of NaN', async () => {
    await using world = await World.open();
    const called = (() => Promise.resolve()) as unknown as Promise<void>;
    await expect(world.run(called)).rejects.toThrow(/promise.*function/);
    await expect(world.run(Promise.resolve(), { limitMs: NaN })).rejects.toThrow(RangeError);
  });

  it('does not wait for real I/O, but advances to the limit and suggests the likely cause', async () => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 3_000 });
    await using hold = await client.mutex('m').acquire();
    const real = new Promise(() => {}); // like I/O, nothing in the world settles it
    await expect(world.run(real)).rejects.toThrow(/60000 ms[^]*world\.sleep/);
    expect(world.now()).toBeGreaterThan(58_000);
    expect(hold.isHeld()).toBe(true);
  });

  it('throws DeadlockError when no further progress is possible', async () => {
    await using world = await World.open();
    const running = world.run(new Promise(() => {}));
    await expect(running).rejects.toThrow(DeadlockError);
    await expect(running).rejects.not.toThrow('60000'); // the limit is not the cause
  });
});

describe('sleep', () => {
  it("uses the client's clock, and does not resolve while the client is paused", async () => {
    await using world = await World.open();
    const [awake, paused] = [world.peer(), world.peer({ clockRate: 2 })];
    const wokenAt: number[] = [];
    for (const each of [awake, paused]) void world.sleep(each, 1_000).then(() => wokenAt.push(world.now()));
    world.pause(paused);
    await world.advance(3_000);
    world.resume(paused);
    await world.settle();
    expect(wokenAt).toEqual([1_000, 3_000]);
    await world.run(world.sleep(paused, 1_000));
    expect(world.now()).toBe(3_500);
  });

  it('rejects with the abort reason', async () => {
    await using world = await World.open();
    const stop = new AbortController();
    const slept = world.sleep(await world.client(), 1_000, { signal: stop.signal });
    stop.abort(new Error('enough'));
    await expect(slept).rejects.toThrow('enough');
    await expect(world.sleep(await world.client(), NaN)).rejects.toThrow(RangeError);
  });

  it('never resolves after a crash', async () => {
    await using world = await World.open();
    const client = await world.client();
    const slept = world.sleep(client, 1_000);
    world.crash(client);
    await expect(world.run(slept)).rejects.toThrow(DeadlockError);
  });
});

describe('a client', () => {
  it('loses its lock to the next waiter after it crashes and its lease expires', async () => {
    await using world = await World.open();
    const crashed = await world.client({ sessionTtlMs: 3_000 });
    const hold = await crashed.mutex('m').acquire();
    const next = (await world.client()).mutex('m').acquire();
    world.crash(crashed);

    await world.advance(5_000);

    expect(hold.isHeld()).toBe(false);
    await using nextHold = await next;
    expect(nextHold.fencingToken).toBeGreaterThan(hold.fencingToken);
  });

  it('loses its session when etcd expires it, and detects the loss through its watch', async () => {
    await using world = await World.open();
    const client = await world.client();
    const other = await world.client();
    const [hold, kept] = [await client.mutex('m').acquire(), await other.mutex('n').acquire()];
    await world.expireSession(client);
    expect(hold.signal.reason).toMatchObject({ cause: { reason: 'revoked' } });
    expect(kept.isHeld()).toBe(true);
  });

  it('cannot have its session expired if it has none', async () => {
    await using world = await World.open();
    const client = await world.client();
    await expect(world.expireSession(client)).rejects.toThrow(/session/);
    expect(() => world.stalledLeaderRevokes(client)).toThrow(/lease/);
  });

  it('loses every lease to a stalled leader', async () => {
    await using world = await World.open();
    const client = await world.client();
    await using own = await client.withSession({ ttlMs: 30_000 });
    const hold = await client.mutex('m').acquire();
    world.stalledLeaderRevokes(client);
    await world.settle();
    expect([hold.isHeld(), own.isValid()]).toEqual([false, false]);
    expect(own.signal.reason).toBeInstanceOf(SessionLostError);
  });

  it('can be paused exactly at a probe point', async () => {
    await using world = await World.open();
    const client = await world.client({ sessionTtlMs: 3_000 });
    await (await client.mutex('warm-up').acquire()).release();
    const stop = world.onProbe('ticket.take', (peer) => world.pause(peer), { client });
    const acquiring = client.mutex('m').acquire();
    acquiring.catch(() => {});
    await world.advance(10_000);
    expect((await world.store.get('conclave/lock/m/')).count).toBe(0);
    stop.cancel();
    world.resume(client);
    await expect(world.run(acquiring)).rejects.toBeInstanceOf(SessionLostError);
  });

  it('recovers when its watch is compacted', async () => {
    await using world = await World.open();
    const [holder, waiter] = [await world.client(), await world.client()];
    const hold = await holder.mutex('m').acquire();
    const next = waiter.mutex('m').acquire();
    await world.settle();
    world.compactUnderWatches(waiter);
    await hold.release();
    await using nextHold = await world.run(next);
    expect(nextHold.isHeld()).toBe(true);
  });
});

/** Runs a scenario with several kinds of faults and returns its trace hash. */
async function runWithFaults(options: WorldOptions): Promise<string> {
  await using world = await World.open(options);
  const clients = await Promise.all([1, 2, 3].map(() => world.client({ sessionTtlMs: 3_000 })));
  for (const client of clients) world.latency(client, { requestMs: [1, 40], replyMs: [1, 40] });
  const [one, two] = clients;
  const work = clients.map(async (client) => {
    for (let i = 0; i < 3; i++)
      await client
        .mutex('m')
        .run(async () => {})
        .catch(() => {});
  });
  world.dropReply(one!, { method: 'txn', nth: 2 });
  await world.advance(100);
  world.partition(two!);
  await world.advance(4_000);
  world.heal(two!);
  await world.run(Promise.all(work));
  return world.traceHash();
}

describe('a run', () => {
  it('is byte-for-byte identical for the same seed', async () => {
    expect(await runWithFaults({ seed: 11 })).toBe(await runWithFaults({ seed: 11 }));
  });

  it('differs for a different seed', async () => {
    expect(await runWithFaults({ seed: 11 })).not.toBe(await runWithFaults({ seed: 12 }));
  });

  it('does not depend on how the world waits for promises', async () => {
    const manyMicrotasks = async (): Promise<void> => {
      for (let i = 0; i < 200; i++) await Promise.resolve();
    };
    expect(await runWithFaults({ seed: 11, drain: manyMicrotasks })).toBe(await runWithFaults({ seed: 11 }));
  });

  it('records a readable timeline', async () => {
    await using world = await World.open();
    const peer: Peer = world.peer({ name: 'reader' });
    world.partition(peer);
    expect(world.timeline()).toEqual(['0 partition reader']);
  });
});

it('runs identically with tracing disabled, and records no timeline', async () => {
  const run = async (trace: boolean): Promise<{ at: number; revision: bigint; lines: number }> => {
    await using world = await World.open({ seed: 3, trace });
    const [one, other] = [await world.client({ sessionTtlMs: 2_000 }), await world.client()];
    world.latency(one, { requestMs: [1, 20] });
    await world.run(one.mutex('m').acquire());
    world.crash(one);
    await world.run(other.mutex('m').acquire());
    return { at: world.now(), revision: world.revision, lines: world.timeline().length };
  };
  const traced = await run(true);
  expect(traced.lines).toBeGreaterThan(10);
  expect(await run(false)).toEqual({ ...traced, lines: 0 });
});
