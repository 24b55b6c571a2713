import { once } from 'node:events';
import { describe, expect, it } from 'vitest';
import { toText } from '../../../src/base/bytes.js';
import {
  atomically,
  type Conclave,
  type ConclaveError,
  compare,
  get,
  prefix,
  put,
  remove,
  type Transaction,
} from '../../../src/index.js';
import { describeRequest, isMutation } from '../../../src/store/request/caller.js';
import { type Transport, TransportError } from '../../../src/store/transport.js';
import { World } from '../../../src/testing/index.js';
import { resendWrites } from '../../support/resending-proxy.js';

/** Opens a client behind a proxy that may resend writes. It does so once `resend` is called. */
async function proxied(
  world: World,
): Promise<{ client: Conclave; warnings: unknown[]; resend: (between?: () => unknown) => void }> {
  world.allowKeys('n');
  await world.store.put('n', '100');
  const client = await world.client({ sessionTtlMs: 600_000 });
  const peer = world['peers'].at(-1)!;
  peer.isDisturbed = true; // the lease of the receipts is left to expire
  const transport = Object.assign(peer.transport, { mayDuplicate: true });
  const warnings: unknown[] = [];
  client.store.reporter.warn = (message) => void warnings.push(message);
  return { client, warnings, resend: (between) => resendWrites(transport, between) };
}

/** Replaces the response to the next write of the latest client. */
function onNextWrite(world: World, fault: (send: () => Promise<unknown>) => Promise<never>): void {
  const transport: Transport = world['peers'].at(-1)!.transport;
  const send = transport.unary.bind(transport);
  transport.unary = (...args) => {
    if (!isMutation(args[1], args[2])) return send(...args);
    transport.unary = send;
    return fault(() => send(...args));
  };
}

const noLeader = (): Promise<never> =>
  Promise.reject(new TransportError('unavailable', 'etcdserver: no leader'));
const addTen = async (txn: Transaction): Promise<void> =>
  txn.put('n', String(Number(await txn.getText('n')) + 10));
const stored = async ({ store }: World): Promise<string[]> =>
  (await store.get(prefix('n'))).kvs.map(({ value }) => toText(value));

async function revokeLeases({ store }: World): Promise<void> {
  for (const id of (await store.lease.list()).leases) await store.lease.revoke(id);
}

// guarantees.md: proxy-retry
describe('behind a proxy that may resend writes', () => {
  it('transactions that compute the same value are each applied once', async () => {
    await using world = await World.open();
    const all = [await proxied(world), await proxied(world)];
    for (const { resend } of all) resend();

    await world.run(Promise.all(all.map(({ client }) => atomically(client.store, addTen))));

    expect(await stored(world)).toEqual(['120']);
  });

  it.each(['conclave/', 'conclave/did/'])(
    'a role without %s retries conflicts, and is warned once',
    async (start) => {
      await using world = await World.open();
      const { client, warnings } = await proxied(world);
      world.deny(client, start);

      await world.run(Promise.all([1, 2, 3].map(() => atomically(client.store, addTen))));
      const before = world.calls(client).length;
      await atomically(client.store, addTen);

      expect(world.calls(client)).toHaveLength(before + 2);
      expect(await stored(world)).toEqual(['140']);
      expect(warnings).toEqual([expect.stringContaining('conclave/did/')]);
    },
  );

  it("a denied key of one call does not disable another call's receipt", async () => {
    await using world = await World.open();
    const { client, resend } = await proxied(world);
    world.deny(client, 'secret');
    await using hold = await client.mutex('m').acquire();
    await expect(hold.commit([put('secret', '')])).rejects.toMatchObject({ code: 'AUTH' });
    resend();

    await expect(hold.commit([put('n', '')])).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
  });

  it.each([1, 2])('a denial that ends after %i requests does not disable the receipts', async (denials) => {
    await using world = await World.open();
    const { client, warnings, resend } = await proxied(world);
    await using hold = await client.mutex('m').acquire();
    await hold.commit([put('n', '1')]);
    const transport: Transport = world['peers'].at(-1)!.transport;
    const send = transport.unary.bind(transport);
    let left = denials;
    transport.unary = (...args) =>
      left-- > 0
        ? Promise.reject(new TransportError('permission-denied', 'etcdserver: permission denied'))
        : send(...args);
    const outcome = await hold.commit([put('n', '2')]).then(
      () => 'applied',
      (error: unknown) => (error as ConclaveError).code,
    );
    expect([outcome, await stored(world)]).toEqual(denials === 1 ? ['applied', ['2']] : ['AUTH', ['1']]);
    resend();

    await expect(hold.commit([put('n', '3')])).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    expect(warnings).toEqual([]);
  });

  it('a transaction is applied once if etcd denies only its duplicate', async () => {
    await using world = await World.open();
    const { client, warnings } = await proxied(world);
    await atomically(client.store, addTen);
    onNextWrite(world, async (send) => {
      await send();
      throw new TransportError('permission-denied', 'etcdserver: permission denied');
    });

    await atomically(client.store, addTen);

    expect(await stored(world)).toEqual(['120']);
    expect(warnings).toEqual([]);
  });

  it('a commit that leaves no room for a receipt is applied', async () => {
    await using world = await World.open();
    const { client } = await proxied(world);

    await client
      .mutex('m')
      .run((hold) => hold.commit(Array.from({ length: 128 }, (_, i) => put(`n${i}`, ''))));

    expect(await stored(world)).toHaveLength(129);
  });

  it('receipts reuse their key and expire, and later commits get a new lease', async () => {
    await using world = await World.open({ trace: false });
    const { client, resend } = await proxied(world);
    const keys = async (): Promise<number> => (await world.store.get(prefix('conclave/'))).count;
    resend();
    for (let i = 0; i < 3; i++) await atomically(client.store, addTen);
    expect(await keys()).toBe(1);
    await world.advance(121_000);
    expect(await keys()).toBe(0);

    await atomically(client.store, addTen);

    expect(await stored(world)).toEqual(['140']);
  });

  it('an aborted acquire leaves no ticket if the epoch advances between the duplicates', async () => {
    await using world = await World.open();
    const { client, resend } = await proxied(world);
    await client.mutex('opens the session').run(() => {});
    const [session] = (await world.store.get(prefix('conclave/session/'))).kvs;
    const abort = new AbortController();
    resend(async () => {
      if (abort.signal.aborted) return;
      abort.abort(new Error('enough'));
      await world.store.put(session!.key, '', { ignoreValue: true, ignoreLease: true });
    });

    await expect(client.mutex('m').acquire({ signal: abort.signal })).rejects.toThrow('enough');

    await world.advance(1_000);
    expect((await world.store.get(prefix('conclave/lock/'))).count).toBe(0);
  });

  it.each([
    ['permission', 'm', 'conclave/lock/m/'],
    ['password', { path: '/m' }, '/m/'],
  ])('a ticket is removed if the %s is rejected between the duplicates', async (what, name, start) => {
    await using world = await World.open();
    const { client, resend } = await proxied(world);
    await client.mutex('opens the session').acquire();
    let reject = () => (what === 'password' ? world.rotatePassword(client) : world.deny(client, start));
    resend(() => reject());
    await expect(world.run(client.mutex(name).acquire())).rejects.toMatchObject({ code: 'AUTH' });
    expect((await world.store.get(prefix(start))).count).toBe(1);

    reject = () => {};
    world.mend();
    await world.advance(601_000);

    expect((await world.store.get(prefix(start))).count).toBe(0);
    expect((await world.store.get(prefix('conclave/lock/'))).count).toBe(1);
  });

  it('a counter works for a role that may not read its proposals', async () => {
    await using world = await World.open();
    const { client, resend } = await proxied(world);
    world.deny(client, 'conclave/counter/n/');
    resend();

    expect(await world.run(client.counter('n').add(5n), { limitMs: 0 })).toBe(5n);
    world.mend();
  });

  describe('if the proposals of a counter are denied between the duplicates', () => {
    /** Adds 5, and returns the result or the code of the error, and the stored value. */
    async function add(between: (world: World, lost: AbortSignal) => unknown): Promise<unknown[]> {
      await using world = await World.open();
      const { client, resend } = await proxied(world);
      const { signal } = await client.mutex('opens the session').acquire();
      let isFirst = true;
      resend(async () => {
        if (!isFirst) return;
        isFirst = false;
        world.deny(client, 'conclave/counter/n/');
        await between(world, signal);
      });
      const adding = client.counter('n').add(5n);
      const result = await world.run(adding.catch((error: unknown) => (error as ConclaveError).code));
      world.mend();
      return [result, (await client.counter('n').get()).value];
    }

    it('an addition is applied once', async () => {
      expect(await add(() => {})).toEqual([5n, 5n]);
    });

    it('an addition is applied once, even if the end of the session has deleted its receipt', async () => {
      expect(await add(revokeLeases)).toEqual([5n, 5n]);
    });

    it('an addition is applied once, even if the client has noticed the end of its session', async () => {
      const loseSession = async (world: World, lost: AbortSignal): Promise<void> => {
        await revokeLeases(world);
        if (!lost.aborted) await once(lost, 'abort');
      };
      expect(await add(loseSession)).toEqual([5n, 5n]);
    });

    it('an addition is not repeated if its receipt is lost to compaction', async () => {
      const compact = async (world: World): Promise<void> => {
        await revokeLeases(world);
        await world.store.compact(world.revision);
      };
      expect(await add(compact)).toEqual(['OUTCOME_UNKNOWN', 5n]);
    });
  });

  it('a commit after a revocation is fenced out', async () => {
    await using world = await World.open();
    const { client } = await proxied(world);
    await using hold = await client.mutex('m').acquire();
    world.lagWatches(client, 500);
    await revokeLeases(world);

    await expect(hold.commit([put('n', '')])).rejects.toMatchObject({ code: 'FENCED_OUT' });
  });

  it('a release reports a force-release that the watch has not delivered', async () => {
    await using world = await World.open();
    const { client } = await proxied(world);
    const hold = await client.mutex('m').acquire();
    world.lagWatches(client, 500);
    await (await world.client()).forceRelease('mutex', 'm');

    await expect(hold.release()).rejects.toMatchObject({ code: 'HOLD_LOST' });
  });

  it('the outcome is unknown if the receipt was deleted with its lease', async () => {
    await using world = await World.open();
    const { client, resend } = await proxied(world);
    await atomically(client.store, addTen);
    resend(() => revokeLeases(world));

    await expect(world.run(atomically(client.store, addTen))).rejects.toMatchObject({
      code: 'OUTCOME_UNKNOWN',
    });
    expect(await stored(world)).toEqual(['120']);
  });

  it('a put whose duplicate finds no leader has an unknown outcome', async () => {
    await using world = await World.open();
    const { client, resend } = await proxied(world);
    resend(noLeader);

    await expect(world.run(client.store.put('n', '1'))).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
  });

  it("the application's writes are retried through an election", async () => {
    await using world = await World.open();
    const { client } = await proxied(world);
    await using hold = await client.mutex('m').acquire();
    await atomically(client.store, addTen);

    for (const write of [
      () => client.store.put('n1', '1'),
      () => hold.commit([put('n2', '2')]),
      () => atomically(client.store, (txn) => txn.put('n3', '3')),
    ]) {
      onNextWrite(world, noLeader);
      await world.run<unknown>(write());
    }

    expect(await stored(world)).toEqual(['110', '1', '2', '3']);
  });

  it.each<[string, (client: Conclave) => Promise<unknown>]>([
    ['txn', ({ store }) => store.txn({ if: [compare.value('n', '=', '100')], then: [put('n', '')] })],
    ['remove', ({ store }) => store.remove('n')],
    ['grant', ({ store }) => store.lease.grant({ id: 7n, ttlSeconds: 5 })],
  ])('a %s that reveals the proxy and fails its retry has an unknown outcome', async (_, write) => {
    await using world = await World.open();
    const { client } = await proxied(world);
    const transport = Object.assign<object, object>(world['peers'].at(-1)!.transport, {
      mayDuplicate: false,
    });
    onNextWrite(world, async (send) => {
      await send();
      Object.assign(transport, { mayDuplicate: true });
      return noLeader();
    });

    await expect(world.run(write(client))).rejects.toMatchObject({
      code: 'OUTCOME_UNKNOWN',
      message: expect.stringContaining('no leader') as unknown,
    });
  });

  it('a commit that only reads writes no receipt', async () => {
    await using world = await World.open();
    const { client } = await proxied(world);
    await using hold = await client.mutex('m').acquire();
    const before = world.revision;

    await hold.commit([get('n')]);

    expect(world.revision).toBe(before);
  });

  it('a release reports a ticket that was deleted by hand before the latest response', async () => {
    await using world = await World.open();
    const { client } = await proxied(world);
    const hold = await client.mutex('m').acquire();
    await world.store.remove(hold.key);
    await client.store.get('n');

    await expect(hold.release()).rejects.toMatchObject({ code: 'HOLD_LOST' });
  });

  it('a job is delivered if the epoch advances between the duplicates of its claim, and an outage follows', async () => {
    await using world = await World.open();
    const { client } = await proxied(world);
    await client.queue('q').enqueue('job');
    const [session] = (await world.store.get(prefix('conclave/session/'))).kvs;
    const transport: Transport = world['peers'].at(-1)!.transport;
    const send = transport.unary.bind(transport);
    transport.unary = async (...args) => {
      const first = await send(...args);
      if (!isMutation(args[1], args[2]) || !describeRequest(args[1], args[2], 99).includes('/active/'))
        return first;
      transport.unary = send;
      await world.store.put(session!.key, '', { ignoreValue: true, ignoreLease: true });
      const second = await send(...args);
      transport.unary = () =>
        Promise.reject(new TransportError('unavailable', 'refused', { neverSent: true }));
      return second;
    };
    const receiving = client.queue('q').receive();
    await world.advance(250_000);
    transport.unary = send;

    expect(await world.run(receiving, { limitMs: 5_000 })).toMatchObject({ value: 'job' });
  });

  it('a delete whose receipt crosses the quota is not reported as a miss', async () => {
    await using world = await World.open();
    const { client } = await proxied(world);
    await using hold = await client.mutex('m').acquire();
    await atomically(client.store, addTen);
    onNextWrite(world, async (send) => {
      await send();
      throw new TransportError('resource-exhausted', 'etcdserver: mvcc: database space exceeded');
    });

    await expect(hold.commit([remove('n')])).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
  });

  it('deletes that conflict over quota are retried', async () => {
    await using world = await World.open();
    const { client } = await proxied(world);
    await atomically(client.store, addTen);
    world.engine.noSpace = true;

    await world.run(Promise.all([1, 2].map(() => atomically(client.store, (txn) => txn.remove('n')))));

    expect(await stored(world)).toEqual([]);
  });

  it('deletes work over quota, and a resent one is not reported as a miss', async () => {
    await using world = await World.open();
    const { client, resend } = await proxied(world);
    const queue = client.queue('q');
    await queue.enqueue(null);
    await queue.schedule('s', { everyMs: 60_000 }, null);
    world.engine.noSpace = true;

    await world.run(atomically(client.store, (txn) => txn.remove('n')));
    expect([await stored(world), await world.run(queue.clear())]).toEqual([[], 1]);
    resend();
    await expect(world.run(queue.unschedule('s'))).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
  });

  it('maintenance fires schedules, promotes jobs and records the ages of results', async () => {
    await using world = await World.open({ trace: false });
    const { client, resend } = await proxied(world);
    resend();
    const queue = client.queue<string>('q', { keepMs: 6_000_000 });
    const handled: string[] = [];
    await queue.enqueue('delayed', { id: 'a', delayMs: 5_000, group: 'a' });
    await queue.schedule('s', { everyMs: 60_000 }, 'scheduled', { group: 'b' });
    queue.work(({ value }) => void handled.push(value)).catch(() => {});

    await world.advance(7_000);
    expect(handled).toEqual(['delayed']);
    await world.advance(55_000);
    expect(handled).toEqual(['delayed', 'scheduled']);
    await world.advance(600_000);
    expect((await world.store.get('conclave/queue/q/ages')).count).toBe(1);
  });
});
