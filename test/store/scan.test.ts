import { createHash } from 'node:crypto';
import { describe, expect, it, vi } from 'vitest';
import { fromKey, type KeyRange, prefix, put, range } from '../../src/index.js';
import { scan } from '../../src/store/read/scan.js';
import { World } from '../../src/testing/index.js';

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
