import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished } from 'vitest';
import { connect, get, prefix, put } from '../../src/index.js';
import { Cluster } from '../support/rig/cluster.js';
import { lacks, skipWithout } from '../support/rig/etcd-version.js';

const version = '3.7';
const quotaBytes = 64 * 2 ** 20;
let cluster: Cluster | undefined;
let endpoints: readonly string[];

beforeAll(async () => {
  if (lacks(version)) return;
  cluster = await Cluster.start({
    version,
    flags: [`--quota-backend-bytes=${quotaBytes}`, '--max-txn-ops=32'],
  });
  endpoints = cluster.endpoints;
});
beforeEach(skipWithout(version));
afterAll(() => cluster?.dispose());

it('the status and the health report the quota', async () => {
  await using conclave = await connect({ endpoints });
  expect((await conclave.store.maintenance.status()).dbSizeQuotaBytes).toBe(BigInt(quotaBytes));
  expect((await conclave.health({ timeoutMs: 30_000 })).database).toMatchObject({ quotaBytes });
});

it('a transaction with more operations than --max-txn-ops is applied at one revision', async () => {
  await using conclave = await connect({ endpoints });
  const then = Array.from({ length: 128 }, (_, i) => put(`long/${i}`, ''));
  const { header, responses } = await conclave.store.txn({ then });
  expect(responses.map(({ kind }) => kind)).toEqual(then.map(({ kind }) => kind));
  for (const key of ['long/0', 'long/127'])
    expect((await conclave.store.get(key)).kvs).toMatchObject([{ modRevision: header.revision }]);
});

it("a long transaction is limited to the user's role, even where etcd does not check nested operations", async () => {
  const old = await Cluster.start({ flags: ['--max-txn-ops=32'], rootPassword: 'secret' });
  onTestFinished(() => old.dispose());
  const login = (username: string) => connect({ endpoints: old.endpoints, username, password: 'secret' });
  await using root = await login('root');
  const { auth } = root.store;
  await auth.users.add('app', { password: 'secret' });
  await auth.roles.add('app');
  await auth.users.grantRole('app', 'app');
  for (const start of ['conclave/', 'long/'])
    await auth.roles.grantPermission('app', prefix(start), 'readwrite');
  await using app = await login('app');
  const allowed = Array.from({ length: 100 }, (_, i) => put(`long/${i}`, 'v'));

  for (const forbidden of [get('secret'), put('secret', 'v')])
    await expect(app.store.txn({ then: [...allowed, forbidden] })).rejects.toMatchObject({ code: 'AUTH' });
  const before = await root.store.get(prefix(''));
  const { header } = await app.store.txn({ then: allowed });

  expect(before.kvs).toEqual([]);
  expect(header.revision).toBe(before.header.revision + 1n);
  expect((await root.store.get(prefix('long/'))).kvs).toHaveLength(100);
});
