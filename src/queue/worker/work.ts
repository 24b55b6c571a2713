import { AsyncResource } from 'node:async_hooks';
import { inOwnContext, outsideCallbacks } from '../../base/callback-context.js';
import { isConclaveError } from '../../base/errors.js';
import { checkIntegerRange } from '../../base/numbers.js';
import { sleep } from '../../base/runtime.js';
import { checkOptions } from '../../base/wait.js';
import type { Rate } from '../../core/rate-tokens/rate.js';
import { isAwaitingCredentials } from '../../store/request/rejections.js';
import { restartDelayMs } from '../../store/request/retry.js';
import type { QueueContext } from '../model/context.js';
import type { Delivery } from './delivery.js';
import { Prefetcher } from './prefetch/prefetcher.js';
import { Settlements } from './prefetch/settlements.js';
import type { WorkerSlot } from './receive-call.js';
import { StartToken } from './start-token.js';
import { supervisorOptionNames, WorkerSupervisor } from './supervisor.js';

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
   * awaiting a retry count as waiting. Use it in scripts and tests.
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
   * lost or timed out. After this time, `work` continues without the handler, or returns.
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

/** Claims the next job for a slot. */
export type Receive<T> = (
  options: { readonly signal: AbortSignal },
  slot: WorkerSlot,
) => Promise<Delivery<T>>;

type Handler<T> = (delivery: Delivery<T>) => unknown;

/**
 * Implements `Queue.work`.
 *
 * @param wrap adds a step to each receive of a slot, but not to the claims that prefetch jobs
 */
export async function work<T>(
  context: QueueContext,
  receive: Receive<T>,
  handler: Handler<T>,
  options: WorkOptions,
  wrap: (receive: Receive<T>) => Receive<T> = (each) => each,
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
  const prefetching =
    prefetch === 0
      ? undefined
      : {
          jobs: new Prefetcher(context, { prefetch, concurrency, signal: supervisor.stop.signal, receive }),
          settlements: new Settlements(prefetch),
        };
  const next: Receive<T> = prefetching ? (_, slot) => prefetching.jobs.receive(slot) : receive;
  const worker = new Worker(context, wrap(next), handler, supervisor, prefetching);
  return supervisor.run(concurrency, () => Array.from({ length: concurrency }, () => worker.runSlot()));
}

/** What a worker with `prefetch` has in progress besides its handlers. */
interface Prefetching<T> {
  readonly jobs: Prefetcher<T>;
  readonly settlements: Settlements;
}

/** The state that the slots of one `work` call share. */
class Worker<T> {
  readonly #context: QueueContext;
  readonly #receive: Receive<T>;
  readonly #handler: Handler<T>;
  readonly #supervisor: WorkerSupervisor;
  readonly #prefetching: Prefetching<T> | undefined;

  constructor(
    context: QueueContext,
    receive: Receive<T>,
    handler: Handler<T>,
    supervisor: WorkerSupervisor,
    prefetching: Prefetching<T> | undefined,
  ) {
    this.#context = context;
    this.#receive = receive;
    this.#handler = (delivery) => inOwnContext(() => handler(delivery));
    this.#supervisor = supervisor;
    this.#prefetching = prefetching;
  }

  /** Runs jobs sequentially until `stop` aborts. Never rejects. */
  async runSlot(): Promise<void> {
    const { client } = this.#context;
    const supervisor = this.#supervisor;
    const { signal } = supervisor.stop;
    const isStopped = (): boolean => signal.aborted;
    const token = new StartToken(this.#context, supervisor.tokens);
    // The consumer is shared, so it runs in the async context of whichever call started it.
    const onError = AsyncResource.bind((error: unknown) => supervisor.reportWhileWaiting(error));
    const slot: WorkerSlot = { token, onError, keepsProcessAlive: true, stop: signal };
    const receive = (): Promise<Delivery<T>> => this.#receive({ signal }, slot);
    /** The next job, requested while the previous one is being settled, so that one request does both. */
    let next: Promise<Delivery<T>> | undefined;
    const onHandled = (): void => {
      if (isStopped()) return;
      outsideCallbacks(() => void (next = receive()));
      // The next iteration handles errors, but rejected credentials also keep the settlement from ending.
      next?.catch((error: unknown) => isAwaitingCredentials(error) && supervisor.stopOrReport(error));
    };
    const takeNext = (): Promise<Delivery<T>> => {
      const requested = next;
      next = undefined;
      return requested ?? receive();
    };
    let failures = 0;
    while (!isStopped()) {
      let delivery: Delivery<T> | undefined;
      try {
        delivery = await takeNext();
        failures = 0;
        supervisor.claimed();
        // Waiting for a session in doubt would count against the job's timeout, so return the job instead.
        if (!delivery.isHeld() && !delivery.stopped.aborted) {
          await delivery[Symbol.asyncDispose]();
          continue;
        }
        // Nothing may be awaited between spending the token, or checking a prefetched job, and the handler.
        const mayStart =
          token.spend() || ((await token.spendLate(signal, delivery.signal)) && delivery.isHeld());
        if (!mayStart) await delivery[Symbol.asyncDispose]();
        else if (this.#prefetching) await this.#handleWithOverlap(delivery, this.#prefetching.settlements);
        else await this.#handle(delivery, onHandled);
      } catch (error) {
        const wasStopped = isStopped();
        supervisor.stopOrReport(error, delivery);
        if (wasStopped) break;
        // Do not back off after a lost delivery.
        if (isConclaveError(error, 'HOLD_LOST')) continue;
        token.refund();
        const delayMs = restartDelayMs(client.runtime, failures++, error);
        await sleep(client.runtime, delayMs, { signal }).catch(() => {});
      }
    }
    token.refund();
    await next?.then(
      (unwanted) => unwanted[Symbol.asyncDispose](),
      () => {},
    );
    await this.#prefetching?.settlements.drain();
    await this.#prefetching?.jobs.drain();
  }

  /** Like `#handle`, but leaves the settlement to run in the background. */
  #handleWithOverlap(delivery: Delivery<T>, settlements: Settlements): Promise<void> {
    return settlements.overlap((onHandled) => this.#handle(delivery, onHandled));
  }

  /** Never rejects. Calls `onError` before the callback ends, so that a drain cannot finish in between. */
  async #handle(delivery: Delivery<T>, onHandled: () => void): Promise<void> {
    const { client } = this.#context;
    const supervisor = this.#supervisor;
    const handling = { stop: supervisor.drain, graceMs: supervisor.drainTimeoutMs, onHandled };
    await client.runCallback(
      () =>
        delivery.handle(this.#handler, handling).then(
          (problem) => problem && supervisor.report(problem.error, delivery),
          (error: unknown) => supervisor.stopOrReport(error, delivery),
        ),
      supervisor.title,
    );
  }
}
