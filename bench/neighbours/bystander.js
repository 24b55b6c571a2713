// The process whose lock the operations delay. Between `start` and `stop`, it acquires and releases a mutex in a loop.
import { setTimeout as delay } from 'node:timers/promises';
import { connect } from 'conclave';
import { serve } from '../comparison/serve.js';

const conclave = await connect({ endpoints: process.argv[2], sessionTtlMs: 120_000 });
const mutex = conclave.mutex('bystander');
let stopping;
let longest;

async function longestUntil(signal) {
  let longestMs = 0;
  while (!signal.aborted) {
    const startedAt = performance.now();
    await mutex.run(() => {});
    longestMs = Math.max(longestMs, performance.now() - startedAt);
    await delay(1);
  }
  return longestMs;
}

for (let i = 0; i < 200; i++) await mutex.run(() => {}); // Lets V8 optimize the code.
await serve({
  start() {
    stopping = new AbortController();
    longest = longestUntil(stopping.signal);
  },
  stop() {
    stopping.abort();
    return longest;
  },
});
await conclave.close();
