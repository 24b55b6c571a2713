import { setTimeout as delay } from 'node:timers/promises';
import { afterAll, beforeAll } from 'vitest';
import { systemRuntime } from '../../src/base/runtime.js';
import { EtcdTransport } from '../../src/transport/etcd/transport.js';
import { Cluster } from '../support/rig/cluster.js';
import { guardMs } from '../support/rig/timeouts.js';
import { primitivesContract } from './primitives.contract.js';

let cluster: Cluster;
let transport: EtcdTransport;

beforeAll(async () => {
  cluster = await Cluster.start({ members: 1 });
  transport = new EtcdTransport({
    endpoints: cluster.endpoints,
    runtime: systemRuntime,
    dialTimeoutMs: guardMs,
  });
});

afterAll(async () => {
  await transport.close();
  await cluster[Symbol.asyncDispose]();
});

primitivesContract({
  transport: () => transport,
  pause: () => delay(2),
  watchLagMs: 120, // etcd catches up new watches every 100 ms
});
