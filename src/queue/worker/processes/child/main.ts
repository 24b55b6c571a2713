// The entry point of a handler process. It loads the handler and runs the jobs that the parent sends.
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import { Worker } from 'node:worker_threads';
import { errorCode } from '../../../../base/thrown.js';
import { IpcChannel } from '../channel.js';
import { killGroup } from '../kill-group.js';
import { packError, unpackError } from '../packed-error.js';
import type { ProcessHandler } from '../process-handler.js';
import type { ChildCalls, ParentCalls } from '../protocol.js';
import { registeredTsNode, registerTsNode } from '../ts-node.js';
import { Attempt, type Parent } from './attempt.js';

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

/** Returns the default export of a module. @throws if it cannot be loaded or is not a function */
async function loadHandler(url: string): Promise<ProcessHandler> {
  const exported = defaultOf(await load(url));
  // In an ES module that was compiled to CommonJS, the default export is nested one level deeper.
  const found = typeof exported === 'function' ? exported : defaultOf(exported);
  if (typeof found === 'function') return found as ProcessHandler;
  throw new TypeError(
    'its default export is not a function. Use `export default handler` or `module.exports = handler`.',
  );
}

/** Uses `require` for a file that only a CommonJS hook compiles, such as that of ts-node or `@swc/register`. */
async function load(url: string): Promise<unknown> {
  const path = fileURLToPath(url);
  const required = (): unknown => ({ default: createRequire(url)(path) as unknown });
  // `import` would bypass ts-node in favor of Node's type stripping, which accepts less syntax.
  if (registeredTsNode() && /\.(c?ts|tsx)$/.test(path)) {
    try {
      return required();
    } catch (error) {
      if (errorCode(error) !== 'ERR_REQUIRE_ESM') throw error;
      return import(url);
    }
  }
  try {
    return await import(url);
  } catch (error) {
    // oxlint-disable-next-line typescript/no-deprecated -- CommonJS hooks still register there
    const isHooked = Object.keys(createRequire(url).extensions).some(
      (each) => path.endsWith(each) && each !== '.js',
    );
    if (errorCode(error) !== 'ERR_UNKNOWN_FILE_EXTENSION' || !isHooked) throw error;
    return required();
  }
}

function defaultOf(module: unknown): unknown {
  return typeof module === 'object' && module !== null && 'default' in module ? module.default : undefined;
}
