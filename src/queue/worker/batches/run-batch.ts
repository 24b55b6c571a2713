import { inOwnContext } from '../../../base/callback-context.js';
import { abortOn, Cancellation, whenAborted } from '../../../base/cancellation.js';
import { FailJob } from '../../../base/fail-job.js';
import { firstError } from '../../../base/thrown.js';
import { isCausedByDrain } from '../../../core/context/drain.js';
import { StopSequence, stopTimes } from '../../../core/session/stop-sequence.js';
import { detachCallback } from '../../../core/session/tasks.js';
import type { QueueContext } from '../../model/context.js';
import type { Delivery, Interruption } from '../delivery.js';
import { observeThrow } from '../observe-throw.js';
import { RunningAttempt } from '../running-attempt.js';
import type { WorkerSupervisor } from '../supervisor.js';

/** The second argument of a batch handler. */
export interface BatchContext {
  /**
   * Aborts when a stopping worker interrupts its handlers, or when every job that the handler has not settled
   * is canceled, lost or timed out. If that happens to only some of the jobs, only their own `delivery.signal`
   * aborts.
   */
  readonly signal: AbortSignal;
  /**
   * Aborts with `signal`, or earlier if the worker lets running jobs finish. To stop early, call
   * `stopping.throwIfAborted()`, because returning acknowledges every unsettled job.
   */
  readonly stopping: AbortSignal;
}

/** The handler of `Queue.workBatches`. The array is never empty, and the return value is ignored. */
export type BatchHandler<T, Result = unknown> = (
  deliveries: readonly Delivery<T, Result>[],
  batch: BatchContext,
) => unknown;

export interface BatchRun {
  readonly context: QueueContext;
  readonly supervisor: WorkerSupervisor;
  readonly handler: BatchHandler<unknown>;
  /** Called when the handler has finished or is abandoned, before its jobs are settled. */
  readonly onHandled: () => void;
}

/**
 * Runs the handler of one batch, and settles its jobs. Each job goes through `Delivery.handle` as in `work`,
 * with a handler that only awaits the outcome of the batch. Never rejects.
 */
export async function runBatch(deliveries: readonly Delivery[], run: BatchRun): Promise<void> {
  const { context, supervisor, handler, onHandled } = run;
  const { drain } = supervisor;
  const unwanted = whenAllUnwanted(deliveries);
  const { promise: outcome, resolve: finish } = Promise.withResolvers<Failure | undefined>();
  const interruption = { hasOccurred: false };
  // The attempts start before the handler does, because it may settle a job immediately.
  const settled = deliveries.map((delivery) => handleJob(delivery, outcome, { supervisor, interruption }));

  const stopped = new Cancellation();
  const stopping = new Cancellation();
  const unsubscribes = [
    abortOn(stopped, [drain.ending, unwanted]),
    abortOn(stopping, [drain.stopping, stopped]),
  ];
  const call = async (): Promise<undefined> => {
    await handler(deliveries, {
      signal: stopped.signal,
      stopping: observeThrow(stopping.signal, () => {
        interruption.hasOccurred = true;
      }),
    });
    return undefined;
  };
  const attempts = deliveries.map((delivery) => delivery.running);
  const running = inOwnContext(() => RunningAttempt.run(attempts, call));
  const times = stopTimes.abort(supervisor.drainTimeoutMs);
  const sequence = new StopSequence(context.client.runtime, times, unwanted);
  const failure = await sequence.race(running).catch((error: unknown) => ({ error }));
  if (sequence.givenUp.aborted) detachCallback(running);
  for (const unsubscribe of unsubscribes) unsubscribe();
  // As in `work`, a handler is expected to throw once it has been signaled to stop.
  const isExpected = stopped.aborted || isCausedByDrain(failure?.error, drain.stopping);
  const mustReport = failure && (!isExpected || firstError(failure.error) instanceof FailJob);
  finish(failure);
  onHandled();
  await Promise.all(settled);
  if (mustReport) supervisor.report(failure.error);
}

/** Wraps the error, because any value can be thrown, including undefined. */
interface Failure {
  readonly error: unknown;
}

/** Settles one job according to the outcome of its batch, and reports the errors of this job alone. */
async function handleJob(
  delivery: Delivery,
  outcome: Promise<Failure | undefined>,
  { supervisor, interruption }: Pick<BatchRun, 'supervisor'> & { readonly interruption: Interruption },
): Promise<void> {
  let failure: Failure | undefined;
  const awaitBatch = async (): Promise<void> => {
    failure = await outcome;
    const isSettledByHandler = delivery.over.aborted && !delivery.isRevoked;
    if (failure && !isSettledByHandler) throw failure.error;
  };
  try {
    const handling = {
      stop: supervisor.drain,
      graceMs: supervisor.drainTimeoutMs,
      onHandled: () => {},
      interruption,
    };
    const problem = await delivery.handle(awaitBatch, handling);
    if (!problem) return;
    // The error of the batch is reported once, unless it is this job's own timeout.
    const isOfBatch = failure && problem.error === failure.error;
    const isOwnAbort = delivery.unwanted.aborted && delivery.unwanted.reason === problem.error;
    if (!isOfBatch || isOwnAbort) supervisor.report(problem.error, delivery);
  } catch (error) {
    supervisor.stopOrReport(error, delivery);
  }
}

/** Aborts when no job is left to work on, unless the handler has settled them all. */
function whenAllUnwanted(deliveries: readonly Delivery[]): Cancellation {
  const all = new Cancellation();
  const remaining = new Set(deliveries);
  let firstUnwanted: Cancellation | undefined;
  for (const delivery of deliveries) {
    const { unwanted, over } = delivery;
    const remove = (): void => {
      if (!remaining.has(delivery)) return;
      remaining.delete(delivery);
      if (unwanted.aborted) firstUnwanted ??= unwanted;
      if (firstUnwanted && remaining.size === 0) all.abort(firstUnwanted.reason);
    };
    whenAborted(unwanted, remove);
    whenAborted(over, remove);
  }
  return all;
}
