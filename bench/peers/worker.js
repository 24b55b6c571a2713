// Usage: node worker.js PEER ADDRESS COUNTER LOGIN
//
// A worker process of the lock benchmark. PEER is an adapter in this folder, ADDRESS is its server, COUNTER is
// an eight-byte file, and LOGIN is a `Login` as JSON. The worker reads one task per line from stdin, and
// responds with a line that gives the operation count and the elapsed time. It exits when stdin closes.
import { openSync, readSync, writeSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { setImmediate as yieldToEventLoop, setTimeout as delay } from 'node:timers/promises';

const [peer, address, counterFile, login] = process.argv.slice(2);
const { open } = await import(`./${peer}.js`);
const { openSession, close } = await open(address, JSON.parse(login));
const counter = openSync(counterFile, 'r+');
const sessions = [];
let names = 0;
let updates = 0;

/** @typedef {{ tlsFiles?: Record<'ca' | 'cert' | 'key', string>, username?: string, password?: string }} Login */

/**
 * @typedef {object} Task
 * @property {string} use the session method to call, such as lock, election or semaphore
 * @property {string} [name] the contended resource; if omitted, each operation uses a new, uncontended name
 * @property {number} sessions
 * @property {number} tasks concurrent tasks per session
 * @property {number} [perCall] the operations that one call performs; only the bare client supports more than 1
 * @property {number} [times] operations per task, unless `durationMs` elapses first
 * @property {number} durationMs
 * @property {number} [permits] the semaphore limit
 * @property {number} [workMs] how long each operation holds the resource
 * @property {boolean} [isTimed] whether to report the duration of each operation
 */

/** @param {Task} task */
async function measure(task) {
  while (sessions.length < task.sessions) sessions.push(await openSession());
  let count = 0;
  updates = 0;
  const latencies = [];
  const cpuBefore = process.cpuUsage();
  const startedAt = performance.now();
  const end = startedAt + task.durationMs;
  const runLoop = async (session) => {
    const times = task.times ?? Infinity;
    for (let i = 0; i < times && performance.now() < end; i++, count += task.perCall ?? 1) {
      const calledAt = performance.now();
      await cycle(session, task);
      if (task.isTimed) latencies.push(performance.now() - calledAt);
    }
  };
  const each = (session) => Array.from({ length: task.tasks }, () => runLoop(session));
  await Promise.all(sessions.slice(0, task.sessions).flatMap(each));
  const { user, system } = process.cpuUsage(cpuBefore);
  return {
    count,
    updates,
    latencies,
    elapsedMs: performance.now() - startedAt,
    cpuMs: (user + system) / 1_000,
  };
}

function cycle(session, task) {
  const { use, name, workMs } = task;
  if (workMs) return session[use](name, () => delay(workMs), task);
  if (name) return session[use](name, add, task);
  return session[use](`${process.pid}-${++names}`, () => {}, task);
}

/** Increments the counter, yielding between the read and the write, so that a broken lock loses updates. */
async function add() {
  const number = new BigUint64Array(1);
  readSync(counter, number, 0, 8, 0);
  await yieldToEventLoop();
  number[0]++;
  writeSync(counter, number, 0, 8, 0);
  updates++;
}

for await (const line of createInterface({ input: process.stdin }))
  console.log(JSON.stringify(await measure(JSON.parse(line))));
await close();
process.exit();
