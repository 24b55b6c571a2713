// Usage: node --expose-gc worker.js PEER
//
// A worker process of the queue benchmark. PEER is an adapter in `peers`. The worker reads one command per
// line from stdin, and responds to each with one line. It exits when stdin closes.
import { setTimeout as delay } from 'node:timers/promises';
import { serve } from '../comparison/serve.js';
import { now, enqueue, tally, tasks } from './tasks.js';

const adapter = await import(`./peers/${process.argv[2]}.js`);
let queue;
let queueName;
let stop;
/** The variants of `work` that this process has warmed up. */
const warm = new Set();

/**
 * @typedef {object} WarmUp
 * @property {number} warmUpMs how long a new process runs before its first measurement, so that V8 has
 *   optimized the hot code. It is a duration because code that runs once per batch becomes hot late.
 * @property {number} leadInMs how long every run lasts before it is measured, to reach a steady state
 */

const commands = {
  /** Connects to a queue, and closes the previous one. */
  async open({ address, name, ...task }) {
    if (name === queueName) return;
    await queue?.close();
    queue = await adapter.open(address, name, task);
    queueName = name;
  },
  fill: ({ jobs, bytes }) => enqueue(queue, jobs, bytes),
  /** @param {import('./tasks.js').Task & WarmUp} task the task to run until `stop` */
  async start({ warmUpMs, leadInMs, ...task }) {
    const countBefore = tally.count;
    tally.samples = [];
    stop = await tasks[task.use](queue, task);
    if (task.use === 'consume') return; // It has no jobs until the producer starts.
    while (tally.count === countBefore) await delay(5);
    const variant = `${task.isBatched} ${task.prefetch}`;
    if (warm.has(variant)) return delay(leadInMs);
    await delay(warm.size === 0 ? warmUpMs : warmUpMs / 2); // The variants share most of their code.
    warm.add(variant);
  },
  async measure(durationMs) {
    const countBefore = tally.count;
    const cpuBefore = process.cpuUsage();
    const from = now();
    do await delay(durationMs);
    while (tally.count === countBefore);
    const { user, system } = process.cpuUsage(cpuBefore);
    return {
      from,
      elapsedMs: now() - from,
      count: tally.count - countBefore,
      cpuMs: (user + system) / 1_000,
    };
  },
  latenciesSince: (from) => tally.samples.filter(({ at }) => at >= from).map(({ ms }) => ms),
  measureMemory() {
    globalThis.gc();
    return process.memoryUsage();
  },
  async stop() {
    await stop?.();
    stop = undefined;
  },
  report() {
    const { enqueued, done } = tally;
    Object.assign(tally, { enqueued: 0, done: [] });
    return { enqueued, done };
  },
  unfinished: () => queue.unfinished(),
};

await serve(commands);
await queue?.close();
process.exit();
