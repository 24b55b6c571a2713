import { afterAll, beforeAll, expect, it } from 'vitest';
import { AuthError, type Conclave, connect, prefix } from '../../../src/index.js';
import { openOverview } from '../../../src/dashboard/overview/open-overview.js';
import { Cluster } from '../../support/rig/cluster.js';
import { guardMs } from '../../support/rig/timeouts.js';
import { mentioning } from '../../support/mentioning.js';
import { eventually } from '../../support/eventually.js';

const password = 'correct horse';
let cluster: Cluster;
let root: Conclave;

function login(username: string, namespace = 'shop'): Promise<Conclave> {
  return connect({ endpoints: cluster.endpoints, username, password, namespace, sessionTtlMs: 60_000 });
}

async function reader(name: string, start: string): Promise<Conclave> {
  const { roles, users } = root.store.auth;
  await roles.add(name);
  await roles.grantPermission(name, prefix(start), 'read');
  await roles.grantPermission(name, prefix('shop/session/'), 'read'); // `connect` reads this prefix
  await cluster.etcdctl('user', 'add', `${name}:${password}`);
  await users.grantRole(name, name);
  return login(name);
}

beforeAll(async () => {
  cluster = await Cluster.start({ rootPassword: password });
  root = await login('root');

  for (const conclave of [root, root.inNamespace('billing')]) {
    await conclave.mutex('orders').acquire();
    await conclave.queue('mails').enqueue(1, { delayMs: 3_600_000 });
  }
});

afterAll(async () => {
  await root.close();
  await cluster.dispose();
});

// These tests poll, because a view contains only what was read within a few seconds and later views add the
// rest.
const polling = { timeout: guardMs };

it('shows all namespaces and the etcd members to root', async () => {
  await using overview = openOverview(root);
  await expect
    .poll(async () => (await overview.read({ view: 'home' })).summary, polling)
    .toMatchObject({
      namespaces: [{ name: 'billing' }, { name: 'shop' }],
      store: { members: [{ isLeader: true, address: cluster.endpoints[0] }] },
    });
});

it('shows a user the namespace that it may read and rejects another namespace', async () => {
  await using conclave = await reader('shop', 'shop/');
  await using overview = openOverview(conclave);
  const jobsIn = (namespace: string): Promise<unknown> =>
    overview.read({ view: 'queue', state: 'delayed', thing: { namespace, kind: 'queue', name: 'mails' } });
  await expect
    .poll(() => jobsIn('shop'), polling)
    .toMatchObject({
      summary: { problems: [], namespaces: [{ name: 'shop', locks: 1, jobs: 1 }] },
      jobs: { rows: [{ value: '1' }] },
    });
  expect(await jobsIn('billing')).toMatchObject({ jobs: { rows: [] } });

  await using other = openOverview(conclave, { namespaces: ['billing'] });
  await expect(other.read({ view: 'home' })).rejects.toThrow(AuthError);
});

it.each([
  ['lock', { locks: 1, jobs: 0 }],
  ['queue', { locks: 0, jobs: 1 }],
])('reports an incomplete view to a user that may read only %s/', async (folder, counts) => {
  await using conclave = await reader(folder, `shop/${folder}/`);
  await using overview = openOverview(conclave);
  await eventually(async () => {
    const { summary } = await overview.read({ view: 'home' });
    expect(summary.namespaces).toMatchObject([counts]);
    expect(summary.problems[0]?.text).toMatch(mentioning('shop', 'permission denied'));
  }, guardMs);
  const thing = { namespace: 'shop', kind: 'queue', name: 'none' } as const;
  expect('isUnread' in (await overview.read({ view: 'job', thing, id: '0' }))).toBe(folder === 'lock');
});
