// Runs one scenario on etcd, and prints the figures of each phase as JSON.
import { setTimeout as sleep } from 'node:timers/promises';
import { loadConclave } from '../comparison/builds.js';
import { loadScenario } from './scenario.js';

const [name, size, peer, endpoints] = process.argv.slice(2);
const { connect } = loadConclave(peer);
const run = await loadScenario(name);
const emptyHeapMB = heapMB();
const phases = {};

await run(Number(size), {
  connect: () => connect({ endpoints, sessionTtlMs: 60_000 }),
  phase,
  sleep,
  wallNow: Date.now,
});
process.stdout.write(JSON.stringify(phases), () => process.exit());

async function phase(title, work) {
  const start = readClocks();
  let last = start;
  let blockMs = 0;
  function sample() {
    const now = readClocks();
    // Elapsed time includes other processes, and CPU time includes other threads.
    blockMs = Math.max(blockMs, Math.min(now.ms - last.ms, now.cpuMs - last.cpuMs));
    last = now;
  }
  const timer = setInterval(sample, 4);
  const result = await work();
  sample();
  clearInterval(timer);
  const seconds = (last.ms - start.ms) / 1_000;
  phases[title] = { seconds, cpuMs: last.cpuMs - start.cpuMs, blockMs, heapMB: heapMB() - emptyHeapMB };
  return result;
}

function readClocks() {
  const { user, system } = process.cpuUsage();
  return { ms: performance.now(), cpuMs: (user + system) / 1_000 };
}

function heapMB() {
  globalThis.gc();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return (heapUsed + arrayBuffers) / 1e6;
}
