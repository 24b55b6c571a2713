import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { Conclave, connect, type ConnectOptions, type Hold, put } from '../../../src/index.js';
import { Renewer } from '../../../src/core/session/renewer.js';
import type { FromThread, ThreadEvent, StartThread } from '../../../src/core/session/thread-protocol.js';
import { World } from '../../../src/testing/index.js';

/** The lease is renewed every 1,000 ms and trusted for 2,400 ms. */
const options = { keepAlive: 'thread', maxStallMs: 90_000, sessionTtlMs: 3_000 } as const;
let world: World;
let client: Conclave;
let rival: Conclave;
let hold: Hold;

beforeEach(async () => {
  world = await World.open({ trace: false });
  client = await world.client(options);
  rival = await world.client();
  hold = await client.mutex('m').acquire();
  await world.settle();
});

afterEach(() => world[Symbol.asyncDispose]());

async function compute(ms: number): Promise<void> {
  world.stall(client);
  await world.advance(ms);
}

async function exists({ key }: Hold): Promise<boolean> {
  return (await world.store.get(key)).kvs.length > 0;
}

/** Asserts that a single synchronous check detects the loss. */
function expectLoss(cause: object): void {
  expect(hold.isHeld()).toBe(false);
  expect(hold.signal.reason).toMatchObject({ code: 'HOLD_LOST', cause });
}

// guarantees.md: thread-keeps-lock
describe('a process that blocks its event loop', () => {
  it.each([500, 60_000])('keeps its lock for a minute while checking it every %i ms', async (stepMs) => {
    for (let ms = 0; ms < 60_000; ms += stepMs) {
      await compute(stepMs);
      expect(hold.isHeld()).toBe(true);
    }
    expect(await rival.mutex('m').tryAcquire()).toBeUndefined();
    world.resume(client);
    await world.advance(5_000);
    await hold.release();
  });

  it('completes a tryAcquire whose request was in flight', async () => {
    world.latency(client, { requestMs: 1, replyMs: 1 });
    const trying = client.mutex('n').tryAcquire();
    await world.advance(1);

    await compute(20_000);
    world.resume(client);

    expect((await world.run(trying))?.isHeld()).toBe(true);
  });

  it('keeps its lock through repeated stalls just below the limit', async () => {
    for (let i = 0; i < 3; i++) {
      await world.advance(990);
      await compute(89_990);
      world.resume(client);
    }
    expect(hold.isHeld()).toBe(true);
  });

  it('keeps its holds in other sessions and namespaces, even if one session is closed', async () => {
    const others = [await client.withSession({ ttlMs: 2_000 }), client.inNamespace('other')];
    const holds = await Promise.all(others.map((each) => each.mutex('n').acquire()));
    await (await client.withSession()).close();
    await compute(20_000);
    expect([hold, ...holds].map((each) => each.isHeld())).toEqual([true, true, true]);
  });

  it('keeps its lock across an etcd leader change', async () => {
    await compute(5_000);
    world.leaderChange();
    await compute(5_000);
    expect(hold.isHeld()).toBe(true);
  });

  it('switches away from a deposed leader that only its main thread detected', async () => {
    await world.advance(1_100);
    world.leaderChange();
    for (const { method, endpoint } of world.calls(client))
      if (method === 'keepAlive') world.staleTerms(client, { endpoint });
    world.onProbe('keep-alive.send', () => world.stall(client), { client });
    await client.store.get('any');
    await compute(100); // before the thread could learn the new term on its own
    expect(hold.isHeld()).toBe(true);
    await compute(10_000);
    expect([hold.isHeld(), await exists(hold)]).toEqual([true, true]);
  });

  it('uses the new endpoints when they are replaced', async () => {
    for (const endpoint of world.endpoints) {
      world.mend();
      client.store.context.endpoints.replace([endpoint]);
      await compute(0);
      world.breakStreams(client, 'keepAlive');
      await compute(4_000);
      expect(world.calls(client).findLast(({ method }) => method === 'keepAlive')).toMatchObject({
        endpoint,
      });
    }
  });

  it('loses its lock without the thread', async () => {
    client = await world.client({ sessionTtlMs: 3_000 });
    hold = await client.mutex('n').acquire();
    await compute(5_000);
    expectLoss({ reason: 'stalled' });
  });
});

describe('a request whose response arrives after a stall', () => {
  /** Runs a request as if it had been sent at the end of the stall. */
  async function across<T>(stallMs: number, request: () => Promise<T>): Promise<T> {
    world.latency(client, { replyMs: stallMs + 50 });
    const response = request();
    response.catch(() => {});
    await world.settle();
    await compute(stallMs);
    world.latency(client, { replyMs: 0 });
    world.resume(client);
    return world.run(response);
  }

  beforeEach(async () => {
    await client.close();
    client = await world.client({ ...options, sessionTtlMs: 90_000 });
    hold = await client.mutex('m').acquire();
  });

  it.each([4_990, 8_000])('of %i ms succeeds', async (stallMs) => {
    const write = (key: string): Promise<unknown> => hold.commit([put(key, '')]);
    await across(stallMs, () => Promise.all([write('k'), client.store.get('k')]));
    expect((await world.store.get('k')).kvs).toHaveLength(1);
  });

  it.each<[string, () => Promise<unknown>]>([
    ['enqueue', () => client.queue('q').enqueue('job')],
    ['cancel', () => client.queue('q').cancel('job')],
  ])('succeeds in %s, which shares one timeout across several requests', async (_, call) => {
    await expect(across(8_000, () => call().then(() => 'done'))).resolves.toBe('done');
  });

  it('still honors an explicit timeout', async () => {
    const response = across(8_000, () => client.store.get('k', { timeoutMs: 5_000 }));
    await expect(response).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  });

  it('fails without the thread', async () => {
    client = await world.client();
    await expect(across(8_000, () => client.store.get('k'))).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  });

  it.each<[string, () => Promise<unknown>]>([
    ['get', () => client.store.get('k')],
    ['cancel', () => client.queue('q').cancel('job')],
  ])('gets only the remainder of its timeout after the stall, in %s', async (_, call) => {
    world.partition(client);
    const failed = expect(call()).rejects.toMatchObject({ code: 'UNAVAILABLE' });
    await world.settle();
    await compute(8_000);
    world.resume(client);
    const resumedAt = world.now();
    await world.run(failed);
    expect(world.now() - resumedAt).toBeCloseTo(4_900);
  });
});

// guarantees.md: thread-stall-limit
it('a hung process loses its lock after maxStallMs, however often it checks, and before another process acquires it', async () => {
  const next = rival.mutex('m').acquire();
  while (hold.isHeld() && world.now() < 100_000) await compute(250);
  expect(world.now()).toBe(91_000);
  expectLoss({ reason: 'stalled', message: expect.stringMatching(/maxStallMs.*90000/) as string });
  await compute(600);
  expect(await exists(hold)).toBe(true);
  await (await world.run(next, { limitMs: 3_000 })).release();

  world.resume(client);
  hold = await world.run(client.mutex('m').acquire());
  await compute(10_000);
  expect(hold.isHeld()).toBe(true);
});

// guarantees.md: stall-reports-loss
describe('during a blocking computation, a holder', () => {
  beforeEach(() => compute(10_000));

  it('that is partitioned and checks only at its deadline detects the loss before the lease expires', async () => {
    world.partition(client);
    await compute(2_400);
    expectLoss({ reason: 'expired' });
    expect(await exists(hold)).toBe(true);
  });

  it('that is paused past its deadline loses the lock, even though the thread renews the lease', async () => {
    world.pause(client);
    await world.advance(2_800);
    world.resume(client);
    await compute(1_000);
    expect(await exists(hold)).toBe(true);
    expectLoss({ reason: 'stalled' });
    await compute(4_000);
    expect(await exists(hold)).toBe(false);
  });

  it('whose machine was suspended does not hold the lock', async () => {
    world.suspend(client);
    await world.advance(10_000);
    world.resume(client);
    expect(hold.isHeld()).toBe(false);
    await compute(1);
    expectLoss({ reason: 'revoked' });
  });

  it('whose wall clock jumps is in doubt for one round trip', async () => {
    world.jumpWall(client, 60_000);
    expect([hold.isHeld(), hold.signal.aborted]).toEqual([false, false]);
    await compute(1);
    expect(hold.isHeld()).toBe(true);
  });

  it('whose renewals are confirmed by a deposed leader is in doubt, and loses the lock before the lease expires', async () => {
    world.leaderChange();
    world.staleTerms(client);
    await rival.requestRelease('mutex', 'm'); // its event carries the new term
    await compute(1);
    expect([hold.isHeld(), hold.signal.aborted]).toEqual([false, false]);
    await compute(2_400);
    expectLoss({ reason: 'expired' });
    expect(await exists(hold)).toBe(true);
  });

  it('immediately detects a revoked lease', async () => {
    await world.expireSession(client);
    expectLoss({ reason: 'revoked' });
  });

  it('immediately detects a release request and a force-release', async () => {
    await rival.requestRelease('mutex', 'm');
    await world.settle();
    expect([hold.isHeld(), hold.releaseRequested.aborted]).toEqual([true, true]);
    await rival.forceRelease('mutex', 'm', { reason: 'stuck' });
    await world.settle();
    expectLoss({ reason: 'stuck' });
  });

  it('detects a manually deleted ticket within 10 s', async () => {
    await world.store.remove(hold.key);
    await compute(10_000);
    expectLoss({ message: expect.stringContaining(hold.key) as string });
  });

  it('whose thread dies loses the lock before the lease expires', async () => {
    world.killThread(client);
    await compute(2_400);
    expectLoss({ reason: 'expired' });
    expect(await exists(hold)).toBe(true);
  });
});

describe('the thread', () => {
  // guarantees.md: thread-restart
  it('is replaced when it dies, and the replacement knows all sessions and tickets', async () => {
    world.killThread(client);
    await world.advance(200);
    await compute(10_000);
    expect(hold.isHeld()).toBe(true);
    await world.store.remove(hold.key);
    await compute(10_000);
    expect(hold.isHeld()).toBe(false);
  });

  it('is restarted with backoff while it cannot start, and the main thread renews alone', async () => {
    const { transport, runtime } = world.peer();
    let attempts = 0;
    const startThread = (): never => {
      throw new Error(`no thread for attempt ${++attempts}`);
    };
    await using alone = Conclave.over(transport, { ...options, runtime, startThread });
    const kept = await alone.mutex('n').acquire();
    await world.advance(10_000);
    expect([kept.isHeld(), attempts]).toEqual([true, 7]);
  });

  it.each(['thread', 'main thread'])(
    'renews new sessions after the %s detects a replaced cluster',
    async (actor) => {
      world.leaderChange();
      await world.advance(1_100);
      world.engine.raftTerm -= 1n; // simulates a restore from a snapshot that contains the lease
      await (actor === 'thread' ? compute(1_000) : client.store.put('any', ''));
      expectLoss({ reason: 'revoked' });
      world.resume(client);
      hold = await world.run(client.mutex('n').acquire());
      await compute(10_000);
      expect(hold.isHeld()).toBe(true);
    },
  );

  it('does not renew for a callback that outlasts close', async () => {
    const own = await client.withSession();
    const running = own.mutex('n').run(() => world.sleep(client, 10_000));
    const failed = expect(running).rejects.toMatchObject({ code: 'HOLD_LOST' });
    await world.settle();
    await world.run(own.close({ drainTimeoutMs: 100 }));
    await world.run(failed);
  });
});

it('a thread whose clock may lag reports the latest time at which a response can have arrived', async () => {
  const { runtime, transport } = world.peer();
  const session = await rival.withSession();
  const lateByMs: number[] = [];
  const renewer = new Renewer({
    ...{ runtime, maxClockLagMs: 40, stallTimeoutMs: 60_000, timeoutMs: 5_000, watchHeartbeatMs: 5_000 },
    openTransport: () => transport,
    send: (event) => {
      if (event.kind === 'renewed') lateByMs.push(event.respondedAt - runtime.now());
    },
  });
  const { generation, endpoints, context } = rival.store;
  renewer.receive({
    ...{ kind: 'keep', leaseId: session.leaseId, ttlMs: 3_000, sentAt: runtime.now() },
    ...{ key: hold.key, createRevision: hold.fencingToken },
    cluster: { generation, endpoints, mark: context.highWater.latest },
  });
  await world.advance(1_500);
  await world.run(renewer.close());
  expect(lateByMs).toEqual([expect.closeTo(40)]);
});

describe('when the two threads learn of a new term in different orders, renewals', () => {
  /** Opens a session whose thread sends scripted messages, which are read only by a synchronous check. */
  async function scripted() {
    const peer = world.peer();
    const { runtime } = peer;
    const unread: FromThread[] = [];
    const startThread: StartThread = () => ({
      send: () => {},
      receive: () => unread.shift(),
      terminate: async () => {},
    });
    const conclave = Conclave.over(peer.transport, { ...options, runtime, startThread });
    const session = await conclave.withSession();
    const emit = (raftTerm: bigint, event: ThreadEvent): void =>
      void unread.push({ ...event, raftTerm, leaseId: session.leaseId });
    const renew = (raftTerm: bigint, agoMs = 0): void => {
      const renewal = { sentAt: runtime.now() - agoMs, sentAtWall: runtime.wallNow() - agoMs, ttlSeconds: 3 };
      emit(raftTerm, { kind: 'renewed', renewal, respondedAt: runtime.now() });
    };
    const close = (): Promise<void> => {
      world.mend();
      return world.run(conclave.close());
    };
    return { peer, session, emit, renew, term: world.engine.raftTerm, [Symbol.asyncDispose]: close };
  }

  it('extend the session only until the new term is known', async () => {
    await using script = await scripted();
    const { peer, session, renew, term } = script;
    world.stall(peer);
    await world.advance(2_000);
    renew(term);
    await world.advance(2_000);
    session.store.context.highWater.observe({ revision: 0n, raftTerm: term + 1n });
    expect([session.isValid(), session.signal.aborted]).toEqual([false, false]);
    renew(term);
    await world.advance(400);
    expect([session.isValid(), session.signal.aborted]).toEqual([false, true]);
  });

  it('by the main thread do not clear a doubt raised by an unread message', async () => {
    await using script = await scripted();
    world.latency(script.peer, { replyMs: 100 });
    await world.advance(1_050);
    script.emit(script.term + 1n, { kind: 'new-term' });
    await world.advance(60);
    expect(script.session.isValid()).toBe(false);
  });

  it('that were superseded do not validate a later renewal from the old term', async () => {
    await using script = await scripted();
    await world.advance(1_100);
    script.renew(script.term + 1n, 500);
    expect(script.session.isValid()).toBe(false);
    script.renew(script.term + 1n);
    expect(script.session.isValid()).toBe(true);
  });
});

it.each<[object, string, RegExp]>([
  [{ keepAlive: true }, 'TypeError', /keepAlive.*'main'.*'thread'/],
  [{ maxStallMs: 60_000 }, 'TypeError', /maxStallMs.*keepAlive/],
  [{ ...options, maxStallMs: '60s' }, 'TypeError', /maxStallMs.*60s/],
  [{ ...options, maxStallMs: 60 }, 'RangeError', /maxStallMs.*1000/],
  [{ ...options, maxStallMs: Infinity }, 'RangeError', /maxStallMs/],
  [{ ...options, maxStallMs: NaN }, 'RangeError', /maxStallMs/],
  [{ ...options, runtime: {} }, 'TypeError', /keepAlive.*runtime/],
  [options, 'UnsupportedError', /keepAlive.*memory:/],
])('connect rejects %o', async (wrong: ConnectOptions, name, message) => {
  await expect(connect({ endpoints: 'memory:', ...wrong })).rejects.toMatchObject({
    name,
    message: expect.stringMatching(message) as unknown,
  });
});

it('isHeld detects a force-release that the thread reports in the middle of the check', async () => {
  const peer = world.peer({ hasThread: true });
  let emptyReads = 0;
  const startThread: StartThread = (...args) => {
    const thread = peer.thread!.start(...args);
    return { ...thread, receive: () => (emptyReads-- > 0 ? undefined : thread.receive()) };
  };
  const conclave = Conclave.over(peer.transport, { ...options, runtime: peer.runtime, startThread });
  const forced = await conclave.mutex('n').acquire();
  await world.settle();
  world.stall(peer);
  await rival.forceRelease('mutex', 'n');
  await world.advance(100);

  emptyReads = 1;
  const seen = [forced.isHeld(), forced.signal.aborted];

  world.resume(peer);
  await world.run(conclave.close());
  expect(seen).toEqual([false, true]);
});
