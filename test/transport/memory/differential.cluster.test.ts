import { beforeEach, describe, expect, it } from 'vitest';
import { systemRuntime } from '../../../src/base/runtime.js';
import { EtcdTransport } from '../../../src/transport/etcd/transport.js';
import { Engine } from '../../../src/transport/memory/engine.js';
import { MemoryTransport } from '../../../src/transport/memory/transport.js';
import { isFullSize } from '../../support/full-size.js';
import { Cluster } from '../../support/rig/cluster.js';
import { etcdVersions, selectVersions, skipWithout } from '../../support/rig/etcd-version.js';
import { compareTransports } from './differential.js';
import { ManualRuntime } from '../../support/fixtures/manual-runtime.js';

const wanted = process.env['CONCLAVE_DIFF_OPS'];
const seed = Number(process.env['CONCLAVE_DIFF_SEED'] ?? 1);

/** The errors that a full run must encounter. */
const rejections = [
  'etcdserver: key is not provided',
  'etcdserver: key not found',
  'etcdserver: value is provided',
  'etcdserver: lease is provided',
  'etcdserver: too many operations in txn request',
  'etcdserver: duplicate key given in txn request',
  'etcdserver: mvcc: required revision has been compacted',
  'etcdserver: mvcc: required revision is a future revision',
  'etcdserver: requested lease not found',
  'etcdserver: lease already exists',
  'etcdserver: too large lease TTL',
];

describe.each(selectVersions(etcdVersions))('etcd (%s)', (version) => {
  const operations = Number(wanted ?? (isFullSize ? 20_000 : 5_000));
  beforeEach(skipWithout(version));

  it('returns the same responses as the engine', { timeout: 60_000 + operations * 10 }, async () => {
    console.log(`${operations} operations, seed ${seed}`);
    const engine = new Engine({ runtime: new ManualRuntime() });
    await using cluster = await Cluster.start({ version });
    const { endpoints } = cluster;
    const server = new EtcdTransport({ endpoints, runtime: systemRuntime, dialTimeoutMs: 5_000 });
    try {
      const tally = await compareTransports({
        engine: new MemoryTransport(engine),
        server,
        seed,
        operations,
      });
      console.log(tally);
      if (operations < 20_000) return; // a short replay does not need full coverage
      expect(tally.watchEvents).toBeGreaterThan(1_000);
      for (const text of rejections) expect(tally.rejections.get(text) ?? 0, text).toBeGreaterThan(0);
    } finally {
      engine.close();
      await server.close();
    }
  });
});
