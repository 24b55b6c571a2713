import { AsyncResource } from 'node:async_hooks';
import { inOwnContext, outsideCallbacks } from '../../base/callback-context.js';
import { isConclaveError } from '../../base/errors.js';
import { sleep } from '../../base/runtime.js';
import type { WaitOptions } from '../../base/wait.js';
import { isAwaitingCredentials } from '../../store/request/rejections.js';
import { restartDelayMs } from '../../store/request/retry.js';
import type { QueueContext } from '../model/context.js';
import type { Delivery } from './delivery.js';
import type { JobHandler } from './job-handlers.js';
import type { Settlements } from './prefetch/settlements.js';
import { type Runner, StartToken } from './receive-call.js';
import type { WorkerSupervisor } from './supervisor.js';

/** Claims jobs for the runners and the `receive` calls of one `Queue` object. */
export interface JobSource {
  /** Whether the queue is known to have overrides, a paused group or a timed pause. */
  readonly hasStoredLimits: boolean;
  /** Returns undefined for a prefetch if the queue's limits change, because they may rule out prefetching. */
  receive(
    options: WaitOptions,
    runner: Runner & { readonly isPrefetch: true },
  ): Promise<Delivery | undefined>;
  /** Returns the next job. Rejects as soon as the wait is aborted, even if a claim is in flight. */
  receive(options: WaitOptions, runner?: Runner): Promise<Delivery>;
}

/** What a runner needs from its `work` call. */
interface Worker {
  readonly context: QueueContext;
  readonly supervisor: WorkerSupervisor;
  /** `JobSource.receive`. With `prefetch`, a buffer of claimed jobs is in between. */
  readonly receive: Receive;
  readonly handler: JobHandler;
  /** With `prefetch`, lets a runner start its next job while earlier jobs are being settled. */
  readonly settlements: Settlements | undefined;
}

export type Receive = (options: { readonly signal: AbortSignal }, runner: Runner) => Promise<Delivery>;

/** Runs jobs sequentially until the supervisor stops the worker. Never rejects. */
export async function runJobs(worker: Worker, markBusy: () => void): Promise<void> {
  const { context, supervisor, receive, settlements } = worker;
  const { runtime } = context.client;
  const { signal } = supervisor.stop;
  const isStopped = (): boolean => signal.aborted;
  // Under a rate limit, the consumer reserves this token before a claim, and the runner spends it.
  const token = new StartToken(context, supervisor.tokens);
  // The consumer is shared, so it runs in the async context of whichever call started it.
  const onError = AsyncResource.bind((error: unknown) => supervisor.reportWhileWaiting(error));
  // A spare runner must replace this one before the next claim, however long this job takes to read and validate.
  const runner: Runner = {
    token,
    rate: supervisor.rate,
    onError,
    stop: signal,
    listener: { claimed: markBusy },
  };
  /** The next job, requested while the previous one is being settled, so that one request does both. */
  let next: Promise<Delivery> | undefined;
  const outsideJobs = outsideCallbacks(() => new AsyncResource('conclave:runner'));
  const requestNext = (): void => {
    if (isStopped()) return;
    next = outsideJobs.runInAsyncScope(receive, undefined, { signal }, runner);
    // The next iteration handles errors, but it may never start: the settlement retries rejected credentials.
    next.catch((error: unknown) => {
      if (isAwaitingCredentials(error)) supervisor.stopOrReport(error);
    });
  };

  let failures = 0;
  while (!isStopped()) {
    let delivery: Delivery | undefined;
    try {
      const receiving = next ?? receive({ signal }, runner);
      next = undefined;
      delivery = await receiving;
      markBusy(); // a prefetched or inherited job was not claimed for this runner
      failures = 0;
      supervisor.claimed();
      // Waiting for a session in doubt would count against the job's timeout, so return the job instead. A delivery
      // that is already lost or canceled is passed to `handle`, which does not call the handler.
      const isInDoubt = !delivery.isHeld() && !delivery.stopped.aborted;
      let mayStart = false;
      // A job can expire while the previous one is being settled. Its next claim then dead-letters it.
      if (!isInDoubt && !delivery.isExpired) {
        // No I/O may come between spending the token, or checking a prefetched job, and the handler.
        mayStart = token.spend();
        if (!mayStart) {
          // The token had expired, or none was reserved for an inherited job.
          const hasNewToken = await token.spendLate(signal, delivery.signal); // never rejects
          mayStart = hasNewToken && delivery.isHeld() && !delivery.isExpired;
        }
      }
      if (!mayStart) await delivery[Symbol.asyncDispose]();
      else if (settlements) await settlements.overlap(runAndSettle.bind(undefined, worker, delivery));
      else await runAndSettle(worker, delivery, requestNext);
    } catch (error) {
      const wasStopped = isStopped();
      // This is never the handler's error. Only a permanent one stops the worker.
      supervisor.stopOrReport(error, delivery);
      if (wasStopped) break;
      // Do not back off after a lost delivery.
      if (isConclaveError(error, 'HOLD_LOST')) continue;
      token.refund();
      await sleep(runtime, restartDelayMs(runtime, failures, error), { signal }).catch(() => {});
      failures++;
    }
  }
  token.refund();
  await next?.then(
    (unwanted) => unwanted[Symbol.asyncDispose](),
    () => {},
  );
}

/**
 * Runs the handler, calls `onHandled`, and settles the job unless the handler did. Never rejects.
 *
 * - If the handler returns, the job is acknowledged.
 * - If it throws or times out, the job is retried after its backoff. The last attempt, or a `FailJob`, dead-letters it.
 * - If it throws because the worker is stopping, the job returns to the queue without using up an attempt, as it does
 *   when an unsettled delivery is disposed of.
 * - If the job is canceled, lost or timed out, `delivery.signal` aborts, and the handler has `graceMs` to finish.
 */
function runAndSettle(worker: Worker, delivery: Delivery, onHandled: () => void): Promise<void> {
  const { supervisor, handler } = worker;
  const run = (): unknown => inOwnContext(() => handler(delivery));
  // `onError` is called before the callback ends, so that a drain cannot finish in between.
  return supervisor.drain.run(
    () =>
      delivery.handle(run, { stop: supervisor.drain, graceMs: supervisor.drainTimeoutMs, onHandled }).then(
        (problem) => {
          if (problem) supervisor.report(problem.error, delivery);
        },
        (error: unknown) => supervisor.stopOrReport(error, delivery),
      ),
    supervisor.title,
  );
}
