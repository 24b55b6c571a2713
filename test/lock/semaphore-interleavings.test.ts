import { describe, expect, it } from 'vitest';
import { World } from '../../src/testing/index.js';
import {
  networkFaults,
  fullAfter,
  isRemoval,
  isResize,
  opened,
  permitPrefix,
  storedTickets,
  watched,
} from './wait-queues.js';
import { outcome } from './observe.js';

const weights = async (world: World): Promise<(number | undefined)[]> =>
  (await storedTickets(world, permitPrefix('s'))).map(({ weight }) => weight);
const stored = async (world: World, key: string): Promise<string | undefined> => {
  const [kv] = (await world.store.get(`conclave/semaphore/s/${key}`)).kvs;
  return kv && Buffer.from(kv.value).toString();
};
/** Matches the nested transaction that creates a semaphore ticket. */
const isTicketCreation = ({ then: [first] }: { then: readonly { kind: string }[] }): boolean =>
  first?.kind === 'txn';

describe.each(networkFaults)('a request for permits %s', (_, inject) => {
  it.each(['acquire', 'tryAcquire'] as const)(
    'acquires them once in %s, and never leaves a ticket',
    async (method) => {
      await using world = await World.open();
      const client = await opened(world, 60_000);
      const semaphore = client.semaphore('s', { limit: 3 });
      const fault = inject(world, client, { method: 'txn', where: isTicketCreation });

      const result = await world.run(outcome(semaphore[method]({ permits: 2 })));

      expect(fault.hasFired).toBe(true);
      if (result instanceof Error) {
        expect(result).toMatchObject({ code: 'UNAVAILABLE' }); // tryAcquire does not wait that long
        expect(method).toBe('tryAcquire');
      } else {
        expect(await weights(world)).toEqual([2]);
        await (result as AsyncDisposable)[Symbol.asyncDispose]();
      }
      await world.advance(30_000);
      expect(await weights(world)).toEqual([]);
      await using all = await semaphore.tryAcquire({ permits: 3 });
      expect(all?.isHeld()).toBe(true);
    },
  );

  it('never leaves a ticket if it is aborted', async () => {
    await using world = await World.open();
    const client = await opened(world, 60_000);
    const caller = new AbortController();
    world.latency(client, { requestMs: 5, replyMs: 5 });
    inject(world, client, { method: 'txn', where: isTicketCreation });
    const waiting = outcome(client.semaphore('s', { limit: 1 }).acquire({ signal: caller.signal }));
    await world.advance(7);

    caller.abort('enough');

    expect(await waiting).toBe('enough');
    await world.advance(40_000);
    expect(await weights(world)).toEqual([]);
  });

  it('is rejected for a mismatched limit, and no duplicate writes a ticket or limit later', async () => {
    await using world = await World.open();
    const [client, other] = [await opened(world, 60_000), await opened(world, 60_000)];
    await other.semaphore('s').resize(1);
    await using hold = await other.semaphore('s', { limit: 1 }).acquire();
    inject(world, client, { method: 'txn', where: isTicketCreation });

    const rejected = outcome(client.semaphore('s', { limit: 2 }).acquire());
    expect(await world.run(rejected)).toMatchObject({ code: 'CONFLICT' });
    await other.semaphore('s').resize(2); // the limit would now match
    await world.advance(30_000);

    expect((await storedTickets(world, permitPrefix('s'))).map(({ key }) => key)).toEqual([hold.key]);
  });
});

/** Chosen so that a single request times out before the whole resize does. */
const longTtlMs = 12_000;

describe.each(networkFaults)('a resize %s', (_, inject) => {
  it('is applied when it resolves, and is not applied again after a later resize', async () => {
    await using world = await World.open();
    const [client, other] = [await opened(world, longTtlMs), await opened(world, longTtlMs)];
    await client.semaphore('s').resize(4); // leaves a receipt in the slot that the next one uses
    const fault = inject(world, client, { method: 'txn', where: isResize });

    await world.run(client.semaphore('s').resize(5));

    expect(fault.hasFired).toBe(true);
    expect(await stored(world, 'limit')).toBe('5');
    await other.semaphore('s').resize(2);
    await other.semaphore('s').resize(5);
    await other.semaphore('s').resize(3);
    await world.advance(30_000);
    expect(await stored(world, 'limit')).toBe('3');
  });

  it('is applied once alongside a concurrent resize by another client', async () => {
    await using world = await World.open();
    const [client, other] = [await opened(world, longTtlMs), await opened(world, longTtlMs)];
    await client.semaphore('s').resize(2);
    inject(world, client, { method: 'txn', where: isResize });
    const resized = client.semaphore('s').resize(5);
    await world.settle();
    const wasDone = (await stored(world, 'limit')) === '5';
    await other.semaphore('s').resize(9);

    await world.run(resized);

    expect(await stored(world, 'limit')).toBe(wasDone ? '9' : '5');
    await world.advance(30_000);
    expect(await stored(world, 'limit')).toBe(wasDone ? '9' : '5');
  });

  it('is seen by waiters', async () => {
    await using world = await World.open();
    const [client, other] = [await opened(world, longTtlMs), await opened(world, longTtlMs)];
    await other.semaphore('s').resize(1);
    await using hold = await other.semaphore('s', { limit: 1 }).acquire();
    const waiting = other.semaphore('s').acquire();
    await world.settle();
    inject(world, client, { method: 'txn', where: isResize });

    await world.run(client.semaphore('s').resize(2));

    await using next = await world.run(waiting);
    expect(hold.isHeld() && next.isHeld()).toBe(true);
  });

  it('leaves no receipt after its session closes', async () => {
    await using world = await World.open();
    const client = await opened(world, longTtlMs);
    inject(world, client, { method: 'txn', where: isResize });
    await world.run(client.semaphore('s').resize(5));
    await client.close();
    await world.advance(30_000);
    expect((await world.store.get('conclave/did/')).kvs).toEqual([]);
    expect(await stored(world, 'limit')).toBe('5');
  });
});

describe('a resize', () => {
  it('succeeds and is not repeated if its session ends before the response arrives', async () => {
    await using world = await World.open();
    const client = await opened(world, longTtlMs);
    const fault = world.dropReply(client, { method: 'txn', where: isResize, isSilent: true });
    const resized = client.semaphore('s').resize(5);
    await world.settle();
    await world.expireSession(client);

    await world.run(resized);

    expect(fault.hasFired).toBe(true);
    expect((await world.store.get('conclave/semaphore/s/limit')).kvs).toMatchObject([{ version: 1n }]);
  });

  // guarantees.md: resize-once
  it('is applied once in the next session if its session ends before the request arrives', async () => {
    await using world = await World.open();
    const [client, other] = [await opened(world, longTtlMs), await opened(world, 60_000)];
    await client.semaphore('s').resize(2);
    world.delayRequest(client, { method: 'txn', where: isResize, ms: 20_000, isSilent: true });
    const resized = client.semaphore('s').resize(5);
    await world.settle();
    await world.expireSession(client);

    await world.run(resized);

    expect(await stored(world, 'limit')).toBe('5');
    await other.semaphore('s').resize(3);
    await world.advance(30_000);
    expect(await stored(world, 'limit')).toBe('3');
  });

  it('is not applied later if its session ends with no time left to retry', async () => {
    await using world = await World.open();
    const client = await opened(world);
    await client.semaphore('s').resize(2);
    world.delayRequest(client, { method: 'txn', where: isResize, ms: 20_000, isSilent: true });
    const resized = outcome(client.semaphore('s').resize(5));
    await world.settle();

    await world.expireSession(client);
    await world.advance(30_000);

    expect(await resized).toMatchObject({ code: 'UNAVAILABLE' });
    expect(await stored(world, 'limit')).toBe('2');
  });

  it('times out if etcd is unreachable, and is not applied later', async () => {
    await using world = await World.open();
    const client = await opened(world, 60_000);
    await client.semaphore('s').resize(2);
    world.partition(client, { refuses: true });

    expect(await world.run(outcome(client.semaphore('s').resize(5)))).toMatchObject({ code: 'UNAVAILABLE' });

    world.heal(client);
    await world.advance(10_000);
    expect(await stored(world, 'limit')).toBe('2');
  });

  it('is not applied after it has timed out', async () => {
    await using world = await World.open();
    const client = await opened(world, 60_000);
    await client.semaphore('s').resize(2);
    world.delayRequest(client, { method: 'txn', where: isResize, ms: 20_000, isSilent: true });

    expect(await world.run(outcome(client.semaphore('s').resize(5)))).toMatchObject({ code: 'UNAVAILABLE' });

    await world.advance(30_000);
    expect(await stored(world, 'limit')).toBe('2');
  });

  it('uses the permits held when it is applied, not when it read the state', async () => {
    await using world = await World.open();
    const [client, other] = [await opened(world), await opened(world)];
    const semaphore = other.semaphore('s');
    await semaphore.resize(1);
    world.latency(client, { requestMs: 20, replyMs: 20 });
    const resized = client.semaphore('s').resize(2);
    await world.advance(45); // the initial read has completed
    await semaphore.resize(9);
    await using hold = await semaphore.acquire({ permits: 7 });

    await world.run(resized);

    expect(await semaphore.inspect()).toMatchObject({ limit: 2, used: 7, isOverLimit: true });
    expect(hold.isHeld()).toBe(true);
  });

  it('succeeds if it crosses the quota, and has an unknown outcome if etcd was already over quota', async () => {
    await using world = await World.open();
    const client = await opened(world);
    world.engine.noSpace = true;
    expect(await outcome(client.semaphore('s').resize(5))).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    world.engine.noSpace = false;
    await client.semaphore('s').resize(6);
    fullAfter(world, isResize);
    expect(await outcome(client.semaphore('s').resize(7))).toBeUndefined();
    expect(await stored(world, 'limit')).toBe('7');
    await client.semaphore('s').resize(8);
    expect(await stored(world, 'limit')).toBe('8');
  });

  it('settles during close and is rejected afterward', async () => {
    await using world = await World.open();
    const client = await opened(world);
    world.latency(client, { requestMs: 50, replyMs: 50 });
    const resized = outcome(client.semaphore('s').resize(5));
    await world.advance(60);
    const closing = client.close();

    const result = await world.run(resized);
    await world.run(closing);

    if (result !== undefined)
      expect(['CLOSED', 'OUTCOME_UNKNOWN', 'SESSION_LOST']).toContain((result as { code: string }).code);
    const limit = await stored(world, 'limit');
    await world.advance(30_000);
    expect(await stored(world, 'limit')).toBe(limit);
    expect(await outcome(client.semaphore('s').resize(6))).toMatchObject({ code: 'CLOSED' });
  });

  it('is applied once for each of many concurrent calls', async () => {
    await using world = await World.open();
    const clients = [await opened(world), await opened(world), await opened(world)];
    await Promise.all(
      clients.flatMap((client, i) => [1, 2].map((n) => client.semaphore('s').resize(i * 2 + n))),
    );
    const kv = (await world.store.get('conclave/semaphore/s/limit')).kvs[0];
    expect(kv?.version).toBe(6n);
  });

  // guarantees.md: permit-limit
  it('to a lower limit rejects a waiter that needs too many permits, at any position and with a lagging watch', async () => {
    await using world = await World.open();
    const [client, lagging] = [await opened(world, 60_000), await opened(world, 60_000)];
    await client.semaphore('s').resize(4);
    const hold = await client.semaphore('s', { limit: 4 }).acquire({ permits: 4 });
    const light = watched(world, client.semaphore('s').acquire({ permits: 2 }));
    await world.settle();
    world.lagWatches(lagging, 3_000);
    const heavy = outcome(lagging.semaphore('s').acquire({ permits: 3 }));
    await world.advance(3_500);
    const last = watched(world, client.semaphore('s').acquire({ permits: 1 }));
    await world.settle();

    await client.semaphore('s').resize(3);
    await client.semaphore('s').resize(2);
    await world.advance(4_000);

    expect(await heavy).toMatchObject({ code: 'CONFLICT' });
    expect([light.isResolved, last.isResolved]).toEqual([false, false]);
    await hold.release();
    await world.settle();
    expect([light.isResolved, last.isResolved]).toEqual([true, false]);
    await (await light.promise).release();
    await (await last.promise).release();
  });

  it('is seen by a waiter whose watch was compacted', async () => {
    await using world = await World.open();
    const [client, waiter] = [await opened(world, 60_000), await opened(world, 60_000)];
    await client.semaphore('s').resize(1);
    await using hold = await client.semaphore('s', { limit: 1 }).acquire();
    const waiting = waiter.semaphore('s').acquire();
    await world.settle();
    world.partition(waiter, { refuses: true });
    await client.semaphore('s').resize(2);
    world.compactUnderWatches(waiter);
    world.heal(waiter);
    await world.advance(5_000);

    await using next = await waiting;
    expect(hold.isHeld() && next.isHeld()).toBe(true);
  });
});

describe('a waiter for permits', () => {
  it('rejects instead of waiting forever if the limit is deleted', async () => {
    await using world = await World.open();
    const [client, waiter] = [await opened(world), await opened(world)];
    await client.semaphore('s').resize(1);
    await using hold = await client.semaphore('s', { limit: 1 }).acquire();
    const waiting = outcome(waiter.semaphore('s').acquire());
    await world.settle();

    await world.store.remove('conclave/semaphore/s/limit');
    await world.settle();

    expect(await waiting).toMatchObject({ code: 'CONFLICT' });
    expect(await weights(world)).toEqual([1]);
    expect(hold.isHeld()).toBe(true);
  });

  it('rejects if its session is lost, and later waiters continue', async () => {
    await using world = await World.open();
    const [client, dead] = [await opened(world), await opened(world)];
    await client.semaphore('s').resize(2);
    await using hold = await client.semaphore('s', { limit: 2 }).acquire();
    const heavy = outcome(dead.semaphore('s').acquire({ permits: 2 }));
    await world.settle();
    const light = client.semaphore('s').acquire();
    await world.settle();

    await world.expireSession(dead);

    await using next = await light;
    expect(await heavy).toMatchObject({ code: 'SESSION_LOST' });
    expect(hold.isHeld() && next.isHeld()).toBe(true);
  });

  it('counts a foreign ticket without a permit count as holding all permits', async () => {
    await using world = await World.open();
    const client = await opened(world);
    await client.semaphore('s').resize(5);
    await world.store.put(`${permitPrefix('s')}foreign`, 'mine');
    const waiting = watched(world, client.semaphore('s').acquire());
    expect(await client.semaphore('s').tryAcquire()).toBeUndefined();
    await world.settle();
    expect(waiting.isResolved).toBe(false);

    await world.store.remove(`${permitPrefix('s')}foreign`);

    await (await waiting.promise).release();
  });

  // guarantees.md: permit-limit
  it('never exceeds the limit together with many other tasks', async () => {
    await using world = await World.open();
    const clients = [await opened(world), await opened(world)];
    let acquired = 0;
    let peak = 0;
    const uses = Array.from({ length: 80 }, (_, i) =>
      clients[i % 2]!.semaphore('s', { limit: 5 }).run(
        async () => {
          const permits = (i % 3) + 1;
          peak = Math.max(peak, (acquired += permits));
          await world.store.get('elsewhere');
          acquired -= permits;
        },
        { permits: (i % 3) + 1 },
      ),
    );
    await Promise.all(uses);
    expect([peak, acquired]).toEqual([5, 0]);
    expect(await weights(world)).toEqual([]);
  });
});

describe('permits while etcd is over quota', () => {
  it.each([{ limit: 2 }, {}])(
    'cannot be acquired (%j), and the attempt leaves no ticket',
    async (options) => {
      await using world = await World.open();
      const client = await opened(world);
      await client.semaphore('s').resize(2);
      await using hold = await client.semaphore('s', options).acquire();
      world.engine.noSpace = true;
      const before = world.calls(client).length;

      for (const method of ['acquire', 'tryAcquire'] as const)
        expect(await outcome(client.semaphore('s', options)[method]())).toMatchObject({
          code: 'RESOURCE_EXHAUSTED',
        });

      // etcd before 3.5.33 and 3.6.14 checks only top-level puts against the quota.
      const isPut = ({ kind }: { kind: string }): boolean => kind === 'put';
      for (const call of world.calls(client).slice(before)) {
        if (call.method !== 'txn') continue;
        const ops = [...call.request.then, ...call.request.else];
        const hasNestedPut = ops.some((op) => op.kind === 'txn' && op.then.some(isPut));
        if (hasNestedPut) expect(ops.some(isPut)).toBe(true);
      }
      expect(await weights(world)).toEqual([1]);
      expect(hold.isHeld()).toBe(true);
      world.engine.noSpace = false;
      await (await client.semaphore('s', options).acquire()).release();
    },
  );

  it('are released if etcd applied the request despite NOSPACE', async () => {
    await using world = await World.open();
    const client = await opened(world);
    fullAfter(world, isTicketCreation);

    expect(await outcome(client.semaphore('s', { limit: 1 }).acquire())).toMatchObject({
      code: 'RESOURCE_EXHAUSTED',
    });

    expect(await weights(world)).toEqual([]);
    await using hold = await client.semaphore('s', { limit: 1 }).acquire();
    expect(hold.isHeld()).toBe(true);
  });
});

describe('tryAcquire of permits', () => {
  it('re-reads a changed wait queue and returns the current result', async () => {
    await using world = await World.open();
    const [client, other] = [await opened(world), await opened(world)];
    await other.semaphore('s').resize(2);
    await using hold = await other.semaphore('s', { limit: 2 }).acquire();
    let second: Promise<unknown> | undefined;
    // Another client acquires the last permit between the read and the write.
    const seen = world.onProbe(
      'ticket.take',
      () => {
        seen.cancel();
        world.onProbe('ticket.take', () => void (second ??= outcome(other.semaphore('s').acquire())), {
          client,
        });
      },
      { client },
    );
    world.latency(client, { requestMs: 20, replyMs: 20 });

    const trying = client.semaphore('s').tryAcquire();

    expect(await world.run(trying)).toBeUndefined();
    expect(await weights(world)).toEqual([1, 1]);
    await ((await second) as AsyncDisposable)[Symbol.asyncDispose]();
    expect(hold.isHeld()).toBe(true);
  });

  it('acquires a free permit even if a holder releases concurrently', async () => {
    await using world = await World.open();
    const [client, other] = [await opened(world), await opened(world)];
    await other.semaphore('s').resize(2);
    const hold = await other.semaphore('s', { limit: 2 }).acquire();
    world.latency(client, { requestMs: 20, replyMs: 20 });
    const trying = client.semaphore('s').tryAcquire();
    await world.advance(45); // the initial read has completed
    await hold.release();

    const mine = await world.run(trying);

    expect(mine?.isHeld()).toBe(true);
    expect(await weights(world)).toEqual([1]);
    await world.run(mine!.release());
  });

  // guarantees.md: permit-limit
  it('does not overtake a resize that it has not seen', async () => {
    await using world = await World.open();
    const [client, other] = [await opened(world), await opened(world)];
    await other.semaphore('s').resize(2);
    await using hold = await other.semaphore('s', { limit: 2 }).acquire();
    world.latency(client, { requestMs: 20, replyMs: 20 });
    const trying = client.semaphore('s').tryAcquire();
    await world.advance(45); // the initial read found one free permit
    await other.semaphore('s').resize(1);

    expect(await world.run(trying)).toBeUndefined();
    expect(await weights(world)).toEqual([1]);
    expect(hold.isHeld()).toBe(true);
  });
});

it.each(networkFaults)('a release of permits %s is applied once', async (_, inject) => {
  await using world = await World.open();
  const client = await opened(world, 60_000);
  const hold = await client.semaphore('s', { limit: 1 }).acquire();
  inject(world, client, { method: 'txn', where: isRemoval });

  await world.run(hold.release());

  await using next = await client.semaphore('s', { limit: 1 }).acquire();
  await world.advance(30_000);
  expect((await storedTickets(world, permitPrefix('s'))).map(({ key }) => key)).toEqual([next.key]);
});

it.each(['05', '5.0', '0x5', 'many', ''])('the stored limit %j is rejected as invalid', async (text) => {
  await using world = await World.open();
  const client = await opened(world);
  await world.store.put('conclave/semaphore/s/limit', text);

  for (const semaphore of [client.semaphore('s', { limit: 5 }), client.semaphore('s')]) {
    expect(await outcome(semaphore.acquire())).toMatchObject({ code: 'CONFLICT' });
    expect(await outcome(semaphore.tryAcquire())).toMatchObject({ code: 'CONFLICT' });
  }
  expect(await weights(world)).toEqual([]);
  await client.semaphore('s').resize(5);
  await using hold = await client.semaphore('s', { limit: 5 }).acquire();
  expect(hold.isHeld()).toBe(true);
});
