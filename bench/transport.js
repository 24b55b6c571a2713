// Compares the cost of a request over Conclave's HTTP/2 transport with grpc-js, which 0.1 build 1 uses,
// and prints the medians. Each transport runs in its own process. They alternate on one etcd, so that
// background load affects them equally.
import { execFileSync, fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { Etcd, findEtcd } from '../examples/demo/etcd.js';

const rounds = 5;
const roundMs = 2_000;
const root = fileURLToPath(new URL('..', import.meta.url));

const program = findEtcd();
if (!program) {
  console.error('This benchmark needs etcd on the PATH.');
  process.exit(1);
}
// Unpack inside the project, so that the released package can resolve its dependencies.
mkdirSync(join(root, '.cache'), { recursive: true });
const released = mkdtempSync(join(root, '.cache/bench-'));
execFileSync('tar', [
  '-xzf',
  join(root, 'test/support/fixtures/released/conclave-493d73e.tar.gz'),
  '-C',
  released,
]);
const etcd = new Etcd();
process.on('exit', () => {
  etcd.stopNow();
  rmSync(released, { recursive: true, force: true });
});
await etcd.start(program);

const workers = [join(released, 'package/dist'), join(root, '.modules')].map((folder) =>
  fork(new URL('transport-worker.js', import.meta.url), [folder, etcd.endpoint]),
);
await Promise.all(workers.map((worker) => once(worker, 'message')));

async function measure(worker, operation, inFlight, durationMs = roundMs) {
  worker.send({ operation, inFlight, durationMs });
  const [result] = await once(worker, 'message');
  return result;
}

/** Returns the median, and a text that adds the largest deviation from it in percent. */
function median(values) {
  const sorted = values.toSorted((a, b) => a - b);
  const value = sorted[Math.floor(sorted.length / 2)];
  const spread = Math.max(value - sorted[0], sorted.at(-1) - value) / value;
  return { value, text: `${value.toPrecision(3)} ± ${Math.round(100 * spread)} %` };
}

console.log(
  '| Operation | In flight | grpc-js: per second | CPU ms | HTTP/2: per second | CPU ms | Throughput ratio | CPU ratio |',
);
console.log('|---|---|---|---|---|---|---|---|');
for (const operation of ['a transaction', 'put and remove']) {
  for (const inFlight of [1, 64]) {
    const results = workers.map(() => []);
    for (const worker of workers) await measure(worker, operation, inFlight, 500); // Warms up the JIT and the connection.
    for (let round = 0; round < rounds; round++)
      for (const [i, worker] of workers.entries())
        results[i].push(await measure(worker, operation, inFlight));
    const [old, current] = results.map((all) => ({
      rate: median(all.map(({ rate }) => rate)),
      cpuMs: median(all.map(({ cpuMs }) => cpuMs)),
    }));
    const ratio = (key) => `${(current[key].value / old[key].value).toFixed(2)} x`;
    const cells = [
      old.rate.text,
      old.cpuMs.text,
      current.rate.text,
      current.cpuMs.text,
      ratio('rate'),
      ratio('cpuMs'),
    ];
    console.log(`| ${[operation, inFlight, ...cells].join(' | ')} |`);
  }
}
for (const worker of workers) worker.disconnect();
process.exit();
