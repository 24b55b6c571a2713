import { beforeEach, it } from 'vitest';
import { connect } from '../../src/index.js';
import { lacks, skipWithout } from '../support/rig/etcd-version.js';
import { RestorableEtcd, restoreKinds } from '../support/rig/restore.js';
import { testLiveRestores } from './live-restore.contract.js';

beforeEach(skipWithout('3.6'));

if (lacks('3.6')) it('restores under running clients', () => {});
else
  testLiveRestores(restoreKinds, async () => {
    const etcd = await RestorableEtcd.start('3.6');
    return Object.assign(etcd, {
      connect: (options: object) => connect({ ...options, endpoints: etcd.endpoints }),
    });
  });
