// Usage: node transport-worker.js FOLDER ADDRESS
//
// A worker process of bench/transport.js. It loads the built checkout in FOLDER, connects to the etcd at
// ADDRESS, and runs the measurements that its parent requests.
import { setTimeout as delay } from 'node:timers/promises';
import { setMaxListeners } from 'node:events';
import { existsSync } from 'node:fs';
import { join } from 'node:path';

const [folder, endpoint] = process.argv.slice(2);
/** Imports the first file that exists, because 493d73e, which uses grpc-js, has another layout. */
const load = (...files) => import(files.map((file) => join(folder, file)).find(existsSync));
const { EtcdTransport } = await load('.modules/transport/etcd/transport.js', 'dist/etcd/transport.js');
const { systemRuntime } = await load('.modules/base/runtime.js', 'dist/base/runtime.js');
const { compare, get, put, remove, txn } = await load(
  '.modules/store/model/operations.js',
  'dist/store/operations.js',
);

const transport = new EtcdTransport({ endpoints: [endpoint], runtime: systemRuntime, dialTimeoutMs: 20_000 });
const { signal } = new AbortController();
setMaxListeners(0, signal);
const call = (method, request) => transport.unary(endpoint, method, request, { signal, requireLeader: true });

const steps = {
  'a transaction': (key) =>
    call(
      'txn',
      txn({
        if: [compare.createRevision(`${key}/lock`, '=', 0n), compare.createRevision('fence', '=', 0n)],
        then: [put(key, 'value'), get(key)],
      }),
    ),
  'put and remove': async (key) => {
    await call('put', put(key, 'value'));
    await call('remove', remove(key));
  },
};

process.on('message', async ({ operation, inFlight, durationMs }) => {
  let count = 0;
  let isStopped = false;
  const before = process.cpuUsage();
  const startedAt = performance.now();
  const runLoop = async (_, index) => {
    for (; !isStopped; count++) await steps[operation](`bench/${process.pid}/${index}`);
  };
  const all = Promise.all(Array.from({ length: inFlight }, runLoop));
  await delay(durationMs);
  isStopped = true;
  await all;
  const { user, system } = process.cpuUsage(before);
  const elapsedMs = performance.now() - startedAt;
  process.send({ rate: (1_000 * count) / elapsedMs, cpuMs: (user + system) / 1_000 / count });
});
process.once('disconnect', () => process.exit());
process.send('ready');
