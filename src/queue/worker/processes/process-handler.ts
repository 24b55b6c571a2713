import type { Delivery } from '../delivery.js';
import type { HandlerResult } from '../job-handlers.js';
import type { WorkOptions } from '../work.js';

/**
 * The `Delivery` that a handler receives in a child process. The parent process, which called `work`, holds
 * the job and executes these calls.
 *
 * There is no `isHeld`, because only the parent knows whether it holds the job. The parent kills the child
 * when the job is lost.
 */
export interface ProcessDelivery<T = unknown, Result = unknown> extends Pick<
  Delivery<T>,
  | 'id'
  | 'value'
  | 'attempt'
  | 'group'
  | 'enqueuedAt'
  | 'schedule'
  | 'scheduledAt'
  | 'key'
  | 'fencingToken'
  | 'signal'
  | 'stopping'
  | 'isCancelled'
  | 'progress'
  | 'step'
  | 'postpone'
  | 'retry'
  | 'fail'
  | 'release'
  | 'guard'
  | 'commit'
> {
  /** See `Delivery.isLastAttempt`. It is always set, and optional only so that a test double may omit it. */
  readonly isLastAttempt?: boolean;
  /**
   * Acknowledges the job like `Delivery.ack`, but without follow-up jobs, because the queues are in the
   * parent process.
   */
  ack(result?: Result): Promise<void>;
}

/**
 * The default export of a module whose URL is passed to `Queue.work`. You can also pass it to `work` directly
 * as a function.
 */
export type ProcessHandler<T = unknown, Result = unknown> = (
  delivery: ProcessDelivery<T, Result>,
) => HandlerResult<Result>;

export interface ProcessWorkOptions<T = unknown, Result = unknown> extends WorkOptions<T, Result> {
  /**
   * Node.js options for the child processes, appended to the inherited options. For example:
   * `['--max-old-space-size=512']`.
   *
   * @default none
   */
  readonly execArgv?: readonly string[] | undefined;
  /**
   * The number of jobs after which a child process is replaced with a fresh one. Use it to contain memory
   * leaks, or set it to 1 so that jobs share no state. A process is also replaced after any failed attempt.
   *
   * @default Infinity
   */
  readonly maxJobsPerProcess?: number | undefined;
}
