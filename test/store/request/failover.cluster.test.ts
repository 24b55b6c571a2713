import { expect, it } from 'vitest';
import { memberProbe } from '../../../src/store/model/operations.js';
import { Secured } from '../../security/fixture.js';
import { selectVersions, skipWithout } from '../../support/rig/etcd-version.js';

it.for(selectVersions(['installed', '3.6']))(
  'etcd (%s) reports its Raft term in the member probe of a user whose role covers only a prefix',
  async (version, context) => {
    skipWithout(version)(context);
    await using etcd = await Secured.start({ version });
    await etcd.user('app', { readwrite: ['app/'] });
    const { store } = await etcd.as('app');
    const written = await store.put('app/k', '');

    const { header } = await store.txn(memberProbe);

    expect(header.raftTerm).toBe(written.header.raftTerm);
  },
);
