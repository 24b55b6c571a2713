import { expect, it } from 'vitest';
import { ConclaveError, connect } from '../../../src/index.js';
import { readEtcdState, unknownEtcd } from '../../../src/dashboard/overview/etcd-members.js';
import { Cluster } from '../../support/rig/cluster.js';
import { guardMs } from '../../support/rig/timeouts.js';

it('reports a member that is down by name, separately from a NOSPACE alarm', async () => {
  await using cluster = await Cluster.start({ members: 3, flags: ['--quota-backend-bytes=500000'] });
  const { endpoints } = cluster;
  await using all = await connect({ endpoints });
  await using one = await connect({
    endpoints: [endpoints[0]!, endpoints[0]!.replace('127.0.0.1', 'localhost')],
  });
  // `readEtcdState` waits 2 s for each member, and an overview calls it periodically.
  await expect
    .poll(() => readEtcdState(one.store, unknownEtcd), { timeout: guardMs })
    .toMatchObject({ members: { length: 1 }, memberCount: 3 });

  await expect(all.store.put('large', 'x'.repeat(600_000))).rejects.toThrow(ConclaveError);
  const follower = ((await cluster.leader()) + 1) % 3;
  await cluster.kill(follower);

  const state = async (): Promise<unknown> => {
    const { members, alarms } = await readEtcdState(all.store, unknownEtcd);
    return { alarms, down: members.filter(({ error }) => error !== undefined).map(({ name }) => name) };
  };
  await expect.poll(state, { timeout: guardMs }).toEqual({ alarms: ['nospace'], down: [`m${follower}`] });
});
