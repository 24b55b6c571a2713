import { describe, expect, it } from 'vitest';
import { type Conclave, type Hold, toText } from '../../src/index.js';
import { type ClientOptions, World } from '../../src/testing/index.js';
import { outcome } from './observe.js';
import { handOverKeys, takeTurns } from './take-turns.js';
import { mutexPrefix, networkFaults, storedTickets, watched } from './wait-queues.js';

interface Variation {
  readonly client?: ClientOptions;
  /** Replaces the request of the first waiter. */
  readonly acquire?: (next: Conclave) => Promise<Hold>;
  /** Runs before the first waiter joins. */
  readonly before?: () => Promise<unknown>;
}

/** Sets up a holder and two waiters. They have been taking turns, and the holder's check found the waiters. */
async function contended(world: World, { client, acquire, before }: Variation = {}) {
  const open = (): Promise<Conclave> => world.client({ sessionTtlMs: 60_000, ...client });
  const [operator, holder, next, last] = [await open(), await open(), await open(), await open()];
  const clients = [operator, holder, next, last];
  for (const each of clients) await each.mutex('warm-up').run(() => {});
  await world.advance(200); // the session watches catch up
  await world.run(takeTurns(clients, 'm'));
  const initial = await operator.mutex('m').acquire();
  const holding = holder.mutex('m').acquire();
  await world.settle();
  await before?.();
  const first = watched(world, acquire?.(next) ?? next.mutex('m').acquire());
  await world.settle();
  const second = watched(world, last.mutex('m').acquire());
  await world.settle();
  await initial.release();
  const hold = await world.run(holding);
  const ticket = (await storedTickets(world, mutexPrefix('m'))).at(-2)!.key;
  const granted = async (): Promise<boolean[]> => {
    await world.advance(100);
    return [first.isResolved, second.isResolved];
  };
  return { operator, holder, next, last, hold, ticket, first: first.promise, granted };
}

describe('a release that hands the mutex over', () => {
  it.each<ClientOptions>([{}, { keepAlive: 'thread' }, { keysPerLease: 1 }])(
    'admits one waiter after the other without a request, with %o',
    async (client) => {
      await using world = await World.open();
      const { hold, next, last, first, granted } = await contended(world, { client });
      const sent = [next, last].map((each) => world.calls(each).length);

      await hold.release();
      expect(await granted()).toEqual([true, false]);
      expect(world.calls(next)).toHaveLength(sent[0]!);

      await (await first).release();
      expect(await granted()).toEqual([true, true]);
      expect(world.calls(last)).toHaveLength(sent[1]!);
    },
  );

  it('stores JSON objects, which scripts expect of every key under session/', async () => {
    await using world = await World.open();
    await contended(world);

    const values = (await handOverKeys(world.store)).map(({ value }) => typeof JSON.parse(toText(value)));

    expect(new Set(values)).toEqual(new Set(['object']));
  });

  it.each(['', 'null', '{"tickets":1}', '{"tickets":[1]}'])(
    'is not disturbed by the notice "%s"',
    async (value) => {
      await using world = await World.open();
      const { hold, granted } = await contended(world);

      for (const { key, lease } of await handOverKeys(world.store))
        await world.store.put(key, value, { lease });
      expect(await granted()).toEqual([false, false]);

      await hold.release();
      expect(await granted()).toEqual([true, false]);
    },
  );

  it('does not admit a waiter whose ticket was deleted', async () => {
    await using world = await World.open();
    const { hold, ticket, first, granted } = await contended(world);
    await world.store.remove(ticket);

    await hold.release();

    expect(await granted()).toEqual([false, true]);
    await expect(first).rejects.toMatchObject({ code: 'CONFLICT' });
  });

  it('does not skip a ticket of another program', async () => {
    await using world = await World.open();
    const foreign = `${mutexPrefix('m')}694d7a3b`;
    const { hold, granted } = await contended(world, { before: () => world.store.put(foreign, '{}') });
    const { revision } = world;

    await hold.release();

    expect(await granted()).toEqual([false, false]);
    expect((await handOverKeys(world.store)).filter((each) => each.modRevision > revision)).toEqual([]);
    await world.store.remove(foreign);
    expect(await granted()).toEqual([true, false]);
  });

  it('does not admit a multi-lock that was deleted from its other wait queue', async () => {
    await using world = await World.open();
    const acquire = (next: Conclave): Promise<Hold> => next.multiLock(['m', 'n']).acquire();
    const { hold, ticket, granted } = await contended(world, { acquire });
    await world.store.remove(ticket.replace('/m/', '/n/'));

    await hold.release();

    expect(await granted()).toEqual([false, true]);
  });

  it("takes one request even if the waiter's lease has expired", async () => {
    await using world = await World.open();
    const { holder, hold, next, granted } = await contended(world);
    await world.expireSession(next);
    const sent = world.calls(holder).length;

    await hold.release();

    expect(world.calls(holder)).toHaveLength(sent + 1);
    expect(await granted()).toEqual([false, true]);
  });

  it.each(networkFaults)('writes once with a request %s', async (_, inject) => {
    await using world = await World.open();
    const { holder, hold, granted } = await contended(world);
    const fault = inject(world, holder, { method: 'txn', where: () => true });

    await world.run(hold.release());
    const notices = await handOverKeys(world.store);
    await world.advance(21_000);

    expect(fault.hasFired).toBe(true);
    expect(await handOverKeys(world.store)).toEqual(notices);
    expect(await granted()).toEqual([true, false]);
  });

  it.each(['over quota', 'denied'])('only deletes if the notice is %s', async (fault) => {
    await using world = await World.open();
    const { holder, hold, granted } = await contended(world);
    if (fault === 'over quota') world.engine.noSpace = true;
    else for (const { key } of await handOverKeys(world.store)) world.deny(holder, toText(key));
    const sent = world.calls(holder).length;

    await world.run(hold.release());

    expect(world.calls(holder).length).toBeGreaterThan(sent + 1);
    expect(await granted()).toEqual([true, false]);
    world.engine.noSpace = false;
    world.allow(holder);
  });

  it('only deletes if the ticket is a second old', async () => {
    await using world = await World.open();
    const { hold, granted } = await contended(world);
    const notices = await handOverKeys(world.store);
    await world.advance(1_000);

    await hold.release();

    expect(await handOverKeys(world.store)).toEqual(notices);
    expect(await granted()).toEqual([true, false]);
  });

  it('is rare while the clients take turns on many mutexes, so that their releases are batched', async () => {
    await using world = await World.open({ trace: false });
    const clients = [await world.client(), await world.client(), await world.client(), await world.client()];
    await world.run(takeTurns(clients, 'm'));
    await world.advance(200);
    for (const client of clients) world.latency(client, { requestMs: 1, replyMs: 1 });
    let handOvers = 0;
    world.onProbe('hand-over.accepted', () => handOvers++);

    await world.run(Promise.all(Array.from({ length: 32 }, (_, i) => takeTurns(clients, `m${i}`))));

    expect(handOvers).toBeLessThan(64); // a tenth of the grants
    world.mend();
  });

  it('needs no access to the namespace of another client on the same path', async () => {
    await using world = await World.open();
    const clients: Conclave[] = [];
    for (const namespace of ['a', 'a', 'b', 'b']) {
      clients.push(await world.client({ namespace }));
      world.deny(clients.at(-1)!, namespace === 'a' ? 'b/' : 'a/');
    }
    await world.run(takeTurns(clients, { path: '/shared' }));
    await world.advance(200);
    const startedAt = world.now();

    await world.run(takeTurns(clients, { path: '/shared' }));

    expect(world.now()).toBe(startedAt); // a retry would have a backoff
    expect(await handOverKeys(world.store, 'a')).toHaveLength(2);
  });
});

describe('a hand-over notice that is delivered late', () => {
  it('is ignored after a second, although no event reports the force-release yet', async () => {
    await using world = await World.open();
    const { operator, hold, next, first } = await contended(world);
    world.lagWatches(next, 1_000);
    await hold.release();
    await world.advance(500);

    await operator.forceRelease('mutex', 'm');

    expect(await world.run(outcome(first))).toMatchObject({ code: 'CONFLICT' });
  });

  it('is ignored if the response that created the ticket was late too', async () => {
    await using world = await World.open();
    const acquire = (next: Conclave): Promise<Hold> => {
      world.delayReply(next, { method: 'txn', ms: 1_000 });
      return next.mutex('m').acquire();
    };
    const { hold, ticket, first } = await contended(world, { acquire });
    await hold.release();

    await world.store.remove(ticket);

    expect(await world.run(outcome(first))).toMatchObject({ code: 'CONFLICT' });
  });

  it.each(['pause', 'partition'] as const)('is ignored after a %s of a second', async (fault) => {
    await using world = await World.open();
    const { hold, next, ticket, first } = await contended(world);
    world[fault](next);
    if (fault === 'partition') world.breakStreams(next, 'watch');
    await hold.release();
    await world.store.remove(ticket);
    await world.advance(1_000);

    world.mend();

    expect(await world.run(outcome(first))).toMatchObject({ code: 'CONFLICT' });
  });

  it('is ignored if the force-release is already known', async () => {
    await using world = await World.open();
    const acquire = (next: Conclave): Promise<Hold> => {
      world.delayReply(next, { method: 'txn', ms: 50 });
      return next.mutex('m').acquire();
    };
    const { operator, hold, first } = await contended(world, { acquire });
    await hold.release();

    await operator.forceRelease('mutex', 'm');

    expect(await world.run(outcome(first))).toMatchObject({ code: 'CONFLICT' });
  });

  // guarantees.md: force-release
  it('can admit a waiter almost a second after its force-release, with a guard that fails', async () => {
    await using world = await World.open();
    const { operator, hold, next, first } = await contended(world);
    world.lagWatches(next, 800);
    await hold.release();
    await world.advance(20);
    await operator.forceRelease('mutex', 'm');
    const forcedAt = next.store.runtime.now();

    const late = await world.run(first);

    expect(next.store.runtime.now() - forcedAt).toBe(780);
    expect(await world.store.txn({ if: late.guard() })).toMatchObject({ succeeded: false });
  });

  it.each(['force-release', 'revocation'])('is followed by the %s that overtook it', async (loss) => {
    await using world = await World.open();
    const { operator, hold, next, first } = await contended(world);
    world.lagWatches(next, 50);
    await hold.release();
    await world.advance(10);
    await (loss === 'revocation' ? world.expireSession(next) : operator.forceRelease('mutex', 'm'));

    const late = await world.run(first);

    expect(await world.store.txn({ if: late.guard() })).toMatchObject({ succeeded: false });
    await world.advance(10);
    expect(late.signal.reason).toMatchObject({ code: 'HOLD_LOST' });
  });

  it('does not admit a later ticket with the same name', async () => {
    await using world = await World.open();
    const acquire = (next: Conclave): Promise<Hold> => next.mutex('m').acquire({ timeoutMs: 10 });
    const { operator, hold, next, ticket, granted } = await contended(world, { acquire });
    world.lagWatches(next, 150);
    await hold.release();
    expect(await granted()).toEqual([false, true]);
    void outcome(operator.mutex('m').acquire({ timeoutMs: 100 })); // wakes the waiter when it gives up
    await world.settle();

    const again = watched(world, next.mutex('m').acquire());
    await world.advance(500);

    expect((await storedTickets(world, mutexPrefix('m'))).at(-1)?.key).toBe(ticket);
    expect(again.isResolved).toBe(false);
  });
});
