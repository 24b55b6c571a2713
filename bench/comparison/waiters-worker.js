// Usage: node --expose-gc waiters-worker.js ADDRESS TASKS LOCKS IDLE_MS
//
// Measures the cost of TASKS tasks that wait for LOCKS locks on the etcd at ADDRESS, including an idle period
// of IDLE_MS. Prints one line of JSON.
import { setImmediate as yieldToEventLoop, setTimeout as delay } from 'node:timers/promises';
import { connect } from 'conclave';
import { watchForBlocks } from './event-loop-blocks.js';

const [address, ...numbers] = process.argv.slice(2);
const [tasks, locks, idleMs] = numbers.map(Number);
const concurrency = 100;
/** The time allowed for all waiters to establish their watches. */
const settleMs = Math.min(3_000, idleMs);

const [holder, conclave] = [await connect(address), await connect(address)];
const name = (i) => `held/${locks}/${i % locks}`;
for (let i = 0; i < locks; i += concurrency)
  await Promise.all(
    Array.from({ length: Math.min(concurrency, locks - i) }, (_, k) => holder.mutex(name(i + k)).acquire()),
  );
await (await conclave.mutex('free').acquire()).release(); // Creates the session before the measurement starts.

const heapBefore = heapUsed();
const waiting = watchForBlocks();
let granted = 0;
for (let i = 0; i < tasks; i++) {
  void conclave
    .mutex(name(i))
    .acquire()
    .then(() => granted++);
  if (i % concurrency === 0) await yieldToEventLoop();
}
await untilQueued(name(tasks - 1));
await delay(settleMs);
const cpuBefore = process.cpuUsage();
const startedAt = performance.now();
await delay(idleMs);
const { user, system } = process.cpuUsage(cpuBefore);
const actualIdleMs = performance.now() - startedAt;
const blockMs = waiting.stop();
const bytesEach = (heapUsed() - heapBefore) / tasks;
console.log(JSON.stringify({ granted, blockMs, bytesEach, idleCpu: (user + system) / 1_000 / actualIdleMs }));
process.exit(); // The leases expire automatically, and etcd stops with the benchmark.

async function untilQueued(lock) {
  while ((await holder.mutex(lock).inspect()).waiters.length === 0) await delay(10);
}

function heapUsed() {
  globalThis.gc();
  globalThis.gc();
  return process.memoryUsage().heapUsed;
}
