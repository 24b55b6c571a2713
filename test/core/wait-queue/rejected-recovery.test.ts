// A response is lost, and etcd then rejects the requests that would resolve it.
import { describe, expect, it } from 'vitest';
import { prefix } from '../../../src/index.js';
import { type Method, TransportError } from '../../../src/store/transport.js';
import { type RequestTo, World } from '../../../src/testing/index.js';
import {
  fullAfter,
  isBump,
  isExchange,
  isTicketCreation,
  mutexPrefix,
  opened,
  rwLockPrefix,
  storedTickets,
} from '../../lock/wait-queues.js';
import { outcome, ticketsOf } from '../../lock/observe.js';

type Txn = RequestTo<'txn'>;

/** Makes etcd deny the matching requests. @returns a function that restores the permission */
function deny(world: World, where: (request: Txn) => boolean, denied: Method = 'txn'): () => void {
  const { engine } = world;
  const execute = engine.execute.bind(engine);
  let isDenied = true;
  engine.execute = ((method, request) => {
    if (isDenied && method === denied && where(request as Txn))
      throw new TransportError('permission-denied', 'etcdserver: permission denied');
    return execute(method, request);
  }) satisfies typeof engine.execute;
  return () => void (isDenied = false);
}

/** Returns a matcher for transactions with an operation under this key prefix. */
function touching(start: string): (request: Txn) => boolean {
  const touches = (request: Txn): boolean =>
    [...request.then, ...request.else].some((op) => {
      if (op.kind === 'txn') return touches(op);
      return String(Buffer.from(op.kind === 'put' ? op.key : op.range.key)).startsWith(start);
    });
  return touches;
}

/** Returns a matcher that accepts only the transactions after the first one that `where` matches. */
function after(where: (request: Txn) => boolean, matches: (request: Txn) => boolean): typeof matches {
  let hasPassed = false;
  return (request) => {
    if (hasPassed) return matches(request);
    hasPassed = where(request);
    return false;
  };
}

// guarantees.md: lost-response
describe('a ticket creation without a response', () => {
  it('is resolved even if its fence is shared with a denied call', async () => {
    await using world = await World.open();
    const client = await opened(world);
    deny(world, touching(mutexPrefix('secret')));
    for (const name of ['a', 'secret', 'b']) {
      const where = (request: Txn): boolean => !isBump(request) && touching(mutexPrefix(name))(request);
      world.dropReply(client, { method: 'txn', where });
    }

    const calls = ['a', 'secret', 'b'].map((name) => outcome(client.mutex(name).run(() => name)));

    expect(await world.run(Promise.all(calls), { limitMs: 2_000 })).toMatchObject([
      'a',
      { code: 'AUTH' },
      'b',
    ]);
    await world.run(client.close(), { limitMs: 2_000 });
  });

  it('leaves no ticket once etcd stops denying its wait queue', async () => {
    await using world = await World.open();
    const client = await opened(world);
    world.dropReply(client, { method: 'txn', where: isTicketCreation });
    const restore = deny(world, after(isTicketCreation, touching(mutexPrefix('m'))));

    expect(await world.run(outcome(client.mutex('m').acquire()))).toMatchObject({ code: 'AUTH' });
    await world.advance(60_000);
    expect(await ticketsOf(world, 'm')).toHaveLength(1);
    restore();
    await (await world.client()).requestRelease('mutex', 'm', { reason: 'stuck' });
    await world.advance(5_000);

    expect(await ticketsOf(world, 'm')).toEqual([]);
    const { kvs } = await world.store.get(prefix('conclave/session/'));
    expect(kvs.filter(({ key }) => Buffer.from(key).includes('/ask/'))).toEqual([]);
  });

  it('cannot take effect after the call has failed', async () => {
    await using world = await World.open();
    const client = await opened(world);
    world.delayRequest(client, { method: 'txn', where: isTicketCreation, ms: 20_000 });
    const restore = deny(world, (request) => isBump(request) && request.then.length > 1);

    expect(await world.run(outcome(client.mutex('m').acquire()))).toMatchObject({ code: 'AUTH' });
    restore();
    await world.advance(30_000);

    expect(await ticketsOf(world, 'm')).toEqual([]);
  });

  it('leaves no ticket if it exceeded the quota and its removal is denied at first', async () => {
    await using world = await World.open();
    const client = await opened(world);
    const restore = deny(world, after(isTicketCreation, touching(mutexPrefix('m'))));
    fullAfter(world, isTicketCreation);

    expect(await world.run(outcome(client.mutex('m').acquire()))).toMatchObject({
      code: 'RESOURCE_EXHAUSTED',
    });
    expect(await ticketsOf(world, 'm')).toHaveLength(1);
    restore();
    await world.advance(5_000);

    expect(await ticketsOf(world, 'm')).toEqual([]);
  });
});

// guarantees.md: lost-response
describe('an exchange of tickets without a response', () => {
  it('leaves no ticket if a handover was applied and its retry is denied', async () => {
    await using world = await World.open();
    const client = await opened(world);
    const mutex = client.mutex('m', { lockDelayMs: 60_000 });
    const hold = await mutex.acquire();
    const next = outcome(mutex.acquire());
    await world.settle();
    world.dropReply(client, { method: 'txn', where: isExchange });
    const restore = deny(
      world,
      after(isExchange, () => true),
    );

    const results = await world.run(Promise.all([outcome(hold.release()), next]));
    expect(results).toMatchObject([{ code: 'AUTH' }, { code: 'AUTH' }]);
    restore();
    await world.advance(5_000);

    expect(await world.run(mutex.run(() => 'free', { timeoutMs: 0 }))).toBe('free');
  });

  it('leaves no ticket if a handover arrives after its retry was denied', async () => {
    await using world = await World.open();
    const client = await opened(world);
    const hold = await client.mutex('m').acquire();
    const next = outcome(client.mutex('m').acquire({ timeoutMs: 1_000 }));
    await world.settle();
    world.delayRequest(client, { method: 'txn', where: isExchange, ms: 10_000 });
    const restore = deny(world, touching(hold.key));

    await world.run(Promise.all([outcome(hold.release()), next]));
    await world.advance(8_000);
    restore();
    const restoreRemoval = deny(world, (request) => !isExchange(request) && touching(hold.key)(request));
    await world.advance(5_000);
    expect(await ticketsOf(world, 'm')).toMatchObject([
      { key: expect.not.stringMatching(hold.key) as unknown },
    ]);
    restoreRemoval();
    await world.advance(5_000);

    expect(await ticketsOf(world, 'm')).toEqual([]);
  });

  it('completes an upgrade once etcd stops denying its wait queue', async () => {
    await using world = await World.open();
    const client = await opened(world);
    const reader = await client.rwLock('l').read.acquire();
    world.dropReply(client, { method: 'txn', where: isExchange });
    const restore = deny(world, after(isExchange, touching(rwLockPrefix('l'))));
    const upgrading = outcome(reader.tryUpgrade());
    await world.advance(3_000);

    restore();

    expect(await world.run(upgrading)).toMatchObject({ fencingToken: expect.any(BigInt) as unknown });
    expect(await storedTickets(world, rwLockPrefix('l'))).toMatchObject([{ mode: 'write' }]);
  });
});

// guarantees.md: force-release
it('a holder detects its deleted ticket even if the key of another hold is denied', async () => {
  await using world = await World.open();
  const client = await opened(world);
  const holds = await Promise.all(Array.from({ length: 120 }, (_, i) => client.mutex(`m${i}`).acquire()));
  const restore = deny(world, touching(mutexPrefix('m1')));
  const deleted = [holds[0]!, holds[99]!, holds[119]!];
  for (const { key } of deleted) await world.store.remove(key);

  await world.advance(15_000);

  expect(holds.filter(({ signal }) => signal.aborted)).toEqual(deleted);
  restore();
});

describe('the lock of a lost session', () => {
  /** Holds an election every second, so that no lease expires. */
  async function electFor(world: World, seconds: number): Promise<void> {
    for (let i = 0; i < seconds; i++) {
      world.leaderChange();
      await world.advance(1_000);
    }
  }

  it('is freed soon after a long outage during which elections restarted the lease', async () => {
    await using world = await World.open();
    const client = await opened(world, 30_000);
    await client.mutex('m').acquire();
    world.partition(client, { refuses: true });
    await electFor(world, 90);
    expect(await ticketsOf(world, 'm')).toHaveLength(1);

    world.heal(client);
    await world.advance(2_000);

    expect(await ticketsOf(world, 'm')).toEqual([]);
  });

  it('is freed soon after etcd stops denying the revocation', async () => {
    await using world = await World.open();
    const client = await opened(world, 30_000);
    await client.mutex('m').acquire();
    const restore = deny(world, () => true, 'leaseRevoke');
    world.partition(client, { refuses: true });
    await electFor(world, 25);
    world.heal(client);
    await electFor(world, 20);
    expect(await ticketsOf(world, 'm')).toHaveLength(1);

    restore();
    await world.advance(2_000);

    expect(await ticketsOf(world, 'm')).toEqual([]);
  });

  it('is freed after one TTL if an operator deleted the session key and elections restart the lease', async () => {
    await using world = await World.open();
    const client = await opened(world, 5_000);
    const hold = await client.mutex('m').acquire();
    await world.store.remove(prefix('conclave/session/'));

    await electFor(world, 6);

    expect(hold.signal.aborted).toBe(true);
    expect(await ticketsOf(world, 'm')).toEqual([]);
  });
});

describe('the sweep for revived tickets leaves a ticket to its pending removal', () => {
  it('after a creation, so that the delay marker is removed too', async () => {
    await using world = await World.open();
    const client = await opened(world);
    world.dropReply(client, { method: 'txn', where: isTicketCreation });
    const restore = deny(world, after(isTicketCreation, touching('conclave/delay/')));
    await world.run(outcome(client.mutex('m', { lockDelayMs: 1_000 }).acquire()));
    await client.mutex('later').run(() => {});
    await world.advance(20_000);
    expect(await ticketsOf(world, 'm')).toHaveLength(1);
    restore();
    await world.advance(5_000);
    expect((await world.store.get(prefix('conclave/delay/'))).kvs).toEqual([]);
  });
});
