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
  const tell = () => {
    Atomics.store(workerData, 0, 1);
    Atomics.notify(workerData, 0);
  };
  const server = require('node:net').createServer((socket) => socket.on('data', (piece) => socket.write(piece, tell)));
  server.listen(0, '127.0.0.1', () => parentPort.postMessage(server.address().port));
`;

function standStill(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

it('a response that arrived while the event loop was blocked is delivered before its timeout fires', async () => {
  const answered = new Int32Array(new SharedArrayBuffer(4));
  const worker = new Worker(echo, { eval: true, workerData: answered });
  const [port] = (await once(worker, 'message')) as [number];
  const socket: Socket = connect(port, '127.0.0.1');
  await once(socket, 'connect');
  const told: string[] = [];
  socket.once('data', () => told.push('answer'));
  const ended = new Promise<void>((resolve) => {
    systemRuntime.setTimer(20, () => told.push('alarm'));
    systemRuntime.setTimer(
      20,
      () => {
        told.push('limit');
        resolve();
      },
      { isLimit: true },
    );
  });
  socket.write('question', () => {
    Atomics.wait(answered, 0, 0, 60_000);
    standStill(50);
  });
  await ended;
  socket.destroy();
  await worker.terminate();
  expect(told).toEqual(['alarm', 'answer', 'limit']);
});

it('a timeout can be canceled until it fires', async () => {
  const told: string[] = [];
  const limit = systemRuntime.setTimer(0, () => told.push('limit'), { isLimit: true });
  await new Promise<void>((resolve) => {
    systemRuntime.setTimer(0, () => {
      limit.cancel();
      resolve();
    });
    standStill(5); // makes both timers due in one turn, even if the clock ticked between them
  });
  await new Promise((resolve) => systemRuntime.setTimer(10, () => resolve(undefined)));
  expect(told).toEqual([]);
});

it('after a long event loop turn, 100 waiters resume per turn in FIFO order #base-1', async () => {
  const untilLoopTurns = (): Promise<void> | undefined => systemRuntime.untilLoopTurns?.();
  await untilLoopTurns();
  standStill(50);
  const wentOn: number[] = [];
  const numbers = Array.from({ length: 250 }, (_, i) => i);
  for (const i of numbers) void untilLoopTurns()?.then(() => wentOn.push(i));

  const after: number[] = [];
  while (after.length < 3) {
    await new Promise((resolve) => setImmediate(resolve));
    after.push(wentOn.length);
  }

  expect(after).toEqual([100, 200, 250]);
  expect(wentOn).toEqual(numbers);
});
