import { describe, expect, it } from 'vitest';
import { idPools } from '../../../src/shared-state/counter/ids.js';
import { keepRecent } from '../../../src/core/context/per-client.js';
import { Primitives } from '../../../src/client/primitives.js';
import type { Conclave, Ids } from '../../../src/index.js';
import { type RequestTo, World } from '../../../src/testing/index.js';
import { networkFaults } from '../../lock/wait-queues.js';
import { outcome } from '../../lock/observe.js';

const key = 'conclave/ids/i';
const isGrant = ({ then }: RequestTo<'txn'>): boolean =>
  then.some((op) => op.kind === 'put' && Buffer.from(op.key).toString() === key);

async function harness(world: World): Promise<Conclave> {
  world.allowKeys(key);
  return world.client();
}

const upTo = (count: number, from = 1): bigint[] => Array.from({ length: count }, (_, i) => BigInt(i + from));

async function stored(world: World): Promise<string | undefined> {
  const [kv] = (await world.store.get(key)).kvs;
  return kv && Buffer.from(kv.value).toString();
}

function grants(world: World, client: Conclave): number {
  return world.calls(client).filter(({ method, request }) => method === 'txn' && isGrant(request)).length;
}

async function allocate(ids: Ids, count: number): Promise<bigint[]> {
  const allocated: bigint[] = [];
  for (let i = 0; i < count; i++) allocated.push(await ids.next());
  return allocated;
}

describe('ids', () => {
  it('start at 1 and are returned once each, in call order', async () => {
    await using world = await World.open();
    const ids = (await harness(world)).ids('i', { block: 10 });
    const mixed = [ids.next(), ids.nextMany(25), ids.next()];
    expect((await Promise.all(mixed)).flat()).toEqual(upTo(27));
    expect(await allocate(ids, 30)).toEqual(upTo(30, 28));
  });

  it('need one transaction per block, and the next block is prefetched', async () => {
    await using world = await World.open();
    const client = await harness(world);
    const ids = client.ids('i', { block: 10 });
    await allocate(ids, 5);
    await world.settle();
    expect([grants(world, client), await stored(world)]).toEqual([2, '21']);
    world.partition(client);
    expect(await allocate(ids, 15)).toEqual(upTo(15, 6));
  });

  it('come from the same block if each call creates an object', async () => {
    await using world = await World.open();
    const client = await harness(world);
    const allocated = await world.run(Promise.all(upTo(20).map(() => client.ids('i').next())));
    await world.advance(60_000);
    allocated.push(await client.ids('i').next());
    expect([allocated, grants(world, client)]).toEqual([upTo(21), 1]);
  });

  it('keep increasing for an object whose name was forgotten while idle', async () => {
    await using world = await World.open();
    const client = await harness(world);
    world.allowKeys('conclave/ids/');
    const forgetAll = (): Promise<unknown> =>
      world.run(Promise.all(upTo(keepRecent.maxIdle).map((i) => client.ids(`idle-${i}`).next())));
    const [early, late] = [client.ids('i'), client.ids('i')];
    expect(await early.next()).toBe(1n);
    await forgetAll();
    expect(idPools(Primitives.contextOf(client)).size).toBe(keepRecent.maxIdle);
    expect(await late.next()).toBe(101n);
    await forgetAll();
    expect([await early.next(), await late.next()]).toEqual([2n, 102n]);
  });

  it('keep increasing after their key is deleted, which restores the key', async () => {
    await using world = await World.open();
    const ids = (await harness(world)).ids('i', { block: 10 });
    await ids.next();
    await world.store.remove(key);
    expect(await allocate(ids, 10)).toEqual(upTo(10, 2));
    expect(await stored(world)).toBe('21');
  });

  it('are unique across processes and increase within each process', async () => {
    await using world = await World.open();
    const clients = [await harness(world), await harness(world), await harness(world)];
    const allocations = clients.map((client) => allocate(client.ids('i', { block: 7 }), 50));
    const allocated = await world.run(Promise.all(allocations));
    expect(new Set(allocated.flat()).size).toBe(150);
    for (const each of allocated) expect(each).toEqual([...each].sort((a, b) => Number(a - b)));
  });

  it.each(networkFaults)('stay unique if a block is reserved by a request %s', async (_, inject) => {
    await using world = await World.open();
    const [one, other] = [await harness(world), await harness(world)];
    const ids = one.ids('i', { block: 3 });
    const fault = inject(world, one, { method: 'txn', where: isGrant });
    const first = (await world.run(outcome(ids.next()))) as bigint | Error; // rejects if the response takes too long
    const second = await world.run(allocate(other.ids('i', { block: 3 }), 4));
    await world.advance(60_000);
    const third = await world.run(Promise.all([allocate(ids, 4), allocate(other.ids('i', { block: 3 }), 4)]));
    const all = [first, ...second, ...third.flat()];
    expect([fault.hasFired, new Set(all).size]).toEqual([true, all.length]);
  });

  // guarantees.md: unique-ids
  it('reserved by a crashed process are never reused', async () => {
    await using world = await World.open();
    const [one, other] = [await harness(world), await harness(world)];
    expect(await allocate(one.ids('i', { block: 10 }), 2)).toEqual([1n, 2n]);
    world.crash(one);
    expect(await allocate(other.ids('i', { block: 10 }), 2)).toEqual([11n, 12n]);
  });

  it('are requested again after a prefetch fails, without reporting that failure', async () => {
    await using world = await World.open();
    const client = await harness(world);
    const ids = client.ids('i', { block: 4 });
    await allocate(ids, 1);
    world.partition(client, { refuses: true });
    expect(await allocate(ids, 3)).toEqual(upTo(3, 2));
    await world.advance(10_000);
    expect(await world.run(outcome(ids.next()))).toMatchObject({ code: 'UNAVAILABLE' });
    world.heal(client);
    expect(await world.run(ids.next())).toBe(5n);
  });

  it('are limited to 64 bits', async () => {
    await using world = await World.open();
    const client = await harness(world);
    await world.store.put(key, String(2n ** 63n - 4n));
    expect(await outcome(client.ids('i').next())).toMatchObject({ code: 'CONFLICT' });
    expect(await client.ids('i', { block: 3 }).nextMany(3)).toEqual([
      2n ** 63n - 4n,
      2n ** 63n - 3n,
      2n ** 63n - 2n,
    ]);
  });

  it('are not generated from a stored value that is not an integer', async () => {
    await using world = await World.open();
    const client = await harness(world);
    await world.store.put(key, '{"v":2}');
    expect(await outcome(client.ids('i').next())).toMatchObject({ code: 'CONFLICT' });
    expect(await stored(world)).toBe('{"v":2}');
  });

  it.each([0, 1.5, 1_000_001, '5'])('reject %j as a block size or count', async (block) => {
    await using world = await World.open();
    const client = await harness(world);
    expect(() => client.ids('i', { block: block as number })).toThrow(/block/);
    await expect(client.ids('i').nextMany(block as number)).rejects.toThrow(/count/);
  });
});
