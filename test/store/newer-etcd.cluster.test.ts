import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { connect, prefix } from '../../src/index.js';
import { Cluster } from '../support/rig/cluster.js';
import { nextRenewal } from './next-renewal.js';

/**
 * Covers behavior that etcd has had since 3.4.38, 3.5.22 and 3.6.2 at the latest. The other tests use an
 * older etcd.
 */
describe.each(['3.5', '3.6'] as const)('etcd %s', (version) => {
  let cluster: Cluster;
  let retries: unknown[];
  const onRetry = (message: unknown): void => void retries.push(message);

  beforeAll(async () => {
    cluster = await Cluster.start({ version });
  });

  beforeEach(() => {
    retries = [];
    subscribe('conclave:retry', onRetry);
  });

  afterEach(() => {
    unsubscribe('conclave:retry', onRetry);
  });

  afterAll(() => cluster.dispose());

  it('keeps the connection of a watch on a future revision while nothing is written', async () => {
    await using conclave = await connect({ endpoints: cluster.endpoints, sessionTtlMs: 5_000 });
    const { header } = await conclave.store.get('k');
    const watch = conclave.store.watch('k', { startRevision: header.revision + 5n });
    const next = watch.next();
    expect((await next).value).toMatchObject({ kind: 'created' });
    await delay(4_000); // nine heartbeats; a stream is abandoned after three without a response
    expect(retries).toEqual([]);
    await watch.return();
  });

  it('stops renewing only the lease whose keys the user may not write', async () => {
    const endpoints = cluster.endpoints;
    await using admin = await connect({ endpoints });
    const { auth } = admin.store;
    for (const [name, password] of [
      ['root', 'secret'],
      ['app', 'secret'],
    ] as const) {
      await auth.users.add(name, { password });
      await auth.roles.add(name);
      await auth.users.grantRole(name, name);
    }
    await auth.roles.grantPermission('app', prefix('conclave/'), 'readwrite');
    const { id } = await admin.store.lease.grant({ ttlSeconds: 600 });
    await admin.store.put('elsewhere', '', { lease: id });
    await auth.enable();
    try {
      const login = { username: 'app', password: 'secret' };
      await using conclave = await connect({ endpoints, ...login, sessionTtlMs: 9_000 });
      await using hold = await conclave.mutex('m').acquire();
      const renewals = conclave.store.lease.keepAlive(id);
      await expect(renewals.next()).rejects.toMatchObject({ code: 'AUTH' });
      await nextRenewal();
      expect([hold.isHeld(), retries]).toEqual([true, []]);
    } finally {
      await using root = await connect({ endpoints, username: 'root', password: 'secret' });
      await root.store.auth.disable();
    }
  });
});
