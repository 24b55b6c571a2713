import { cpSync, rmSync } from 'node:fs';
import { createConnection, createServer, type Server } from 'node:net';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { connect, isConclaveError, prefix } from '../../../src/index.js';
import { raftNoOpTxn } from '../../../src/store/model/operations.js';
import { Cluster } from '../../support/rig/cluster.js';
import {
  versionsForLongSuites,
  nameOf,
  selectVersions,
  skipWithout,
} from '../../support/rig/etcd-version.js';
import { guardMs, pollOptions } from '../../support/rig/timeouts.js';
import { nextRenewal } from '../next-renewal.js';

/** The tests wait for a renewal, which happens after a third of this TTL. */
const sessionTtlMs = 9_000;

describe.each(selectVersions(versionsForLongSuites).map((version) => ({ version, name: nameOf(version) })))(
  '$name',
  ({ version }) => {
    let cluster: Cluster | undefined;
    beforeEach(skipWithout(version));
    beforeEach(async () => {
      cluster = await Cluster.start({ version });
    });
    afterEach(() => cluster?.dispose());

    it.each(['empty', 'restored'])(
      'a process recovers after etcd restarts with its data directory %s',
      async (data) => {
        const { endpoints } = cluster!;
        const folder = cluster!.directory(0);
        const backup = `${folder}-backup`;
        await using conclave = await connect({ endpoints, sessionTtlMs });
        const lock = conclave.mutex('m');
        await lock.run(async () => {});
        await cluster!.kill(0);
        if (data === 'restored') cpSync(folder, backup, { recursive: true });
        await cluster!.restart(0);
        for (let i = 0; i < 50; i++) await conclave.store.put('k', String(i));
        const lost = await lock.acquire();
        const watch = conclave.store.watch('k');
        await watch.next();
        const watched = watch.next().catch((error: unknown) => error);

        await cluster!.kill(0);
        rmSync(folder, { recursive: true });
        if (data === 'restored') cpSync(backup, folder, { recursive: true });
        await cluster!.restart(0);

        expect(isConclaveError(await watched, 'COMPACTED'), 'a watch reports it').toBe(true);
        await vi.waitUntil(() => lost.signal.aborted, pollOptions);
        const held = await lock.acquire({ timeoutMs: guardMs });
        await nextRenewal();
        expect(held.isHeld()).toBe(true);
        await held.release();
      },
    );

    it('sends an empty transaction through its raft log, even for a read-only user', async () => {
      const { endpoints } = cluster!;
      await using admin = await connect({ endpoints });
      for (const name of ['root', 'app']) {
        await admin.store.auth.users.add(name, { password: 'secret' });
        await admin.store.auth.roles.add(name);
        await admin.store.auth.users.grantRole(name, name);
      }
      await admin.store.auth.roles.grantPermission('app', prefix('app/'), 'read');
      await admin.store.auth.enable();
      const login = { username: 'app', password: 'secret', namespace: 'app' };
      await using conclave = await connect({ endpoints, ...login });
      const before = await conclave.store.get(prefix('app/'));
      const { header } = await conclave.store.do(raftNoOpTxn);
      expect([header.revision, header.raftTerm]).toEqual([before.header.revision, before.header.raftTerm]);
      await using root = await connect({ endpoints, username: 'root', password: 'secret' });
      const { raftAppliedIndex } = await root.store.maintenance.status();
      await conclave.store.do(raftNoOpTxn);
      await expect
        .poll(async () => (await root.store.maintenance.status()).raftAppliedIndex)
        .toBeGreaterThan(raftAppliedIndex);
      await root.store.auth.disable();
    });
  },
);

describe('one address for several members', () => {
  let balancer: Server;
  let clusters: readonly Cluster[];
  beforeEach(async () => {
    clusters = await Promise.all([Cluster.start({ members: 3 }), Cluster.start()]);
  });
  afterEach(async () => {
    balancer.close();
    for (const cluster of clusters) await cluster.dispose();
  });

  it('reconnects to another member when the first has no leader', async () => {
    const [bad, good] = clusters as [Cluster, Cluster];
    await Promise.all([bad.kill(1), bad.kill(2)]);
    let connections = 0;
    balancer = createServer((client) => {
      const { endpoints } = connections++ === 0 ? bad : good;
      const member = createConnection(Number(new URL(endpoints[0]!).port), '127.0.0.1');
      client.pipe(member).pipe(client);
      for (const [one, other] of [
        [client, member],
        [member, client],
      ] as const)
        one.on('error', () => other.destroy()).on('close', () => other.destroy());
    });
    await new Promise<void>((resolve) => balancer.listen(0, '127.0.0.1', resolve));
    const address = balancer.address();
    const port = typeof address === 'object' && address ? address.port : 0;
    await using conclave = await connect({ endpoints: [`http://127.0.0.1:${port}`], dialTimeoutMs: 15_000 });
    await conclave.store.get('k');
    await conclave.store.put('k', 'v');
    expect(connections).toBe(2);
  });
});
