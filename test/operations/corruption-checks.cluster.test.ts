import { beforeEach, describe, expect, it } from 'vitest';
import { Cluster } from '../support/rig/cluster.js';
import { damageValue } from '../support/rig/damage.js';
import { selectVersions, skipWithout } from '../support/rig/etcd-version.js';
import { documentedTable } from './document.js';

describe.each(selectVersions(['installed', '3.5', '3.6', '3.7']))('etcd (%s)', (version) => {
  beforeEach(skipWithout(version));

  // etcd-setup.md: etcd-setup
  it('does not start a member whose data differs, with the documented flags', async () => {
    const series = version === 'installed' ? '3.4' : version;
    const [, cell = ''] = documentedTable('corruption-check-table').find(([name]) => name?.includes(series))!;
    const flags = [...cell.match(/--[^\s`]+/g)!, '--snapshot-count=1'];
    await using cluster = await Cluster.start({ members: 3, version, flags });
    await cluster.etcdctl('put', 'key', 'a value to damage');
    await cluster.healthy();
    await cluster.end(2);
    await cluster.restart(2);
    await cluster.end(2);

    expect(damageValue(cluster.directory(2), 'a value to damage')).toBe(true);

    await expect(cluster.restart(2)).rejects.toThrow('found data inconsistency with peers');
  });
});
