import { whenAborted } from '../../../base/cancellation.js';
import { invariant } from '../../../base/invariant.js';
import { checkIntegerRange } from '../../../base/numbers.js';
import { checkOptions } from '../../../base/wait.js';
import type { QueueContext } from '../../model/context.js';
import type { Delivery } from '../delivery.js';
import { exclusiveMs } from '../isolation.js';
import { supervisorOptionNames, type WorkerContext, WorkerSupervisor } from '../supervisor.js';
import type { WorkOptions } from '../work.js';
import type { JobSource } from '../run-jobs.js';
import { BatchBuffer } from './batch-buffer.js';
import { type BatchHandler, runBatch } from './run-batch.js';

export interface BatchWorkOptions<T = unknown, Result = unknown> extends Pick<
  WorkOptions,
  'rate' | 'signal' | 'untilEmpty' | 'drain' | 'drainTimeoutMs'
> {
  /** The maximum number of jobs in a batch. @default 50 */
  readonly maxBatchSize?: number | undefined;
  /**
   * How long a batch waits for new jobs after its first, in milliseconds, up to 30,000. With 0, it starts
   * as soon as it has the jobs that were already waiting. With `rate`, it is at most a tenth of `rate.perMs`.
   *
   * @default 0
   */
  readonly maxWaitMs?: number | undefined;
  /** The maximum number of batches that this call runs concurrently. @default 1 */
  readonly concurrency?: number | undefined;
  /**
   * Called once, without a delivery, with each error that the handler throws. An error that concerns one job,
   * such as a timeout, comes with its delivery. Otherwise it behaves like the `onError` of `work`.
   */
  readonly onError?: ((error: unknown, delivery?: Delivery<T, Result>) => void) | undefined;
}

const knownOptions: readonly (keyof BatchWorkOptions)[] = [
  'maxBatchSize',
  'maxWaitMs',
  'concurrency',
  ...supervisorOptionNames,
];

/** Well below the time for which a suspect waits for the jobs that its process has claimed. */
const longestWaitMs = exclusiveMs / 2;

/** The longest that a batch waits for the jobs of a backlog, unless `maxWaitMs` is longer. */
const maxFillMs = 1_000;

/** No worker can use the permits or tokens of a filling batch, so it fills for this share of a handler's time. */
const fillShare = 1 / 3;

/**
 * A worker whose latest handler was faster than this keeps its receives for this long while it is busy, because
 * it is about to need them again.
 */
const lingerMs = 100;

/** Implements `Queue.workBatches`. */
export async function workBatches(
  context: WorkerContext,
  consumer: JobSource,
  handler: BatchHandler<unknown>,
  options: BatchWorkOptions,
  maxRunning: number,
): Promise<void> {
  const title = `${context.layout.title}: workBatches`;
  checkOptions(options, knownOptions, title);
  const { maxBatchSize = 50, maxWaitMs = 0, concurrency = 1, rate } = options;
  checkIntegerRange(maxBatchSize, `${title}: maxBatchSize`);
  checkIntegerRange(maxWaitMs, `${title}: maxWaitMs`, { min: 0, max: longestWaitMs });
  checkIntegerRange(concurrency, `${title}: concurrency`);
  if (typeof handler !== 'function')
    throw new TypeError(`${title} requires a function; batches cannot run in child processes`);
  const supervisor = new WorkerSupervisor(context, options, title);
  // A reserved token blocks other starts without counting as one, and it would expire during a longer wait.
  const tokenMs = rate ? rate.perMs / 10 : Infinity;
  const fullSize = Math.min(maxBatchSize, maxRunning, rate?.max ?? Infinity);
  const settings = {
    handler,
    maxBatchSize: fullSize,
    waitMs: Math.min(maxWaitMs, tokenMs),
    concurrency,
    minFillMs: maxRunning < Infinity ? 0 : tokenMs,
  };
  return supervisor.run(concurrency * maxBatchSize, () => [
    new BatchWorker(context, consumer, supervisor, settings).run(),
  ]);
}

interface Settings {
  readonly handler: BatchHandler<unknown>;
  readonly maxBatchSize: number;
  readonly waitMs: number;
  readonly concurrency: number;
  /** How long the shared limits let a batch fill, however fast its handler is. */
  readonly minFillMs: number;
}

/** Decides when to claim jobs and when to start a batch. */
class BatchWorker {
  readonly #context: QueueContext;
  readonly #supervisor: WorkerSupervisor;
  readonly #settings: Settings;
  readonly #buffer: BatchBuffer;
  /** The batches whose jobs are not all settled. */
  readonly #batches = new Set<Promise<void>>();
  /** The number of handlers that may start. */
  #freeHandlers: number;
  /** When the latest handler started. */
  #startedAt = -Infinity;
  /** How long the latest handler took. */
  #handlerMs = Infinity;
  #wake = (): void => {};
  #isWakeScheduled = false;

  constructor(context: QueueContext, consumer: JobSource, supervisor: WorkerSupervisor, settings: Settings) {
    this.#context = context;
    this.#supervisor = supervisor;
    this.#settings = settings;
    this.#buffer = new BatchBuffer(context, consumer, supervisor, () => this.#wakeAfterThisTurn());
    this.#freeHandlers = settings.concurrency;
  }

  /** Runs batches until the worker stops and their jobs are settled. Never rejects. */
  async run(): Promise<void> {
    const { runtime } = this.#context.client;
    const { signal } = this.#supervisor.stop;
    whenAborted(signal, () => this.#wake());
    while (!signal.aborted) {
      const { promise: woken, resolve }: PromiseWithResolvers<void> = Promise.withResolvers();
      this.#wake = resolve;
      const delayMs = this.#advance();
      if (delayMs === 0) continue;
      const timer = delayMs === Infinity ? undefined : runtime.setTimer(Math.ceil(delayMs), this.#wake);
      await woken;
      timer?.cancel();
    }
    await Promise.all([this.#buffer.close(), ...this.#batches]);
    invariant?.(
      this.#buffer.size === 0 && this.#freeHandlers === this.#settings.concurrency,
      'a worker that has stopped has no buffered job and no batch',
    );
  }

  /** Does what is due. @returns the time until more is due, unless a job arrives or a handler finishes */
  #advance(): number {
    const { maxBatchSize } = this.#settings;
    const buffer = this.#buffer;
    const now = this.#context.client.runtime.now();
    if (this.#freeHandlers === 0) {
      const lingersUntil = this.#startedAt + lingerMs;
      if (this.#handlerMs < lingerMs && now < lingersUntil) return lingersUntil - now;
      void buffer.clear();
      return Infinity;
    }
    const dueAt = this.#dueAt();
    if (buffer.size < maxBatchSize && now < dueAt) {
      buffer.fillTo(this.#freeHandlers * maxBatchSize);
      return dueAt - now;
    }
    const deliveries = buffer.take(maxBatchSize);
    if (deliveries.length > 0) this.#start(deliveries);
    return 0;
  }

  /** Returns when the buffered jobs start even if their batch is not full, or Infinity if there are none. */
  #dueAt(): number {
    const { waitMs, minFillMs } = this.#settings;
    const { oldestAt, expected, startsWithCrashed } = this.#buffer;
    const fillMs = Math.min(maxFillMs, Math.max(minFillMs, fillShare * this.#handlerMs));
    const newJobsUntil = startsWithCrashed ? oldestAt : oldestAt + waitMs;
    const expectedJobsUntil = Math.min(oldestAt + fillMs, expected.until);
    const validationsUntil = oldestAt + Math.min(longestWaitMs, expected.validationMs);
    return Math.max(newJobsUntil, expectedJobsUntil, validationsUntil);
  }

  #start(deliveries: readonly Delivery[]): void {
    const { client } = this.#context;
    this.#freeHandlers--;
    const startedAt = client.runtime.now();
    this.#startedAt = startedAt;
    // The next claim is requested in the turn that settles this batch, so that one request does both.
    const onHandled = (): void => {
      this.#freeHandlers++;
      this.#handlerMs = client.runtime.now() - startedAt;
      this.#buffer.expected.batchHandled(deliveries);
      this.#wake();
    };
    const { handler } = this.#settings;
    const run = { context: this.#context, supervisor: this.#supervisor, handler, onHandled };
    // One callback covers all jobs, so that `close` does not wait for any of them if the handler calls it.
    const batch = this.#supervisor.drain.run(() => runBatch(deliveries, run), this.#supervisor.title);
    this.#batches.add(batch);
    void batch.then(() => this.#batches.delete(batch));
  }

  /** Lets all jobs of a claim arrive before deciding whether a batch is due. */
  #wakeAfterThisTurn(): void {
    const { runtime } = this.#context.client;
    if (this.#isWakeScheduled) return;
    this.#isWakeScheduled = true;
    const wake = (): void => {
      this.#isWakeScheduled = false;
      this.#wake();
    };
    if (runtime.afterThisTurn) runtime.afterThisTurn(wake);
    else wake();
  }
}
