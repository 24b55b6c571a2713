// Compares the cost of a request over this build's transport with that of the checkout, and prints the medians. A
// checkout of 493d73e uses grpc-js. Each transport runs in its own process. They alternate on one etcd, so that
// background load affects them equally.
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { Etcd, findEtcd } from '../examples/demo/etcd.js';
import { builds } from './comparison/builds.js';

const rounds = 5;
const roundMs = 2_000;

const program = findEtcd();
if (!program || !builds.checkout) {
  console.error('This benchmark needs etcd on the PATH, and a built checkout in BENCH_CHECKOUT.');
  process.exit(1);
}
const etcd = new Etcd();
process.on('exit', () => etcd.stopNow());
await etcd.start(program);

const workers = [builds.checkout, builds.conclave].map(({ folder }) =>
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
  '| Operation | In flight | Checkout: per second | CPU ms | Conclave: per second | CPU ms | Throughput ratio | CPU ratio |',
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
