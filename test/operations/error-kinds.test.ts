import { describe, expect, it, vi } from 'vitest';
import type { Conclave } from '../../src/index.js';
import { TransportError } from '../../src/store/transport.js';
import { deadStream } from '../../src/testing/faulty-stream.js';
import { World } from '../../src/testing/index.js';
import { longRunningCalls, startCall } from './long-running-calls.js';

/** Starts a fault, and returns a function that ends it. */
type Fault = (world: World, client: Conclave) => () => void;

const expired = 'certificate has expired';
const wrongPassword = 'etcdserver: authentication failed, invalid user ID or password';

/** Fails the connections to some members, starting with the one in use, as the etcd transport would. */
function rejecting(members: number, detail: string, isTemporary = false): Fault {
  return (world, client) => {
    const status = detail === wrongPassword ? 'invalid-argument' : 'unavailable';
    const error = new TransportError(status, detail, { neverSent: true, isTemporary });
    const { endpoint, endpoints } = client.store;
    const faulty = new Set([...new Set([endpoint, ...endpoints])].slice(0, members));
    const { access } = world['peerOf'](client);
    const unary = access.unary.bind(access);
    const watch = access.watchStream.bind(access);
    const keepAlive = access.keepAliveStream.bind(access);
    access.unary = (to, ...rest) => (faulty.has(to) ? Promise.reject(error) : unary(to, ...rest));
    access.watchStream = (to, listener) =>
      faulty.has(to) ? deadStream(listener, error) : watch(to, listener);
    access.keepAliveStream = (to, listener) =>
      faulty.has(to) ? deadStream(listener, error) : keepAlive(to, listener);
    world.breakStreams(client, 'watch');
    world.breakStreams(client, 'keepAlive');
    return () => faulty.clear();
  };
}

const endpointFaults: Record<string, Fault> = {
  'a member is down': rejecting(1, 'connection refused'),
  'two members have an expired certificate': rejecting(2, expired),
};

const lateRotations: Record<string, Fault> = {
  'a password function is late': rejecting(3, wrongPassword, true),
  'a password function is late, and the session lasts': (world, client) => {
    world.rotatePassword(client);
    world.breakStreams(client, 'watch');
    return () => world.updatePassword(client);
  },
  'a tls function is late': rejecting(3, expired, true),
};

const outages: Record<string, Fault> = {
  'etcd is down': rejecting(3, 'connection refused'),
  'one member is down, and the others have an expired certificate': (world, client) => {
    const repairs = [rejecting(3, expired), rejecting(1, 'connection refused')].map((start) =>
      start(world, client),
    );
    return () => repairs.forEach((repair) => repair());
  },
};

const finalFaults: Record<string, Fault> = {
  'a fixed password is rejected': rejecting(3, wrongPassword),
  'a fixed certificate is rejected': rejecting(3, expired),
  'the permission is revoked': (world, client) => {
    world.deny(client, 'conclave/');
    world.breakStreams(client, 'watch');
    return () => world.allow(client);
  },
};

async function openWorld() {
  const world = await World.open({ trace: false });
  const [client, operator] = [await world.client(), await world.client()];
  await client.store.get('connected');
  const failures = async () => (await world.run(client.health({ timeoutMs: 10 }))).failures;
  const dispose = async () => {
    world.crash(client);
    await world[Symbol.asyncDispose]();
  };
  return { world, client, operator, failures, [Symbol.asyncDispose]: dispose };
}

describe.each(Object.entries(longRunningCalls))('%s', (name, { kind, trigger }) => {
  async function duringFault(fault: Fault, start: 'before' | 'during' = 'before') {
    const opened = await openWorld();
    const { world, client, operator } = opened;
    const early = start === 'before' ? startCall(client, name) : undefined;
    await world.advance(1_500);
    const repair = fault(world, client);
    const call = early ?? startCall(client, name);
    const progressWithin = async (ms: number) => {
      const before = call.progress;
      if (trigger) await world.run(trigger(operator, name));
      await world.advance(ms);
      return call.progress - before;
    };
    return { ...opened, call, repair, progressWithin };
  }

  it.each(Object.entries(endpointFaults))('uses another member if %s', async (_, fault) => {
    await using t = await duringFault(fault);
    expect(await t.progressWithin(2_000)).toBeGreaterThan(0);
    expect(t.call).toMatchObject({ ended: undefined, reported: [] });
    expect(await t.failures()).toBeUndefined();
  });

  // `join` returns once, so it rejects like any other call. Only the membership is long-running.
  describe.each(kind === 'member' ? (['before'] as const) : (['before', 'during'] as const))(
    'started %s the fault',
    (start) => {
      it.each(Object.entries({ ...lateRotations, ...outages }))('retries if %s', async (title, fault) => {
        await using t = await duringFault(fault, start);
        await t.progressWithin(45_000);
        expect(t.call.ended).toBeUndefined();
        if (title in lateRotations) {
          expect(await t.failures()).toContainEqual(
            expect.objectContaining({ state: 'retrying', code: 'AUTH' }),
          );
          expect(t.call.reported).toMatchObject(kind === 'loop' ? [{ code: 'AUTH' }] : []);
        }

        t.repair();
        await t.world.advance(title in lateRotations ? 2_000 : 10_000);
        expect(await t.progressWithin(2_000)).toBeGreaterThan(0);
        await t.world.advance(5_000);
        expect(await t.failures()).toBeUndefined();
        expect(t.call.ended).toBeUndefined();
      });
    },
  );

  it('retries while etcd is over quota', async () => {
    await using t = await duringFault((world, client) => {
      world.engine.noSpace = true;
      if (kind !== 'watch') world.stalledLeaderRevokes(client);
      return () => void (world.engine.noSpace = false);
    });
    await t.world.advance(15_000);
    if (kind !== 'watch')
      expect(await t.failures()).toContainEqual(expect.objectContaining({ state: 'retrying' }));
    t.repair();
    await t.world.advance(15_000);
    expect(await t.progressWithin(2_000)).toBeGreaterThan(0);
    expect(t.call.ended).toBeUndefined();
  });

  it.each(Object.entries(finalFaults))('ends if %s', async (_, fault) => {
    await using t = await duringFault(fault);
    await t.progressWithin(45_000);
    expect(t.call.ended).toMatchObject({ code: 'AUTH' });
    t.repair();
    if (kind !== 'watch')
      expect(await t.failures()).toContainEqual(expect.objectContaining({ state: 'ended', code: 'AUTH' }));
  });
});

it.each(Object.entries(finalFaults))('configuration keeps retrying if %s', async (_, fault) => {
  await using t = await openWorld();
  const config = t.client.config('c', { fallback: 'old' });
  await config.ready();
  const repair = fault(t.world, t.client);
  await t.world.advance(20_000);
  expect(await t.failures()).toMatchObject([{ call: 'config "c"', state: 'retrying', code: 'AUTH' }]);
  await t.operator.config('c').set('new');
  repair();
  await t.world.advance(6_000);
  expect(config.current).toBe('new');
});

it('a job that finishes during a late rotation is settled afterward, and runs once', async () => {
  await using t = await openWorld();
  const handler = vi.fn(() => t.world.rotatePassword(t.client));
  const onError = vi.fn();
  void t.client.queue('q').work(handler, { onError });
  await t.world.advance(5_000);
  await t.operator.queue('q').enqueue(1);
  await t.world.advance(20_000);
  expect(onError.mock.calls).toMatchObject([[{ code: 'AUTH' }, undefined]]);
  t.world.updatePassword(t.client);
  await t.world.advance(60_000);
  expect(handler).toHaveBeenCalledOnce();
  expect(await t.operator.queue('q').inspect()).toMatchObject({ ready: 0, running: [] });
});

it.each(['progress', 'step'])('a handler that awaits %s during a late rotation runs once', async (call) => {
  await using t = await openWorld();
  const attempts: number[] = [];
  void t.client.queue('q').work(async (job) => {
    if (job.attempt === 1) t.world.rotatePassword(t.client);
    await (call === 'step' ? job.step('s', () => 1) : job.progress(1));
    attempts.push(job.attempt);
  });
  await t.operator.queue('q').enqueue(1);
  await t.world.advance(2_000);
  t.world.updatePassword(t.client);
  await t.world.advance(5_000);
  expect(attempts).toEqual([1]);
});

it('sessions that are lost to late rotations do not dead-letter a running job', async () => {
  await using t = await openWorld();
  let starts = 0;
  void t.client.queue('q', { maxCrashes: 2 }).work(
    ({ signal }) => {
      starts++;
      return t.world.sleep(t.client, 3_600_000, { signal });
    },
    { onError: () => {} },
  );
  await t.operator.queue('q').enqueue(1);
  await t.world.advance(1_000);
  for (let i = 0; i < 5; i++) {
    const repair = rejecting(3, wrongPassword, true)(t.world, t.client);
    await t.world.advance(20_000);
    repair();
    await t.world.advance(40_000);
  }
  expect(starts).toBe(6);
  await t.world.run(t.client.close());
});

it('a leader without onError survives a late rotation that fails its callback', async () => {
  await using t = await openWorld();
  let terms = 0;
  void t.client.election('e').lead(async () => {
    if (++terms === 1) t.world.rotatePassword(t.client);
    await t.client.counter('c').add(1);
  });
  await t.world.advance(2_000);
  t.world.updatePassword(t.client);
  await t.world.advance(3_000);
  expect(terms).toBeGreaterThan(1);
});

it.each(
  Object.entries({
    acquire: (client: Conclave) => client.mutex('m').acquire(),
    enqueue: (client: Conclave) => client.queue('q').enqueue(1),
    receive: (client: Conclave) => client.queue('q').receive(),
    tryTake: (client: Conclave) => client.rateLimiter('r', { max: 1, perMs: 1_000 }).tryTake(),
    join: (client: Conclave) => client.group('g').join(''),
  }),
)('%s rejects during a late rotation', async (_, call) => {
  await using t = await openWorld();
  t.world.rotatePassword(t.client);
  await expect(t.world.run<unknown>(call(t.client))).rejects.toMatchObject({ code: 'AUTH' });
});

describe('a callback that finishes during a late rotation', () => {
  const locks = {
    mutex: (client: Conclave) => client.mutex('l'),
    semaphore: (client: Conclave) => client.semaphore('l', { limit: 1 }),
  };

  it.each(Object.entries(locks))(
    'of a %s returns its result once the password arrives',
    async (_, lockOf) => {
      await using t = await openWorld();
      const running = lockOf(t.client).run(async () => {
        await t.world.sleep(t.client, 10_000); // opens the keep-alive stream, so that the session survives
        t.world.rotatePassword(t.client);
        return 'paid';
      });
      await t.world.advance(60_000);

      const next = vi.fn();
      void lockOf(t.operator).run(next);
      await t.world.advance(2_000);
      expect(next).not.toHaveBeenCalled();
      t.world.updatePassword(t.client);
      await t.world.advance(3_000);
      expect(next).toHaveBeenCalledOnce();
      await expect(running).resolves.toBe('paid');
    },
  );

  it.each(['expires', 'is closed'])('returns its result if the session %s first', async (end) => {
    await using t = await openWorld();
    const running = t.client.mutex('l').run(() => {
      t.world.rotatePassword(t.client);
      return 'paid';
    });
    await t.world.advance(1_000);
    if (end === 'expires') t.world.breakStreams(t.client, 'keepAlive');
    else await t.world.run(t.client.close());
    await expect(t.world.run(running)).resolves.toBe('paid');
  });

  it('does not succeed if its session is in doubt, and then expires', async () => {
    await using t = await openWorld();
    const running = t.client.mutex('l').run(() => {
      t.world.rotatePassword(t.client);
      t.world.jumpWall(t.client, 60_000);
      t.world.breakStreams(t.client, 'keepAlive');
    });
    await expect(t.world.run(running)).rejects.toMatchObject({ code: 'HOLD_LOST' });
  });
});

it.each(
  Object.entries<(client: Conclave, rotate: () => void) => Promise<unknown>>({
    'await using': async (client, rotate) => {
      await using _ = await client.mutex('l').acquire();
      rotate();
    },
    'a run whose callback throws': (client, rotate) => {
      const running = client.mutex('l').run(() => {
        rotate();
        throw new Error('declined');
      });
      return expect(running).rejects.toThrow('declined');
    },
    'the next local waiter': (client, rotate) => {
      void client.mutex('l').run(rotate);
      return expect(client.mutex('l').acquire()).rejects.toMatchObject({ code: 'AUTH' });
    },
    'leaving a group': async (client, rotate) => {
      const member = await client.group('g').join('');
      rotate();
      await member.leave();
    },
    'the onError of a leader': (client, rotate) =>
      new Promise(
        (onError) =>
          void client
            .election('e')
            .lead(rotate, { onError })
            .catch(() => {}),
      ),
  }),
)('%s does not wait for a release during a late rotation', async (_, call) => {
  await using t = await openWorld();
  const startedAt = t.world.now();
  await t.world.run(call(t.client, () => t.world.rotatePassword(t.client)));
  expect(t.world.now() - startedAt).toBeLessThan(100);
  t.world.updatePassword(t.client);
});

it('close releases a lock if the new password arrives while it drains', async () => {
  await using t = await openWorld();
  await t.client.mutex('l').acquire();
  t.world.rotatePassword(t.client);
  const closing = t.client.close();
  await t.world.advance(1_000);
  t.world.updatePassword(t.client);
  await t.world.run(closing);
  expect(await t.operator.mutex('l').tryAcquire()).toBeDefined();
});

describe('health().failures', () => {
  const throwing = () => {
    throw new Error('postgres://user:secret@db');
  };

  it("lists an ended call without the application's message, until it starts again", async () => {
    await using t = await openWorld();
    const election = t.client.inNamespace('other').election('e');
    await expect(t.world.run(election.lead(throwing))).rejects.toThrow('secret');
    await t.world.advance(60_000);
    expect(await t.failures()).toEqual([{ call: 'election "e": lead', state: 'ended', forMs: 60_000 }]);
    void election.lead(() => {});
    expect(await t.failures()).toBeUndefined();
  });

  it('lists a callback that keeps throwing through its backoff, until it is stopped', async () => {
    await using t = await openWorld();
    const stop = new AbortController();
    const leading = t.client.election('e').lead(throwing, { signal: stop.signal, onError: () => {} });
    await t.world.advance(300_000);
    expect(await t.failures()).toMatchObject([{ state: 'retrying', forMs: 300_000 }]);
    stop.abort();
    await t.world.run(leading);
    expect(await t.failures()).toBeUndefined();
  });

  it('lists maintenance that fails beside a healthy worker, until it recovers', async () => {
    await using t = await openWorld();
    t.world.deny(t.client, 'conclave/queue/q/schedule/');
    void t.client.queue('q').work(() => {});
    await t.world.advance(120_000);
    const failures = await t.failures();
    expect(failures).toMatchObject([{ call: 'queue "q": maintenance', state: 'retrying', code: 'AUTH' }]);
    expect(failures?.[0]?.forMs).toBeGreaterThan(110_000);
    t.world.allow(t.client);
    await t.world.advance(40_000);
    expect(await t.failures()).toBeUndefined();
  });

  it('omits a worker whose jobs fail', async () => {
    await using t = await openWorld();
    const onError = vi.fn();
    void t.client.queue('q').work(throwing, { onError });
    await t.operator.queue('q').enqueue(1);
    await t.world.advance(100);
    expect(onError).toHaveBeenCalled();
    expect(await t.failures()).toBeUndefined();
  });

  it('keeps only the latest 100 ended calls', async () => {
    await using t = await openWorld();
    for (let i = 0; i < 110; i++)
      await t.world.run(
        t.client
          .election(`e${i}`)
          .lead(throwing)
          .catch(() => {}),
      );
    expect(await t.failures()).toHaveLength(100);
  });
});
