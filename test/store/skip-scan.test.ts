import { expect, it } from 'vitest';
import { put } from '../../src/index.js';
import { scanNames } from '../../src/store/read/skip-scan.js';
import { World } from '../../src/testing/index.js';
import { visitsDuring } from '../support/visits.js';

const times = (length: number): number[] => Array.from({ length }, (_, i) => i);

async function worldWith(keys: readonly (string | Uint8Array)[]): Promise<World> {
  const world = await World.open({ members: 1, trace: false });
  world.allowKeys('');
  for (let i = 0; i < keys.length; i += 100)
    await world.store.txn({ then: keys.slice(i, i + 100).map((key) => put(key, '')) });
  return world;
}

it('finds every name under a prefix, whatever its characters and its number of keys', async () => {
  const parts = ['', '-', '.', '%', '0', '9', ':', 'A', 'Z', '_', 'a', 'z', '~', 'é'];
  const names = parts.flatMap((a) => parts.map((b) => a + b));
  const keys = names.flatMap((name, i) => times([1, 49, 50, 51][i % 4]!).map((n) => `é/${name}/${n}`));
  await using world = await worldWith([...keys, 'é/a', 'é', 'é0', 'e/b/1']);

  const found = await world.run(scanNames(world.store, 'é/'));

  expect(found).toEqual([...new Set(['a', ...names.map((name) => `${name}/`)])].sort());
});

it('gets past keys that are not UTF-8', async () => {
  const keys = times(200).map((i) => Uint8Array.of(112, 47, 255, 255, 47, i));
  await using world = await worldWith([...keys, Uint8Array.of(112, 47, 255, 255, 255), 'p/a/1']);
  expect(await world.run(scanNames(world.store, 'p/'))).toContain('a/');
});

it.each([
  ['different initials', ['audit', 'billing', 'imports', 'mails', 'reports'], 1],
  ['a common stem', times(10).map((i) => `shard-${i}`), 2],
  ['two levels of branches', times(100).map((i) => `tenant-${100 + i}`), 3],
])('visits names with %s a bounded number of times', async (_, names, visits) => {
  const keys = names.flatMap((name) => times(60).map((i) => `p/${name}/${i}`));
  await using world = await worldWith(keys);

  const requests = await visitsDuring(world, () => world.run(scanNames(world.store, 'p/')));

  expect(requests.reduce((sum, request) => sum + request.keys, 0)).toBeLessThanOrEqual(visits * keys.length);
});
