import { describe, expect, it } from 'vitest';
import { type Conclave, type Hold, prefix, toText } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';

const start = Date.parse('2023-11-14T22:13:20.000Z');

/** Returns the holders and waiters of the only wait queue of this kind. */
async function inspectOnly(world: World, kind: 'mutex' | 'rwLock' | 'semaphore' | 'election' = 'mutex') {
  const observer = await world.client();
  for await (const { holders, waiters } of observer.list({ kind })) {
    await observer.close();
    return { holders, waiters };
  }
  throw new Error('no wait queue was found');
}

const cases: readonly (readonly [
  'mutex' | 'rwLock' | 'semaphore' | 'election',
  (client: Conclave) => Promise<Hold>,
])[] = [
  ['mutex', (client) => client.mutex('a').acquire()],
  ['rwLock', (client) => client.rwLock('a').write.acquire()],
  ['semaphore', (client) => client.semaphore('a', { limit: 1 }).acquire()],
  ['election', (client) => client.election('a').campaign('x')],
];

describe.each(cases)('the holder of a %s', (kind, acquire) => {
  it('reports heldSince as the time of acquisition, not the start of the wait', async () => {
    await using world = await World.open();
    const first = await acquire(await world.client());
    const second = acquire(await world.client());
    await world.advance(60_000);
    await first.release();
    await using hold = await second;
    const since = new Date(start + 60_000).toISOString();

    expect((await inspectOnly(world, kind)).holders[0]?.heldSince).toBeUndefined();
    await world.advance(20_000);

    const [holder] = (await inspectOnly(world, kind)).holders;
    expect(Date.parse(holder?.heldSince ?? '') - Date.parse(since)).toBeLessThan(1_000);
    expect(Date.parse(holder?.heldSince ?? '')).toBeGreaterThanOrEqual(Date.parse(since));
    expect(Date.parse(holder?.since ?? '')).toBeLessThan(start + 10_000);
    expect(hold.isHeld()).toBe(true);
    expect((await world.store.txn({ if: hold.guard() })).succeeded).toBe(true);
  });

  it('writes heldSince once, and not at all for a short hold', async () => {
    await using world = await World.open();
    const client = await world.client();
    const short = await acquire(client);
    await world.advance(4_000);
    await short.release();
    const before = world.revision;
    await world.advance(60_000);
    expect(world.revision).toBe(before);

    await acquire(client);
    await world.advance(600_000);

    expect(world.revision).toBe(before + 2n);
  });
});

it("a writer's existing guard stays true after heldSince is written to its ticket", async () => {
  await using world = await World.open();
  const writer = await (await world.client()).rwLock('a').write.acquire();
  const guard = writer.guard();
  await world.advance(20_000);
  expect((await inspectOnly(world, 'rwLock')).holders[0]?.heldSince).toBeDefined();
  expect((await world.store.txn({ if: guard })).succeeded).toBe(true);

  await using reader = await world.run(writer.downgrade());

  expect((await world.store.txn({ if: guard })).succeeded).toBe(false);
  await world.advance(20_000);
  expect((await world.store.txn({ if: guard })).succeeded).toBe(false);
  const [holder] = (await inspectOnly(world, 'rwLock')).holders;
  expect(holder?.mode).toBe('read');
  expect(Date.parse(holder?.heldSince ?? '')).toBeLessThan(start + 5_000);
  expect(reader.isHeld()).toBe(true);
});

it('a process writes heldSince for many holds in one request, even if several share a ticket', async () => {
  await using world = await World.open();
  const client = await world.client();
  await Promise.all(Array.from({ length: 50 }, (_, i) => client.mutex(`m${i}`).acquire()));
  await client.multiLock(['a', 'b']).acquire();
  const again = client.mutex('again', { reentrant: true });
  void again.run(() => again.run(() => world.sleep(client, 30_000)));
  await world.settle();
  const before = world.revision;

  await world.advance(20_000);

  expect(world.revision).toBe(before + 1n);
  let count = 0;
  for await (const { holders } of client.list()) if (holders[0]?.heldSince !== undefined) count++;
  expect(count).toBe(53);
});

it('the value of a candidate by path is never rewritten, even if it resembles a ticket', async () => {
  await using world = await World.open();
  const value = JSON.stringify({ v: 1, since: 1 });
  await (await world.client()).election({ path: '/e' }).campaign(value);

  await world.advance(60_000);

  const { kvs } = await world.store.get(prefix('/e/'));
  expect(kvs.map((kv) => toText(kv.value))).toEqual([value]);
});

describe('maxHoldUntil', () => {
  const at = (ms: number) => new Date(start + ms).toISOString();
  const maxHoldMs = 900_000;

  it.each([
    [maxHoldMs, at(maxHoldMs)],
    [Number.MAX_SAFE_INTEGER, undefined],
  ])('of a limit of %d ms is recorded by the write of heldSince', async (maxHoldMs, expected) => {
    await using world = await World.open();
    await (await world.client()).mutex('a').acquire({ maxHoldMs });
    const before = world.revision;

    await world.advance(600_000);

    expect(world.revision).toBe(before + 1n);
    expect((await inspectOnly(world)).holders[0]!.maxHoldUntil).toBe(expected);
  });

  it.each([1_000, 30_000])('stays after a downgrade at %d ms, without another write', async (ms) => {
    await using world = await World.open();
    const writer = await (await world.client()).rwLock('a').write.acquire({ maxHoldMs });
    await world.advance(ms);
    await writer.downgrade();
    const before = world.revision;

    await world.advance(60_000);

    expect(world.revision).toBe(before);
    expect((await inspectOnly(world, 'rwLock')).holders[0]!.maxHoldUntil).toBe(at(maxHoldMs));
  });

  it('is that of the outermost hold that remains', async () => {
    await using world = await World.open();
    const client = await world.client();
    const mutex = client.mutex('a', { reentrant: true });
    let nested!: Hold;
    const work = async () => {
      nested = await mutex.acquire({ maxHoldMs: 2 * maxHoldMs });
      await world.sleep(client, 30_000);
    };
    const running = mutex.run(work, { maxHoldMs });
    await world.advance(25_000);
    expect((await inspectOnly(world)).holders[0]!.maxHoldUntil).toBe(at(maxHoldMs));

    await world.advance(40_000);

    await running;
    expect((await inspectOnly(world)).holders[0]!.maxHoldUntil).toBe(at(2 * maxHoldMs));
    await nested.release();
  });
});
