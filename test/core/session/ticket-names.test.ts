import { describe, expect, it } from 'vitest';
import { ticketNameIn } from '../../../src/base/keys.js';
import { type Conclave, type Hold, prefix, toText } from '../../../src/index.js';
import { type RequestTo, World } from '../../../src/testing/index.js';
import { isRemoval, opened } from '../../lock/wait-queues.js';

const kinds = [
  ['mutex', (client: Conclave): Promise<Hold> => client.mutex('m').acquire()],
  ['multi-lock', (client: Conclave): Promise<Hold> => client.multiLock(['a', 'b']).acquire()],
  ['reader', (client: Conclave): Promise<Hold> => client.rwLock('m').read.acquire()],
  ['semaphore', (client: Conclave): Promise<Hold> => client.semaphore('m', { limit: 2 }).acquire()],
] as const;

/** Releases the hold immediately and returns its key. */
async function keyOf(acquire: Promise<Hold>): Promise<string> {
  await using hold = await acquire;
  return hold.key;
}

describe('ticket names', () => {
  it.each(kinds)(
    'of a %s are reused, so that etcd does not scan one deleted key per use',
    async (_, acquire) => {
      await using world = await World.open();
      const client = await opened(world);
      const keys = new Set<string>();
      for (let use = 0; use < 100; use++) keys.add(await keyOf(acquire(client)));
      expect(keys.size).toBe(1);
    },
  );

  it.each([
    ['that fails', (client: Conclave) => client.mutex('m').tryAcquire()],
    ['alongside other readers', (client: Conclave) => client.rwLock('m').read.tryAcquire()],
  ])('are reused after a tryAcquire %s', async (_, attempt) => {
    await using world = await World.open();
    const [client, other] = [await opened(world), await opened(world)];
    await using alone = await other.mutex('m').acquire();
    await using reader = await other.rwLock('m').read.acquire();
    for (let use = 0; use < 20; use++) await (await attempt(client))?.release();
    await alone.release();
    const key = await keyOf(client.mutex('last').acquire());
    expect(Number(/-(\d+)$/.exec(key)?.[1])).toBeLessThan(5);
    expect(reader.isHeld()).toBe(true);
  });

  it('alternate between two values during repeated local handovers', async () => {
    await using world = await World.open();
    const client = await opened(world);
    const keys = await Promise.all(Array.from({ length: 100 }, () => keyOf(client.mutex('m').acquire())));
    expect(new Set(keys).size).toBe(2);
  });

  it('are never shared between unrelated locks, because a release request identifies a ticket by name alone', async () => {
    await using world = await World.open();
    const client = await opened(world);
    const names = new Set<string>();
    for (const name of ['a', 'b', 'a', 'b'])
      names.add(`${name} ${ticketNameIn(await keyOf(client.mutex(name).acquire()))}`);
    expect(new Set([...names].map((each) => each.slice(2))).size).toBe(2);
    expect(names.size).toBe(2);
  });

  it('are not reused while a request that refers to them may still arrive', async () => {
    await using world = await World.open();
    const client = await opened(world);
    const first = await client.mutex('m').acquire();
    world.repeatRequest(client, { method: 'txn', where: isRemoval, ms: 5_000 });
    await world.run(first.release());

    await using next = await world.run(client.mutex('m').acquire());

    expect(next.key).not.toBe(first.key);
  });

  it('are not reused once an operator may have read them in order to force a release', async () => {
    await using world = await World.open();
    const client = await opened(world);
    const first = await client.mutex('m').acquire();
    await world.advance(1_000);
    await first.release();
    expect(await keyOf(client.mutex('m').acquire())).not.toBe(first.key);
  });
});

describe('a ticket with a reused name', () => {
  it('keeps its release request if the release of another multi-lock is repeated', async () => {
    await using world = await World.open();
    const [client, requester] = [await opened(world), await opened(world)];
    await keyOf(client.multiLock(['a', 'busy']).acquire());
    const first = await client.multiLock(['b', 'busy']).acquire();
    const sent: RequestTo<'txn'>[] = [];
    world.delayReply(client, { method: 'txn', where: (request) => sent.push(request) > 0, ms: 1 });
    await world.run(first.release());
    await using next = await client.multiLock(['c', 'busy']).acquire();
    await requester.requestRelease('mutex', 'c');

    await world.store.commitAlone(sent[0]!);

    const { kvs } = await world.store.get(prefix('conclave/session/'));
    expect(kvs.map(({ key }) => ticketNameIn(toText(key)))).toContain(ticketNameIn(first.key));
    expect(next.isHeld()).toBe(true);
  });

  it('ignores a late release request for the previous ticket', async () => {
    await using world = await World.open();
    const [client, requester] = [await opened(world), await opened(world)];
    const first = await client.mutex('m').acquire();
    world.lagWatches(client, 500);
    await requester.requestRelease('mutex', 'm', { reason: 'maintenance' });
    await first.release();

    await using next = await client.mutex('m').acquire();
    expect(next.key).toBe(first.key);
    await world.advance(1_000);
    expect(next.releaseRequested.aborted).toBe(false);

    await requester.requestRelease('mutex', 'm', { reason: 'really' });
    await world.advance(1_000);
    expect(next.releaseRequested.reason).toMatchObject({ reason: 'really' });
  });
});
