import { setTimeout as delay } from 'node:timers/promises';

import { systemRuntime } from '../../../src/base/runtime.js';
import { EtcdTransport } from '../../../src/transport/etcd/transport.js';
import { Conclave, connect } from '../../../src/index.js';
import { Cluster } from '../../support/rig/cluster.js';
import { type EtcdVersion, lacks, nameOf } from '../../support/rig/etcd-version.js';
import { Proxy } from '../../support/rig/proxy.js';
import { RecordingTransport } from '../../support/rig/recording-transport.js';
import { until } from '../chaos/scenarios/until.js';
import type { EnduranceTest } from './endurance.js';
import { makeRevisions } from './revisions.js';

/**
 * A watch gets no events while other keys are written, and then reconnects. etcd must not have to rescan that
 * history.
 */
export function farBehindOn(version: EtcdVersion): EnduranceTest {
  return {
    title: `A quiet watch reconnects after many unrelated revisions, on ${nameOf(version)}: it resumes immediately, the lock is kept, and other clients are not delayed`,
    skipReason: () => lacks(version),
    async run(report, isLong) {
      const revisions = isLong ? 5_000_000 : 20_000;
      const ttlMs = isLong ? 5_000 : 60_000;
      const flags = [`--quota-backend-bytes=${16 * 2 ** 30}`];
      await using cluster = await Cluster.start({ version, flags });
      await using proxy = await Proxy.start(cluster.endpoints[0]!);
      const transport = new RecordingTransport(
        new EtcdTransport({ endpoints: [proxy.endpoint], runtime: systemRuntime, dialTimeoutMs: 5_000 }),
      );
      await using client = Conclave.over(transport, { runtime: systemRuntime, sessionTtlMs: ttlMs });
      await using other = await connect({ endpoints: cluster.endpoints });
      const hold = await client.mutex('held').acquire();
      const changes = client.store.watch('quiet');
      await changes.next();

      await makeRevisions(cluster.endpoints[0]!, revisions);
      const latestRevision = (await other.store.get('quiet')).header.revision;
      await until(
        'the watch receives a progress notification',
        () => transport.progressRevision >= latestRevision,
      );
      const sampleMs = isLong ? 10_000 : 3_000; // the same before and after the reset
      const before = await longestWrite(other, sampleMs);
      const { revision } = (await other.store.get('quiet')).header;
      const starts: bigint[] = [];
      transport.onWatchCommand = (command) => {
        if (command.kind === 'create') starts.push(command.startRevision);
      };
      const brokenAt = performance.now();
      proxy.cut();
      const sampling = longestWrite(other, sampleMs);
      await other.store.put('quiet', 'changed');
      await changes.next();
      const recoveredMs = performance.now() - brokenAt;
      const after = await sampling;
      const oldest = starts.reduce((least, start) => (start < least ? start : least));
      const again = Number(revision - oldest) + 1;

      report.figure('revisions', revisions);
      report.figure('revisions replayed', again);
      report.figure('notified after the reset, ms', recoveredMs);
      report.figure('longest write of another client before and after it, ms', `${before}, ${after}`);
      report.expect(again < revisions / 10, `the watch resumed from revision ${oldest}`);
      report.expect(hold.isHeld(), 'the lock was lost');
      if (!isLong) return; // scanning so few revisions takes no measurable time
      report.expect(recoveredMs < ttlMs, 'the watch did not resume within a TTL');
      report.expect(after <= 2 * before + 500, 'other clients were delayed');
    },
  };
}

/** Writes sequentially for `lengthMs`, and returns the highest latency. */
async function longestWrite({ store }: Conclave, lengthMs: number): Promise<number> {
  const end = performance.now() + lengthMs;
  let longest = 0;
  while (performance.now() < end) {
    const sentAt = performance.now();
    await store.put('beside', '', { timeoutMs: 60_000 });
    longest = Math.max(longest, performance.now() - sentAt);
    await delay(10);
  }
  return Math.round(longest);
}
