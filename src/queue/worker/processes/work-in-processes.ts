import { availableParallelism } from 'node:os';
import { whenAborted } from '../../../base/cancellation.js';
import { checkIntegerRange } from '../../../base/numbers.js';
import { sleep } from '../../../base/runtime.js';
import { checkOptions, raceSignal, settledWithin } from '../../../base/wait.js';
import { backoffMs, restartBackoff } from '../../../store/request/retry.js';
import type { Delivery } from '../delivery.js';
import type { WorkerContext } from '../supervisor.js';
import { knownOptions, work } from '../work.js';
import type { JobSource, Receive } from '../run-jobs.js';
import { Grace } from './grace.js';
import { type HandlerProcess, handlerVariable } from './handler-process.js';
import { Pool } from './pool.js';
import type { ProcessWorkOptions } from './process-handler.js';

/**
 * How long `work` waits, before it returns, for the jobs of killed handlers to be returned to the queue. The
 * requests continue after that.
 */
const releaseTimeoutMs = 1_000;

/** The least number of processes that load the module before a job needs them. Each takes about 65 MB. */
const minSpareProcesses = 8;

/** Runs `work` with the default export of a module as the handler, in child processes. See `Queue.work`. */
export async function workInProcesses(
  context: WorkerContext,
  consumer: JobSource,
  module: URL,
  options: ProcessWorkOptions,
): Promise<void> {
  const title = `${context.layout.title}: work`;
  checkOptions(options, [...knownOptions, 'execArgv', 'maxJobsPerProcess'], title);
  const { execArgv = [], maxJobsPerProcess: maxJobs = Infinity, ...workOptions } = options;
  checkModule(module, title);
  checkExecArgv(execArgv, title);
  if (maxJobs !== Infinity) checkIntegerRange(maxJobs, `${title}: maxJobsPerProcess`);

  const { runtime, reporter } = context.client;
  const grace = new Grace(context.client, options);
  const pool = new Pool(
    { runtime, queue: context.layout.title, url: module.href, execArgv, maxJobs },
    reporter,
  );
  /** The processes assigned to jobs whose handlers have not started yet. */
  const reserved = new Map<Delivery, HandlerProcess>();
  /**
   * The jobs that are running or that finished during the drain. If a handler is killed at the drain timeout,
   * its job has not been returned to the queue yet when `work` returns. Each maps to the run of its handler.
   */
  const unsettled = new Map<Delivery, Promise<unknown>>();

  const reserve = (delivery: Delivery, child: HandlerProcess): Delivery => {
    reserved.set(delivery, child);
    whenAborted(delivery.over, () => {
      if (!reserved.has(delivery)) return; // the handler has started, and releases the process itself
      reserved.delete(delivery);
      pool.release(child);
    });
    return delivery;
  };

  /** Acquires a process before claiming, so that loading uses up neither an attempt nor `timeoutMs`. */
  const withProcess =
    (receiveJob: Receive): Receive =>
    async (wait, runner) => {
      for (let deaths = 0; ; deaths++) {
        const child = await pool.acquire(wait.signal, runner.onError);
        const delivery = await receiveJob(wait, runner).catch((error: unknown) => {
          pool.release(child);
          throw error;
        });
        if (child.isReusable) return reserve(delivery, child);
        // The process died while it was idle. Replacing it may take long, so let any worker have the job.
        await delivery[Symbol.asyncDispose]();
        if (deaths === 0) continue;
        const text = `the processes of ${module.href} keep exiting before they get a job; check their stderr`;
        runner.onError(new Error(`${title} will retry because ${text}`));
        await sleep(runtime, backoffMs(runtime, deaths - 1, restartBackoff), wait);
      }
    };

  const handler = async (delivery: Delivery): Promise<unknown> => {
    const child = reserved.get(delivery);
    if (!child) throw delivery.signal.reason;
    reserved.delete(delivery);
    const running = child.run(delivery);
    unsettled.set(delivery, running);
    const endGrace = grace.enforce(delivery.signal, () => void child.stop());
    try {
      return await running;
    } finally {
      endGrace();
      const isDraining = options.signal?.aborted === true || context.client.stopping.aborted;
      if (!isDraining) unsettled.delete(delivery);
      pool.release(child);
    }
  };

  // A module may take minutes to load, so a burst must find a loaded process for each core.
  const spareRunners = Math.max(minSpareProcesses, availableParallelism());
  try {
    await work(context, consumer, handler, workOptions, { wrap: withProcess, spareRunners });
  } finally {
    const interrupted = [...unsettled.keys()];
    if (grace.isExtended)
      await raceSignal(Promise.allSettled(unsettled.values()), context.client.closed).catch(() => {});
    await pool.close();
    const released = Promise.allSettled(interrupted.map((each) => each.release()));
    await settledWithin(runtime, released, releaseTimeoutMs);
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
