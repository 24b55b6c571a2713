import { expect, it } from 'vitest';

import { get, put } from '../../../src/store/model/operations.js';
import { ManualRuntime, settled } from '../../store/manual-runtime.js';
import { Cluster } from '../../support/rig/cluster.js';
import { Client } from './fixture.js';

it("closed streams that etcd would never end make room under its stream limit, even after the client's burst of resets", async () => {
  await using cluster = await Cluster.start({ flags: ['--max-concurrent-streams=4'] });
  const clock = new ManualRuntime();
  await using etcd = new Client(cluster.endpoints[0]!, { runtime: clock });
  await etcd.call('get', get('k'));
  const watches = Array.from({ length: 2_000 }, () => etcd.watch());
  await settled();
  for (const { stream } of watches) stream.close();
  const write = etcd.call('put', put('k', 'v'));

  await clock.advance(34); // allows a single reset

  expect((await write).header.revision).toBe(2n);
});
