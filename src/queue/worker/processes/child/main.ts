// The entry point of a handler process. It loads the handler and runs the jobs that the parent sends.
import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import { IpcChannel } from '../channel.js';
import { killGroup } from '../kill-group.js';
import { packError, unpackError } from '../packed-error.js';
import type { ProcessHandler } from '../process-handler.js';
import type { ChildCalls, ParentCalls } from '../protocol.js';
import { registerTsNode } from '../ts-node.js';
import { Attempt, type Parent } from './attempt.js';
import { loadHandler } from './load-handler.js';

let watchdog: Worker;
let handler: ProcessHandler;
let attempt: Attempt;

const parent: Parent = new IpcChannel<ParentCalls, ChildCalls>(
  (message) => process.send?.(message, () => {}),
  {
    async startWatchdog(program) {
      watchdog = new Worker(program, { eval: true, execArgv: [], env: {} });
      await once(watchdog, 'message');
    },
    async readClock() {
      watchdog.postMessage('clock');
      const [ms] = (await once(watchdog, 'message')) as [number];
      return ms;
    },
    async load(url, tsNode) {
      // Node defines these globals for a program on stdin. They would make an ES module detect CommonJS.
      for (const name of ['module', 'exports', 'require', '__filename', '__dirname'])
        Reflect.deleteProperty(globalThis, name);
      if (tsNode) registerTsNode(tsNode);
      handler = await loadHandler(url);
    },
    run(job, guard) {
      attempt = new Attempt(parent, job, guard);
      return attempt.run(handler);
    },
    runStep: (call) => attempt.runStep(call),
    stop: (reason) => attempt.stop(unpackError(reason)),
    abort: (reason, state) => attempt.abort(unpackError(reason), state),
    exit: () => process.exit(),
  },
);

process.on('message', (message) => parent.receive(message));
process.on('disconnect', () => killGroup(process.pid));
process.on('uncaughtExceptionMonitor', (error) => {
  if (process.listenerCount('uncaughtException') === 0) parent.notify('crashing', packError(error));
});
// systemd, pm2 and nodemon signal all processes of a service. Only the parent decides when this process stops.
for (const signal of ['SIGHUP', 'SIGINT', 'SIGTERM', 'SIGUSR2']) process.on(signal, () => {});
