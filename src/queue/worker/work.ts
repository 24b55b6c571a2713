import { checkIntegerRange } from '../../base/numbers.js';
import { checkOptions } from '../../base/wait.js';
import type { Rate } from '../../core/rate-tokens/rate.js';
import { maxClaims } from './claim.js';
import type { Delivery } from './delivery.js';
import type { JobHandler } from './job-handlers.js';
import { Prefetcher } from './prefetch/prefetcher.js';
import { Settlements } from './prefetch/settlements.js';
import { type Occupancy, startRunners } from './runners.js';
import { supervisorOptionNames, type WorkerContext, WorkerSupervisor } from './supervisor.js';
import { type JobSource, type Receive, runJobs } from './run-jobs.js';

export interface WorkOptions<T = unknown, Result = unknown> {
  /** The maximum number of jobs that this call runs concurrently. @default 1 */
  readonly concurrency?: number | undefined;
  /**
   * The maximum number of jobs to claim in advance, up to 1,000, so that short jobs do not each wait for a
   * round trip. A job that does not start within 250 ms returns to the queue without using up an attempt. In
   * etcd, prefetched jobs count as running, so a crash counts against them. Cannot be combined with `rate`,
   * `groupRate` or `maxRunning`, and has no effect while the queue has stored limits.
   *
   * @default 0
   */
  readonly prefetch?: number | undefined;
  /** Limits how often jobs start, across all processes that specify the same rate. @default no limit */
  readonly rate?: Rate | undefined;
  /** Stops the worker when it aborts. @default never */
  readonly signal?: AbortSignal | undefined;
  /**
   * Resolves the call when the queue has no waiting jobs, and no running jobs on any worker. Delayed jobs and jobs
   * awaiting a retry count as waiting. Jobs that are held behind a dead letter do not. Schedules that are due when the
   * call starts fire first. Use it in scripts and tests.
   *
   * @default false
   */
  readonly untilEmpty?: boolean | undefined;
  /**
   * Whether running jobs may finish when the worker stops. With true, `delivery.stopping` aborts, and
   * `delivery.signal` aborts only after `drainTimeoutMs`. With false, both abort immediately.
   *
   * @default true for `Conclave.shutdown`, and false for `signal` and `Conclave.close`
   */
  readonly drain?: boolean | undefined;
  /**
   * How long to wait for a handler to stop, in milliseconds, after `signal` aborts or its job is canceled,
   * lost or timed out. After this time, `work` continues without the handler, or returns. With `drain: true`, it
   * first aborts the handler, and allows as long again for cleanup, but at most 5 s. A timed-out job keeps its
   * group's slot and its `maxRunning` permit during the wait, but for at most 10 s.
   *
   * @default 10000, or the limit of `Conclave.shutdown` if that stops the worker
   */
  readonly drainTimeoutMs?: number | undefined;
  /**
   * Called with the errors that handlers throw, and with other errors that do not stop the worker. These
   * include a job that cannot be settled, a result that cannot be stored, etcd being over quota, and a
   * password or certificate that is rotated late. If `onError` throws, `work` stops and rejects with that error.
   * If it returns a promise, a rejection only causes a warning. `shutdown` and `close` wait for the promise, but
   * the worker does not.
   *
   * @default emits a process warning, at most once per minute
   */
  readonly onError?: ((error: unknown, delivery?: Delivery<T, Result>) => void) | undefined;
}

export const knownOptions: readonly (keyof WorkOptions)[] = [
  'concurrency',
  'prefetch',
  ...supervisorOptionNames,
];

const maxPrefetch = 1_000;

interface RunnerOptions {
  /** Adds a step to each receive of a runner, but not to the claims that prefetch jobs. @default no step */
  readonly wrap?: (receive: Receive) => Receive;
  /** See `RunnerLimits`. @default enough to fill one claim, and to let that claim read ahead for the next */
  readonly spareRunners?: number;
}

/** Implements `Queue.work`: checks the options, and starts the runners. */
export async function work(
  context: WorkerContext,
  consumer: JobSource,
  handler: JobHandler,
  options: WorkOptions,
  { wrap = (each) => each, spareRunners = 2 * maxClaims }: RunnerOptions = {},
): Promise<void> {
  const title = `${context.layout.title}: work`;
  checkOptions(options, knownOptions, title);
  const { concurrency = 1, prefetch = 0 } = options;
  checkIntegerRange(concurrency, 'concurrency');
  checkIntegerRange(prefetch, 'prefetch', { min: 0, max: maxPrefetch });
  if (prefetch > 0 && options.rate !== undefined)
    throw new TypeError(
      `${title}: prefetch cannot be combined with rate, which leaves jobs in the queue until they may start. Remove one of them.`,
    );
  const supervisor = new WorkerSupervisor(context, options, title);
  const { signal } = supervisor.stop;
  const prefetcher =
    prefetch > 0 ? new Prefetcher(context, { prefetch, concurrency, signal, consumer }) : undefined;
  const settlements = prefetcher && new Settlements(prefetch);
  const startRunner = ({ markBusy, markFree }: Occupancy): Promise<void> => {
    // A runner that waits for a new child process cannot start a job, so it stays busy until this point.
    const receive = wrap((wait, runner) => {
      markFree();
      return prefetcher ? prefetcher.receive(runner) : consumer.receive(wait, runner);
    });
    return runJobs({ context, supervisor, receive, handler, settlements }, markBusy);
  };
  const run = async (): Promise<void> => {
    await startRunners({ concurrency, spareRunners }, startRunner);
    await settlements?.drain();
    await prefetcher?.drain();
  };
  return supervisor.run(concurrency, () => [run()]);
}
