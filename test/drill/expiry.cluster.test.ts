import { expect, it, vi } from 'vitest';
import { connect } from '../../src/index.js';
import { Cluster } from '../support/rig/cluster.js';
import { guardMs } from '../support/rig/timeouts.js';

it('a result expires, and not early, although etcd changes its leader more often than keepMs', async () => {
  await using cluster = await Cluster.start({ members: 3 });
  await using conclave = await connect({ endpoints: cluster.endpoints, sessionTtlMs: 60_000 });
  const { store } = conclave;
  const { members } = await store.cluster.list();
  const keepMs = 3_000;
  const queue = conclave.queue('q', { keepMs });
  await queue.enqueue(null, { id: 'a' });
  const job = await queue.receive();
  const before = performance.now();
  await job.ack();

  await vi.waitFor(
    async () => {
      const { leader } = await store.maintenance.status();
      await store.maintenance.moveLeader(members.find(({ id }) => id !== leader)!.id);
      expect(await queue.get('a')).toBeUndefined();
    },
    { timeout: guardMs, interval: 700 },
  );

  expect(performance.now() - before).toBeGreaterThan(keepMs);
});
