import { checkOptions, settledWithin } from '../../../base/wait.js';
import { whenAborted } from '../../../base/when-aborted.js';
import type { ClientContext } from '../../../hold/client-context.js';
import type { Delivery } from '../delivery.js';
import { defaultDrainTimeoutMs, knownOptions, type Receive, work } from '../work.js';
import { type HandlerProcess, handlerVariable } from './handler-process.js';
import { Pool } from './pool.js';
import type { ProcessWorkOptions } from './process-handler.js';

/** How long `work` waits at its end for the store to take back the jobs of killed handlers. That goes on after it. */
const giveBackMs = 1_000;

/** `work`, with the handler of a module in child processes. See `Queue.work`. */
export async function workInProcesses<T>(
  connection: ClientContext,
  queue: string,
  receive: Receive<T>,
  module: URL,
  options: ProcessWorkOptions,
): Promise<void> {
  const title = `${queue}: work`;
  checkOptions(options, [...knownOptions, 'execArgv'], title);
  const { execArgv = [], ...workOptions } = options;
  checkModule(module, title);
  checkExecArgv(execArgv, title);

  const { runtime } = connection;
  const graceMs = options.drainTimeoutMs ?? defaultDrainTimeoutMs;
  const pool = new Pool(title, { runtime, url: module.href, execArgv, graceMs });
  /** For jobs whose handler has not begun. */
  const reserved = new Map<Delivery, HandlerProcess>();
  /** Those that run, or have ended during the drain: one that is killed at its very end is not back in the store by then. */
  const unsettled = new Set<Delivery>();

  /** The process comes first: starting it costs a job neither an attempt nor a part of its `timeoutMs`. */
  const receiveWithProcess: Receive<T> = async (wait, onRefused) => {
    let child = await pool.take(wait.signal);
    const delivery = await receive(wait, onRefused).catch((error: unknown) => {
      pool.giveBack(child);
      throw error;
    });
    try {
      if (!child.isIdle) child = await pool.take(wait.signal); // it has died while there was no job
    } catch (error) {
      await delivery[Symbol.asyncDispose]();
      throw error;
    }
    reserved.set(delivery, child);
    whenAborted(delivery.over, () => {
      if (reserved.delete(delivery)) pool.giveBack(child);
    });
    return delivery;
  };

  const handler = async (delivery: Delivery): Promise<unknown> => {
    const child = reserved.get(delivery);
    if (!child) throw delivery.signal.reason;
    reserved.delete(delivery);
    unsettled.add(delivery);
    try {
      return await child.run(delivery);
    } finally {
      if (!options.signal?.aborted) unsettled.delete(delivery);
      pool.giveBack(child);
    }
  };

  try {
    await work(connection, queue, receiveWithProcess, handler, workOptions);
  } finally {
    const interrupted = [...unsettled];
    await pool.close();
    await settledWithin(runtime, Promise.allSettled(interrupted.map((each) => each.release())), giveBackMs);
  }
}

function checkModule({ protocol, href }: URL, title: string): void {
  if (protocol !== 'file:') throw new TypeError(`${title} requires a file: URL, got a ${protocol} URL`);
  if (process.env[handlerVariable] === href)
    throw new TypeError(
      `${title} was called inside its own handler process, which would spawn processes endlessly. ` +
        'Move the handler to a module that does not call work, directly or through its imports.',
    );
}

function checkExecArgv(execArgv: unknown, title: string): void {
  const isList = Array.isArray(execArgv) && execArgv.every((each) => typeof each === 'string');
  if (!isList || execArgv[0]?.startsWith('-') === false)
    throw new TypeError(
      `${title}: execArgv must be an array of Node.js options, such as ['--max-old-space-size=512']`,
    );
}
