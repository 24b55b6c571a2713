// Checks the prefix that docs/guide/connecting.md recommends for an application's own keys.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { discoverNamespaces } from '../../src/dashboard/overview/discover.js';
import { World } from '../../src/testing/index.js';
import { root } from '../project/program.js';

const guide = readFileSync(join(root, 'docs/guide/connecting.md'), 'utf8');
const own = `conclave${/Start such keys with `\$\{conclave\.namespace\}(.+?)`/.exec(guide)![1]}`;
const allowed = /world\.allowKeys\('(.+?)'\)/.exec(guide)![1]!;

it("keys that are named like Conclave's add no namespace and hide none, and are no leaks", async () => {
  await using world = await World.open();
  world.allowKeys(allowed);
  const client = await world.client();
  for (const name of ['config', 'session'])
    for (let i = 0; i < 250; i++) await client.store.put(`${own}${name}/${i}`, '');
  await client.queue('mails').enqueue(null);

  const { found } = await discoverNamespaces(world.store);

  expect([...found.keys()]).toEqual(['conclave']);
  expect(found.get('conclave')?.has('queue')).toBe(true);
});
