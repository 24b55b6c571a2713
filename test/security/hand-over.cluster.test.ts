import { expect, it } from 'vitest';
import type { Conclave } from '../../src/index.js';
import { untilHandedOver } from '../lock/take-turns.js';
import { selectVersions } from '../support/rig/etcd-version.js';
import { Secured } from './fixture.js';

it.each(selectVersions(['installed', '3.6']))(
  "roles that may not write to each other's leases hand a mutex over (etcd %s)",
  async (version) => {
    await using etcd = await Secured.start({ version });
    const clients: Conclave[] = [];
    for (const user of ['a', 'b', 'c']) {
      const readwrite = ['session/', 'lock/shared/', `lock/${user}/`].map((each) => `conclave/${each}`);
      await etcd.user(user, { readwrite });
      const client = await etcd.as(user, { namespace: 'conclave' });
      await client.mutex(user).acquire();
      clients.push(client);
    }

    await untilHandedOver(clients, 'shared');

    const metrics = await (await fetch(`${etcd.cluster.endpoints[0]}/metrics`)).text();
    expect(metrics).toMatch(/grpc_code="PermissionDenied",grpc_method="Txn".* [0-3]\n/); // `NestedPermissions` probes
  },
);
