import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';

import {
  AuthError,
  CompactedError,
  compare,
  type Conclave,
  FutureRevisionError,
  get,
  prefix,
  put,
} from '../../../src/index.js';
import { Secured } from '../../security/fixture.js';
import { etcdVersions, lacks, selectVersions, skipWithout } from '../../support/rig/etcd-version.js';

const keyOnlyRole = (namespace: string) => ({
  readwrite: ['session/', 'did/', 'counter/visits'].map((part) => `${namespace}/${part}`),
});

/** Adds to a counter through each member, and returns the value that each member then reports. */
async function countOnEachMember(etcd: Secured, user: string): Promise<bigint[]> {
  const clients = await Promise.all(etcd.cluster.endpoints.map((endpoints) => etcd.as(user, { endpoints })));
  await Promise.all(
    clients.map(async (client) => {
      for (let i = 0; i < 10; i++) await client.counter('visits').add();
    }),
  );
  return Promise.all(clients.map(async (client) => (await client.counter('visits').get()).value));
}

// guarantees.md: members-agree
describe.each(selectVersions(etcdVersions))('the three members of etcd (%s) agree', (version) => {
  let etcd: Secured;
  let app: Conclave;

  beforeAll(async () => {
    if (lacks(version)) return;
    etcd = await Secured.start({ version, members: 3 });
    await etcd.user('app', { readwrite: ['app/'], write: ['write-only/'] });
    await etcd.user('narrow', keyOnlyRole('narrow'));
    app = await etcd.as('app');
  });
  beforeEach(skipWithout(version));
  afterEach(() => (lacks(version) ? undefined : etcd.cluster.checkSameHashes()));
  afterAll(() => (lacks(version) ? undefined : etcd[Symbol.asyncDispose]()));

  it('on a counter whose role has only its key', async () => {
    expect(await countOnEachMember(etcd, 'narrow')).toEqual([30n, 30n, 30n]);
  });

  it('to reject a write beside a read of a compacted or future revision', async () => {
    const { header: old } = await app.store.put('app/price', '10');
    const { header } = await app.store.put('app/price', '11');
    await etcd.cluster.etcdctl('compact', String(header.revision));
    const send = (revision: bigint) =>
      app.store.txn({
        if: [compare.version('app/price', '>', 0n)],
        then: [get('app/price', { revision }), put('app/price', '12')],
      });

    await expect(send(old.revision)).rejects.toThrow(CompactedError);
    await expect(send(header.revision + 1_000n)).rejects.toThrow(FutureRevisionError);
  });

  it.each([
    ['a forbidden key', { then: [put('app/k', ''), get('secret')] }],
    ['a forbidden key, in the branch that does not run', { then: [put('app/k', '')], else: [get('secret')] }],
    ['a key that the role may only write', { then: [put('write-only/k', ''), get('write-only/k')] }],
    [
      'a range beyond the compared one',
      { if: [compare.version(prefix('app/none/'), '=', 0n)], then: [put('app/k', ''), get(prefix('app'))] },
    ],
  ])('to reject a write beside a read of %s', async (_, parts) => {
    await expect(app.store.txn(parts)).rejects.toThrow(AuthError);
  });

  it('to reject a forbidden read in the commit of a hold', async () => {
    await using hold = await app.mutex('m').acquire();
    await expect(hold.commit([put('app/k', ''), get('secret')])).rejects.toThrow(AuthError);
    const { responses } = await hold.commit([put('app/k', 'v'), get('app/k')]);
    expect(responses).toMatchObject([{ kind: 'put' }, { kind: 'get', count: 1 }]);
  });
});

it.for(selectVersions(['3.5']))(
  'members agree while only one of them checks the permissions of nested reads',
  async (version, context) => {
    skipWithout(version)(context);
    await using etcd = await Secured.start({ members: 3 });
    await etcd.user('narrow', keyOnlyRole('narrow'));
    await etcd.cluster.upgrade(0, version);
    const { store } = await etcd.as('narrow', { endpoints: etcd.cluster.endpoints[0] });
    const denied = { then: [put('narrow/session/mine', ''), get('secret')] };
    // The client learns the member's version in the meantime.
    for (let i = 0; i < 10; i++) await expect(store.txn(denied)).rejects.toThrow(AuthError);

    expect(await countOnEachMember(etcd, 'narrow')).toEqual([30n, 30n, 30n]);
  },
);
