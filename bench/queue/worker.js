// Usage: node worker.js PEER ADDRESS
//
// A worker process of the queue benchmark. PEER is an adapter in `peers`, and ADDRESS is its server. The
// worker reads one command per line from stdin, and responds to each with one line. It exits when stdin
// closes.
import { createInterface } from 'node:readline';
import { setTimeout as delay } from 'node:timers/promises';

const [peer, address] = process.argv.slice(2);
const { open } = await import(`./peers/${peer}.js`);
const queue = await open(address);
const fillBy = 1_000;
let names = 0;
/** The number of jobs enqueued, and the names of the jobs processed, since the last report. */
let news = { put: 0, done: [] };
/** The total number of operations of the measured kind: jobs enqueued or jobs processed. */
let count = 0;
let stop = async () => {};

/**
 * @typedef {object} Task
 * @property {'put' | 'work'} use
 * @property {number} atATime the concurrency per process
 * @property {number} perCall the number of jobs per enqueue call
 * @property {boolean} [isBatched] whether to claim and acknowledge jobs in batches, if the peer has that
 *   option
 * @property {number} warmUp the number of operations before the measurement starts, so that V8 has optimized
 *   the hot code
 */

const orders = {
  /** Enqueues a backlog of the given size. */
  async fill(jobs) {
    for (let left = jobs; left > 0; left -= fillBy) await put(Math.min(left, fillBy));
  },
  /** @param {Task} task the task to run until `stop` */
  async start({ warmUp, ...task }) {
    const enough = Math.max(warmUp, count + task.atATime);
    stop = await (task.use === 'put' ? startToPut(task) : startToWork(task));
    while (count < enough) await delay(5);
  },
  async measure(forMs) {
    const countBefore = count;
    const cpuBefore = process.cpuUsage();
    const startedAt = performance.now();
    do await delay(forMs);
    while (count === countBefore);
    const { user, system } = process.cpuUsage(cpuBefore);
    const tookMs = performance.now() - startedAt;
    return { count: count - countBefore, tookMs, cpuMs: (user + system) / 1_000 };
  },
  async stop() {
    await stop();
    const told = news;
    news = { put: 0, done: [] };
    return told;
  },
  unfinished: () => queue.unfinished(),
};

async function put(jobs) {
  const some = Array.from({ length: jobs }, () => `${process.pid}/${++names}`);
  await (jobs === 1 ? queue.put(some[0]) : queue.putAll(some));
  news.put += jobs;
}

function startToPut({ atATime, perCall }) {
  let isOver = false;
  const inTurn = async () => {
    for (; !isOver; count += perCall) await put(perCall);
  };
  const putting = Promise.all(Array.from({ length: atATime }, inTurn));
  return async () => {
    isOver = true;
    await putting;
  };
}

/** Starts processing jobs, and enqueues a replacement for each one to keep the backlog constant. */
function startToWork({ atATime, perCall, isBatched }) {
  let owed = 0;
  const handle = async (job) => {
    news.done.push(job);
    count++;
    if (++owed < perCall) return;
    owed = 0;
    await put(perCall);
  };
  return queue.work(handle, { atATime, isBatched });
}

for await (const line of createInterface({ input: process.stdin })) {
  const [[order, argument]] = Object.entries(JSON.parse(line));
  console.log(JSON.stringify((await orders[order](argument)) ?? null));
}
await queue.close();
process.exit();
