import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { Worker } from 'node:worker_threads';
import { expect, it } from 'vitest';
import { systemRuntime } from '../../src/base/runtime.js';

/**
 * A worker thread that echoes each chunk immediately, then wakes any thread that is waiting on `workerData`.
 */
const echo = `
  const { parentPort, workerData } = require('node:worker_threads');
  const notify = () => {
    Atomics.store(workerData, 0, 1);
    Atomics.notify(workerData, 0);
  };
  const server = require('node:net').createServer((socket) => socket.on('data', (piece) => socket.write(piece, notify)));
  server.listen(0, '127.0.0.1', () => parentPort.postMessage(server.address().port));
`;

function stall(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

it('a response that arrived while the event loop was blocked is delivered before its timeout fires', async () => {
  const responded = new Int32Array(new SharedArrayBuffer(4));
  const worker = new Worker(echo, { eval: true, workerData: responded });
  const [port] = (await once(worker, 'message')) as [number];
  const socket: Socket = connect(port, '127.0.0.1');
  await once(socket, 'connect');
  const events: string[] = [];
  socket.once('data', () => events.push('response'));
  const ended = new Promise<void>((resolve) => {
    systemRuntime.setTimer(20, () => events.push('alarm'));
    systemRuntime.setTimer(
      20,
      () => {
        events.push('limit');
        resolve();
      },
      { isLimit: true },
    );
  });
  socket.write('question', () => {
    Atomics.wait(responded, 0, 0, 60_000);
    stall(50);
  });
  await ended;
  socket.destroy();
  await worker.terminate();
  expect(events).toEqual(['alarm', 'response', 'limit']);
});

it('a timeout can be canceled until it fires', async () => {
  const events: string[] = [];
  const limit = systemRuntime.setTimer(0, () => events.push('limit'), { isLimit: true });
  await new Promise<void>((resolve) => {
    systemRuntime.setTimer(0, () => {
      limit.cancel();
      resolve();
    });
    stall(5); // makes both timers due in one turn, even if the clock ticked between them
  });
  await new Promise((resolve) => systemRuntime.setTimer(10, () => resolve(undefined)));
  expect(events).toEqual([]);
});

it('after a long event loop turn, 100 waiters resume per turn in FIFO order', async () => {
  const untilLoopTurns = (): Promise<void> | undefined => systemRuntime.untilLoopTurns?.();
  await untilLoopTurns();
  stall(50);
  const resumed: number[] = [];
  const numbers = Array.from({ length: 250 }, (_, i) => i);
  for (const i of numbers) void untilLoopTurns()?.then(() => resumed.push(i));

  const after: number[] = [];
  while (after.length < 3) {
    await new Promise((resolve) => setImmediate(resolve));
    after.push(resumed.length);
  }

  expect(after).toEqual([100, 200, 250]);
  expect(resumed).toEqual(numbers);
});
