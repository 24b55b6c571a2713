import { createHash } from 'node:crypto';
import { describe, expect, it, vi } from 'vitest';
import { fromKey, type KeyRange, prefix, put, range } from '../../../src/index.js';
import { readAll, scan } from '../../../src/store/read/scan.js';
import { World } from '../../../src/testing/index.js';

const hash = (i: number): Buffer => createHash('sha1').update(String(i)).digest();
const shapes: Readonly<Record<string, (i: number) => string | Buffer>> = {
  'decimal ids': (i) => `k/order-${i}`,
  'padded revisions': (i) => `k/${(i * 7).toString(16).padStart(16, '0')}-0000/id`,
  'random ids': (i) => `k/${hash(i).toString('base64url')}`,
  'clusters with long prefixes': (i) => `k/${hash(Math.floor(i / 20)).toString('hex')}/step-${i % 20}`,
  'bytes after 0xff': (i) => Buffer.concat([Buffer.from('k/'), Buffer.of(0xff, 0xff), hash(i)]),
};

async function fill(world: World, keys: readonly (string | Buffer)[]): Promise<void> {
  world.allowKeys('k');
  for (let i = 0; i < keys.length; i += 100)
    await world.store.txn({ then: keys.slice(i, i + 100).map((key) => put(key, '')) });
}

/** Scans a range, checks the result, and returns the number of requests and of keys that etcd visited. */
async function costOf(world: World, keys: KeyRange): Promise<{ requests: number; visited: number }> {
  const hex = ({ key }: { key: Uint8Array }): string => Buffer.from(key).toString('hex');
  const expected = (await world.store.get(keys)).kvs.map(hex);
  const get = vi.spyOn(world.store, 'get');
  const found: string[] = [];
  for await (const page of scan(world.store, keys, { pageSize: 16 })) found.push(...page.map(hex));
  const counts = get.mock.settledResults.map(({ value }) => (value as { count: number }).count);
  get.mockRestore();
  expect(found).toEqual(expected);
  return { requests: counts.length, visited: counts.reduce((sum, count) => sum + count, 0) };
}

describe('scan', () => {
  it.each(Object.entries(shapes))(
    'makes etcd visit each key a bounded number of times: %s',
    async (name, keyOf) => {
      await using world = await World.open({ trace: false });
      const count = 8_000;
      await fill(world, ['k.', 'k0', ...Array.from({ length: count }, (_, i) => keyOf(i))]);

      const { requests, visited } = await costOf(world, prefix('k/'));

      // Open-ended pages visit each of these keys 250 times. The bound is about half the alphabet per level.
      expect(visited / count).toBeLessThan(name.startsWith('bytes') ? 140 : 50);
      expect(requests).toBeLessThan(1.5 * (count / 16));
    },
  );

  it('stays within a range whose ends are not a prefix', async () => {
    await using world = await World.open({ trace: false });
    await fill(
      world,
      Array.from({ length: 2_000 }, (_, i) => `k/${i}`),
    );

    for (const keys of [range('k/1005', 'k/873'), range('k/1', 'k/1999'), fromKey('k/11')])
      await costOf(world, keys);
  });
});

describe('readAll', () => {
  const names = Array.from({ length: 2_500 }, (_, i) => `k/${i}`);

  it('needs one request for 1,000 keys', async () => {
    await using world = await World.open({ trace: false });
    await fill(world, names.slice(0, 1_000));
    const client = await world.client();
    await client.store.get('connects');
    const before = world.calls(client).length;

    expect((await readAll(client.store, prefix('k/'))).kvs).toHaveLength(1_000);
    expect(world.calls(client)).toHaveLength(before + 1);
  });

  it.each([
    ['a change', false],
    ['a change and a compaction', true],
  ])('returns the keys of one revision after %s between two pages', async (_, compacts) => {
    await using world = await World.open({ trace: false });
    await fill(world, names);
    const client = await world.client();
    await client.store.get('connects');
    world.latency(client, { replyMs: 10 });
    const reading = readAll(client.store, prefix('k/'));
    await world.advance(5);
    await world.store.txn({ then: [put('k/0', 'changed'), put('k/999', 'changed')] });
    if (compacts) await world.store.compact(world.revision);

    const { revision, kvs } = await world.run(reading);

    expect(revision).toBe(world.revision - (compacts ? 0n : 1n));
    expect(kvs).toHaveLength(names.length);
    expect(kvs.filter(({ value }) => value.length > 0)).toHaveLength(compacts ? 2 : 0);
  });
});
