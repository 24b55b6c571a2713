import { AsyncResource } from 'node:async_hooks';
import { report } from '../../base/diagnostics.js';
import { isConclaveError } from '../../base/errors.js';
import { inOwnContext } from '../../base/in-own-context.js';
import { checkIntegerRange } from '../../base/numbers.js';
import { outsideCallbacks } from '../../base/outside-callbacks.js';
import { keepProcessAlive, sleep } from '../../base/runtime.js';
import { abortWith, checkOptions, checkTimeout, raceSignal, settledWithin, Wait } from '../../base/wait.js';
import { isTransient } from '../../hold/is-transient.js';
import { checkRate, type Rate, TokenSupply } from '../../hold/token-supply.js';
import { isSpaceExceeded } from '../../store/request/outcome.js';
import { backoffMs, restartBackoff } from '../../store/request/retry.js';
import type { QueueContext } from '../model/context.js';
import { StartToken } from './at-rate.js';
import type { Delivery } from './delivery.js';
import type { WorkerSlot } from './receive-call.js';

export interface WorkOptions {
  /** The maximum number of jobs that this call runs concurrently. @default 1 */
  readonly concurrency?: number;
  /** Limits how often jobs start, across all processes that specify the same rate. @default no limit */
  readonly rate?: Rate;
  /** Stops the worker when it aborts. @default never */
  readonly signal?: AbortSignal | undefined;
  /**
   * How long to wait for a handler to stop, in milliseconds, after `signal` aborts or its job is canceled,
   * lost or timed out. After this time, `work` continues without the handler, or returns.
   *
   * @default 10000
   */
  readonly drainTimeoutMs?: number;
  /**
   * Called with the errors that handlers throw, and with other errors that do not stop the worker. These
   * include a job that cannot be settled, a result that cannot be stored, and etcd being over quota. If
   * `onError` throws, `work` stops and rejects with that error.
   */
  readonly onError?: (error: unknown, delivery?: Delivery) => void;
}

export const knownOptions: readonly (keyof WorkOptions)[] = [
  'concurrency',
  'rate',
  'signal',
  'drainTimeoutMs',
  'onError',
];
export const defaultDrainTimeoutMs = 10_000;

/** The minimum interval between reports that etcd is over quota, unless a job was claimed in between. */
const quotaReportMs = 60_000;

/** Claims the next job for a slot. */
export type Receive<T> = (
  options: { readonly signal: AbortSignal },
  slot: WorkerSlot,
) => Promise<Delivery<T>>;

type Handler<T> = (delivery: Delivery<T>) => unknown;

/** Implements `Queue.work`. */
export async function work<T>(
  context: QueueContext,
  receive: Receive<T>,
  handler: Handler<T>,
  options: WorkOptions,
): Promise<void> {
  const { connection, layout } = context;
  const title = `${layout.title}: work`;
  checkOptions(options, knownOptions, title);
  const { concurrency = 1, signal, drainTimeoutMs = defaultDrainTimeoutMs, onError } = options;
  checkIntegerRange(concurrency, 'concurrency');
  checkTimeout(drainTimeoutMs, 'drainTimeoutMs');
  if (typeof handler !== 'function')
    throw new TypeError(
      `${title} requires a function or a module URL, such as new URL('./handler.js', import.meta.url) or pathToFileURL(path)`,
    );
  if (onError !== undefined && typeof onError !== 'function')
    throw new TypeError('onError must be a function');
  const worker = new Worker(context, receive, handler, options);
  connection.closing.throwIfAborted();
  if (signal?.aborted) return;

  const { runtime } = connection;
  const lifetime = Wait.start(runtime, { signal }, title);
  const keepAlive = keepProcessAlive(runtime);
  lifetime.abortOn(connection.closing);
  abortWith(worker.stop, lifetime.signal);
  const slots = Array.from({ length: concurrency }, () => worker.runSlot());
  try {
    await raceSignal(Promise.all(slots), worker.stop.signal);
  } catch (error) {
    // A handler that outlasts this wait still settles its job. `close` may cut the wait short.
    const drained = raceSignal(Promise.allSettled(slots), connection.closed);
    await settledWithin(runtime, drained, drainTimeoutMs);
    if (!signal?.aborted || error !== signal.reason) throw error;
  } finally {
    keepAlive.cancel();
    lifetime.end();
  }
}

/** The state that the slots of one `work` call share. */
class Worker<T> {
  /** Aborts with the caller's signal, on close, or with an error that stops all slots. */
  readonly stop = new AbortController();
  readonly #context: QueueContext;
  readonly #receive: Receive<T>;
  readonly #handler: Handler<T>;
  readonly #options: WorkOptions;
  readonly #tokens: TokenSupply | undefined;
  #quotaReportedAt = -Infinity;

  /** @throws TypeError, RangeError for an invalid rate */
  constructor(context: QueueContext, receive: Receive<T>, handler: Handler<T>, options: WorkOptions) {
    const { connection, layout } = context;
    this.#context = context;
    this.#receive = receive;
    this.#handler = (delivery) => inOwnContext(() => handler(delivery));
    this.#options = options;
    const title = `${layout.title}: rate`;
    if (options.rate !== undefined)
      this.#tokens = new TokenSupply(connection, checkRate(options.rate, title), {
        prefix: layout.rate,
        title,
      });
  }

  /** Runs jobs sequentially until `stop` aborts. Never rejects. */
  async runSlot(): Promise<void> {
    const { connection } = this.#context;
    const { signal } = this.stop;
    const isStopped = (): boolean => signal.aborted;
    const token = this.#tokens && new StartToken(connection, this.#tokens);
    // The consumer is shared, so it runs in the async context of whichever call started it.
    const onError = AsyncResource.bind((error: unknown) => this.#reportWhileWaiting(error));
    const receive = (): Promise<Delivery<T>> => this.#receive({ signal }, { token, onError });
    /** The next job, requested while the previous one is being settled, so that one request does both. */
    let next: Promise<Delivery<T>> | undefined;
    const onHandled = (): void => {
      if (isStopped()) return;
      outsideCallbacks(() => void (next = receive()));
      next?.catch(() => {}); // handled in the next iteration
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
        this.#quotaReportedAt = -Infinity;
        // Nothing may be awaited between spending the token and starting the handler.
        if (!token || token.spend() || (await token.spendLate(signal, delivery.signal)))
          await this.#handle(delivery, onHandled);
        else await delivery[Symbol.asyncDispose]();
      } catch (error) {
        if (isStopped()) break;
        if (this.#isFatal(error, delivery)) this.stop.abort(error);
        else this.#report(error, delivery);
        // Do not back off after a lost delivery, or if the next job may already be claimed.
        if (next || isConclaveError(error, 'HOLD_LOST')) continue;
        token?.refund();
        const delayMs = backoffMs(connection.runtime, failures++, restartBackoff);
        await sleep(connection.runtime, delayMs, { signal }).catch(() => {});
      }
    }
    token?.refund();
    await next?.then(
      (unwanted) => unwanted[Symbol.asyncDispose](),
      () => {},
    );
  }

  async #handle(delivery: Delivery<T>, onHandled: () => void): Promise<void> {
    const { connection, layout } = this.#context;
    const { drainTimeoutMs: graceMs = defaultDrainTimeoutMs } = this.#options;
    const handling = { ending: this.stop.signal, graceMs, onHandled };
    const trouble = await connection.runCallback(() => delivery.handle(this.#handler, handling));
    if (!trouble) return;
    const { error, hasFailed } = trouble;
    const { id, attempt } = delivery;
    if (hasFailed) report('conclave:job-failed', () => ({ queue: layout.title, id, attempt, error }));
    this.#report(error, delivery);
  }

  /** Checks whether an error stops the worker. An error that concerns only one delivery never does. */
  #isFatal(error: unknown, delivery: Delivery<T> | undefined): boolean {
    if (delivery && !isConclaveError(error, 'AUTH', 'CLOSED', 'SESSION_LOST')) return false;
    return !isTransient(this.#context.connection, error, 'HOLD_LOST', 'CONFLICT');
  }

  #reportWhileWaiting(error: unknown): void {
    if (isSpaceExceeded(error)) {
      const now = this.#context.connection.runtime.now();
      if (now - this.#quotaReportedAt < quotaReportMs) return;
      this.#quotaReportedAt = now;
    }
    outsideCallbacks(() => this.#report(error));
  }

  #report(error: unknown, delivery?: Delivery<T>): void {
    const { onError } = this.#options;
    try {
      inOwnContext(() => onError?.(error, delivery));
    } catch (thrown) {
      this.stop.abort(thrown);
    }
  }
}
