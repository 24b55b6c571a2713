import { join } from 'node:path';
import { beforeEach, describe, expect, it } from 'vitest';
import { callGateway, revisionByGateway, statusByGateway } from '../evidence/chaos/rig/gateway.js';
import { Cluster } from '../support/rig/cluster.js';
import { etcdVersions, nameOf, selectVersions, skipWithout } from '../support/rig/etcd-version.js';
import { guardMs } from '../support/rig/timeouts.js';
import { BusyApplication } from './busy-application.js';

/** The routine work of an operator. Restarts come after the compaction, so that watches resume behind it. */
function* maintenanceOf(etcd: Cluster): Generator<[name: string, run: () => Promise<unknown>]> {
  const { endpoints } = etcd;
  const first = endpoints[0]!;
  const file = join(etcd.directory(0), '..', 'snapshot.db');
  yield ['a snapshot', () => etcd.etcdctl('snapshot', 'save', file, `--endpoints=${first}`)];
  yield [
    'a compaction',
    async () =>
      callGateway(first, 'kv/compaction', { revision: await revisionByGateway(first), physical: true }),
  ];
  for (const [member, endpoint] of endpoints.entries())
    yield [`defragmenting member ${member}`, () => callGateway(endpoint, 'maintenance/defragment', {})];
  if (endpoints.length > 1) yield ['a leader transfer', () => transferLeadership(etcd)];
  for (const member of endpoints.keys())
    yield [`restarting member ${member}`, () => etcd.restartGracefully(member)];
}

async function transferLeadership(etcd: Cluster): Promise<void> {
  const leader = await etcd.leader();
  const { id } = await statusByGateway(etcd.endpoints[(leader + 1) % etcd.endpoints.length]!, guardMs);
  await callGateway(etcd.endpoints[leader]!, 'maintenance/transfer-leadership', { targetID: id });
}

describe.each(selectVersions(etcdVersions))('an application with default options', (version) => {
  beforeEach(skipWithout(version));

  // guarantees.md: etcd-restart
  it.each([1, 3] as const)(
    `loses no hold, call or job during routine maintenance of ${nameOf(version)} (members: %i)`,
    async (members) => {
      await using etcd = await Cluster.start({ version, members });
      await using app = await BusyApplication.start(etcd.endpoints);

      for (const [name, run] of maintenanceOf(etcd)) {
        await run();
        await app.progresses();
        expect(app.failures, `after ${name}`).toEqual([]);
      }

      await app.finish();
    },
  );
});
