// A thread that kills its handler process when the parent is dead or suspended and so cannot do it. The main
// thread would not notice that while it runs a CPU-bound handler.
import { Socket } from 'node:net';
import { createInterface } from 'node:readline';
import { parentPort } from 'node:worker_threads';
import { sharedClockMs, systemRuntime, type Timer } from '../../../../base/runtime.js';
import { killGroup } from '../kill-group.js';
import { lifelineFd } from '../protocol.js';

const kill = (): void => killGroup(process.pid);
let deadline: Timer | undefined;

createInterface(new Socket({ fd: lifelineFd, writable: false }))
  .on('line', (line) => {
    const remainingMs = Number(line) - sharedClockMs();
    deadline?.cancel();
    if (remainingMs !== Infinity) deadline = systemRuntime.setTimer(remainingMs, kill, { isLimit: true });
  })
  .on('error', kill)
  .on('close', kill);
parentPort?.on('message', () => parentPort?.postMessage(sharedClockMs()));
parentPort?.postMessage('watching');
