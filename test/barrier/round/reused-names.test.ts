import { describe, expect, it } from 'vitest';
import type { ArrivalOptions, Conclave } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { opened, watched } from '../../lock/wait-queues.js';
import { outcome } from '../../lock/observe.js';
import { cyclicAt, isEviction, isFence, keysBelow } from '../parties.js';

const arrive = (client: Conclave, options?: ArrivalOptions, parties = 2): Promise<unknown> =>
  outcome(client.cyclicBarrier('b', { parties }).wait(options));

const keysIn = (world: World, folder: string): Promise<string[]> =>
  keysBelow(world, `${cyclicAt('b')}${folder}/`);

describe('a ticket with a reused name at a cyclic barrier', () => {
  it('keeps its id despite a late eviction of the previous ticket', async () => {
    await using world = await World.open();
    const [a, b, twin] = [await opened(world), await opened(world), await opened(world)];
    void arrive(a, { id: 'a' });
    await world.settle();
    const markers = await keysIn(world, 'id');
    const fault = world.delayRequest(twin, { method: 'txn', where: isEviction, ms: 500, isSilent: true });
    await world.run(arrive(twin, { id: 'a', timeoutMs: 10 }));
    await world.run(arrive(b));

    void arrive(a, { id: 'a' });
    await world.advance(1_000);

    expect(fault.hasFired).toBe(true);
    expect(await keysIn(world, 'id')).toEqual(markers);
  });

  it('is not removed in place of a rejected call that had the name', async () => {
    await using world = await World.open();
    const [client, twin] = [await opened(world), await opened(world)];
    void arrive(twin, { id: 'a' }, 9);
    await world.settle();
    // The id is in use, so the call frees its name and reads the marker.
    world.delayReply(client, { method: 'get', ms: 100 });
    const rejected = arrive(client, { id: 'a' }, 9);
    await world.settle();
    const successor = watched(world, arrive(client, {}, 9));
    await world.settle();
    world.deny(client, cyclicAt('b'));
    expect(await world.run(rejected)).toMatchObject({ code: 'AUTH' });
    world.allow(client);

    void arrive(client, {}, 9);
    await world.advance(1_000);

    expect(successor.isResolved).toBe(false);
    expect(await keysIn(world, 'in')).toHaveLength(3);
  });

  it('is not removed if it is created during the search for the previous ticket', async () => {
    await using world = await World.open();
    const [client, twin] = [await opened(world), await opened(world)];
    for (const id of ['a', 'b']) void arrive(twin, { id }, 9);
    await world.settle();
    world.delayReply(client, { method: 'get', ms: 300 });
    const successor = watched(world, arrive(client, { id: 'b' }, 9));
    await world.settle();
    world.delayReply(client, { method: 'get', ms: 100 });
    const rejected = arrive(client, { id: 'a' }, 9);
    await world.settle();
    world.deny(client, cyclicAt('b'));
    expect(await world.run(rejected)).toMatchObject({ code: 'AUTH' });
    world.allow(client);
    const fault = world.delayRequest(client, { method: 'txn', where: isFence, ms: 400, isSilent: true });

    void arrive(client, {}, 9);
    await world.advance(1_000);

    expect([fault.hasFired, successor.isResolved]).toEqual([true, false]);
  });

  it('is counted once per round by a party whose watches lag', async () => {
    await using world = await World.open();
    const lagging = await opened(world);
    world.lagWatches(lagging, 50);
    const rounds = [lagging, await opened(world), await opened(world)].map(async (client) => {
      for (let round = 0; round < 10; round++) await client.cyclicBarrier('b', { parties: 3 }).wait();
    });

    await world.run(Promise.all(rounds));
    await world.run(lagging.close());

    expect(await keysBelow(world, cyclicAt('b'))).toEqual([]);
  });
});
