import { createHash } from 'node:crypto';
import { expect, it } from 'vitest';
import { namesUnder, similarNameHint } from '../../../src/cli/hints/similar-names.js';
import { discoverNamespaces } from '../../../src/dashboard/overview/discover.js';
import { put } from '../../../src/index.js';
import { scanNames } from '../../../src/store/read/skip-scan.js';
import { World } from '../../../src/testing/index.js';
import { visitsDuring } from '../../support/visits.js';

const times = (length: number): number[] => Array.from({ length }, (_, i) => i);
const tenant = (i: number): string => `tenant-${createHash('md5').update(`${i}`).digest('hex')}`;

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

it.each([128, 32])('needs about one flat request per long name with --max-txn-ops=%i', async (maxOps) => {
  await using world = await worldWith(times(40).flatMap((i) => times(60).map((n) => `p/${tenant(i)}/${n}`)));
  world.engine.maxTxnOps = maxOps;

  const requests = await visitsDuring(world, async () => {
    expect(await world.run(scanNames(world.store, 'p/'))).toHaveLength(40);
  });

  expect(requests.length).toBeLessThan(50);
  const ops = requests.flatMap(({ request }) => (request.kind === 'txn' ? request.then : []));
  expect(new Set(ops.map(({ kind }) => kind))).toEqual(new Set(['get']));
});

it('a hint reaches the last of 32 large resources with long names', async () => {
  const names = times(32).map(tenant).sort();
  await using world = await worldWith(names.flatMap((name) => times(60).map((n) => `p/${name}/${n}`)));
  world.engine.maxTxnOps = 32;

  const hint = similarNameHint(`${names[31]}x`, await world.run(namesUnder(await world.client(), ['p/'])));

  expect(hint).toContain(names[31]);
});

it('a hint reaches 16 namespaces with long names and large queues', async () => {
  const keysOf = (name: string): string[] => [
    `${name}/session/1`,
    ...times(250).map((n) => `${name}/queue/q/job/${n}`),
  ];
  await using world = await worldWith(times(16).map(tenant).flatMap(keysOf));

  expect((await world.run(discoverNamespaces(world.store))).found.size).toBe(16);
});
