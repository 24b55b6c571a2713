// The entry point of a handler process. It loads the handler and runs the jobs that the parent sends.
import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import { Channel } from '../channel.js';
import { killGroup } from '../kill-group.js';
import { packError, unpackError } from '../packed-error.js';
import type { ProcessHandler } from '../process-handler.js';
import type { ChildCalls, ParentCalls } from '../protocol.js';
import { Attempt, type Parent } from './attempt.js';

let handler: ProcessHandler;
let attempt: Attempt;

const parent: Parent = new Channel<ParentCalls, ChildCalls>((message) => process.send?.(message, () => {}), {
  async load(url, watchdog) {
    // Node defines these globals for a program on stdin. They would make an ES module detect CommonJS.
    for (const name of ['module', 'exports', 'require', '__filename', '__dirname'])
      Reflect.deleteProperty(globalThis, name);
    await once(new Worker(watchdog, { eval: true, execArgv: [], env: {} }), 'message');
    handler = handlerIn(await import(url));
  },
  run(job, guard) {
    attempt = new Attempt(parent, job, guard);
    return attempt.run(handler);
  },
  runStep: (call) => attempt.runStep(call),
  abort: (reason, state) => attempt.abort(unpackError(reason), state),
  exit: () => process.exit(),
});

process.on('message', (message) => parent.receive(message));
process.on('disconnect', () => killGroup(process.pid));
process.on('uncaughtExceptionMonitor', (error) => {
  if (process.listenerCount('uncaughtException') === 0) parent.notify('crashing', packError(error));
});
// systemd and pm2 signal all processes of a service. Only the parent decides when this process stops.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => {});

function handlerIn(module: unknown): ProcessHandler {
  const exported = defaultOf(module);
  // In an ES module that was compiled to CommonJS, the default export is nested one level deeper.
  const found = typeof exported === 'function' ? exported : defaultOf(exported);
  if (typeof found === 'function') return found as ProcessHandler;
  throw new TypeError(
    'its default export is not a function. Use `export default handler` or `module.exports = handler`.',
  );
}

function defaultOf(module: unknown): unknown {
  return typeof module === 'object' && module !== null && 'default' in module ? module.default : undefined;
}
