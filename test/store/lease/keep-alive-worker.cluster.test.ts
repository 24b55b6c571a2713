import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type Conclave, connect } from '../../../src/index.js';
import { Cluster } from '../../support/rig/cluster.js';
import { pollOptions } from '../../support/rig/timeouts.js';

const ttlMs = 6_000;

/**
 * The worker renews the lease that it receives until it gets "close", and counts the renewals in shared
 * memory.
 */
const program = `
  const { once } = require('node:events');
  const { parentPort, workerData } = require('node:worker_threads');
  const load = (file) => import(new URL(file, workerData.modules).href);
  void (async () => {
    const [{ systemRuntime: runtime }, { EtcdTransport }, { Endpoints }, { HighWater }, { KeepAlive }, { Reporter }] = await Promise.all(
      ['base/runtime.js', 'transport/etcd/transport.js', 'store/request/endpoints.js', 'store/request/high-water.js', 'store/lease/keep-alive.js', 'base/reporter.js'].map(load),
    );
    const { endpoint, ttlMs, renewals } = workerData;
    const transport = new EtcdTransport({ endpoints: [endpoint], runtime, dialTimeoutMs: 5_000 });
    const endpoints = new Endpoints(runtime, transport.endpoints);
    const reporter = new Reporter();
    const keepAlive = new KeepAlive({ transport, runtime, reporter, endpoints, highWater: new HighWater(reporter) });
    parentPort.postMessage('ready');
    const [id] = await once(parentPort, 'message');
    keepAlive.add(id, { ttlMs, sentAt: runtime.now() }, {
      renewed: () => { Atomics.add(renewals, 0, 1); Atomics.notify(renewals, 0); },
      gone: () => { throw new Error('the lease is gone'); },
      refused: (error) => { throw error; },
      mayRenew: () => true,
    });
    await once(parentPort, 'message');
    keepAlive.close();
    await transport.close();
    parentPort.close();
  })();
`;

let cluster: Cluster;
let conclave: Conclave;

beforeAll(async () => {
  cluster = await Cluster.start();
  conclave = await connect({ endpoints: cluster.endpoints });
});
afterAll(async () => {
  await conclave.close();
  await cluster.dispose();
});

it('a worker thread keeps a lease alive while the main thread is blocked', async () => {
  const renewals = new Int32Array(new SharedArrayBuffer(4));
  const modules = new URL('../../../.modules/', import.meta.url).href;
  const workerData = { modules, endpoint: cluster.endpoints[0], ttlMs, renewals };
  const worker = new Worker(program, { eval: true, workerData });
  await once(worker, 'message');
  const { lease } = conclave.store;
  const kept = await lease.grant({ ttlSeconds: ttlMs / 1_000 });
  worker.postMessage(kept.id);

  // Five renewals outlast the TTL.
  for (const seen of [0, 1, 2, 3, 4]) Atomics.wait(renewals, 0, seen, pollOptions.timeout);

  expect(Atomics.load(renewals, 0)).toBeGreaterThanOrEqual(5);
  const { leases } = await lease.list();
  expect(leases).toContain(kept.id);
  worker.postMessage('close');
  expect(await once(worker, 'exit')).toEqual([0]);
});
