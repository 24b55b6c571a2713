// The program that runs on every runtime. It is TypeScript that Node can run by stripping its types.

export const handler = `
import { setTimeout as sleep } from 'node:timers/promises';
import type { ProcessDelivery } from 'conclave';

export default async (delivery: ProcessDelivery<string>): Promise<unknown> => {
  void delivery.progress(process.pid);
  if (delivery.value === 'block') Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
  await sleep(200); // long enough for a watchdog with a wrong clock to kill this process
  return process.ppid;
};
`;

export const main = (handlerFile: string): string => `
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { AlreadyHeldError, Conclave, connect } from 'conclave';
import { World } from 'conclave/testing';

const etcd = { endpoints: process.env.ETCD!, namespace: process.env.NAMESPACE!, dialTimeoutMs: 60_000 };
const handler = pathToFileURL('${handlerFile}');
const block = (ms: number): unknown => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
const isRunning = (pid: unknown): boolean => !/\\) [ZX] /.test(readFileSync('/proc/' + pid + '/stat', 'utf8'));

/** Uses a client from another entry point, which must share its classes and state with the main one. */
async function acrossEntryPoints(): Promise<object> {
  const client = await (await World.open()).client();
  const mutex = client.mutex('m');
  const error = await mutex.run(() => mutex.acquire().catch((error) => error));
  await client.close();
  const sharesClasses = client instanceof Conclave && error instanceof AlreadyHeldError;
  return { sharesClasses, names: [mutex.constructor.name, error.name] };
}

async function main(): Promise<void> {
  const conclave = await connect({ ...etcd, sessionTtlMs: 60_000 });
  const queue = conclave.queue<string>('jobs', { attempts: 1 });
  const stop = new AbortController();
  const working = queue.work(handler, { signal: stop.signal, drainTimeoutMs: 600_000, onError: () => {} });
  const killed = await queue.waitFor((await queue.enqueue('block', { timeoutMs: 300 })).id);
  const done = await queue.waitFor((await queue.enqueue('return')).id);
  stop.abort();
  await working;
  const daily = await conclave.queue('daily').schedule('s', { cron: '0 12 * * *', timeZone: 'Asia/Tokyo' });
  const cronHour = daily.next?.getUTCHours();

  // The threads start late, so that a clock that starts with its thread is far off.
  await sleep(Math.max(0, 5_000 - performance.now()));
  const threaded = await connect({ ...etcd, sessionTtlMs: 8_000, keepAlive: 'thread' });
  const blocking = threaded.queue<string>('blocking', { attempts: 1 });
  await blocking.enqueue('block');
  const stopBlocking = new AbortController();
  const stopped = blocking.work(handler, { signal: stopBlocking.signal, drainTimeoutMs: 0, onError: () => {} });
  let child: unknown;
  while (!(child = (await blocking.inspect()).running[0]?.progress)) await sleep(50);
  const blocked = await threaded.mutex('blocked').run((hold) => {
    let mostRemainingMs = 0;
    const session = threaded.client.openSession;
    for (let i = 0; i < 900; i++, block(10)) mostRemainingMs = Math.max(mostRemainingMs, session.remainingMs);
    // More than the TTL less its safety margin would mean that the thread's clock is ahead.
    return { isHeld: hold.isHeld(), isDeadlineSafe: mostRemainingMs <= 6_400, isChildRunning: isRunning(child) };
  });
  stopBlocking.abort();
  await stopped;
  await threaded.close();

  const ranInChild = done.state === 'completed' && done.result === process.pid;
  console.log(JSON.stringify({ killed: killed.state, ranInChild, cronHour, ...blocked, ...(await acrossEntryPoints()) }));
  await conclave.close();
}

void main();
`;
