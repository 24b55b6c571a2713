import { report } from '../../base/diagnostics.js';
import { isConclaveError } from '../../base/errors.js';
import { keepProcessAlive, sleep } from '../../base/runtime.js';
import { isTransient } from '../../hold/is-transient.js';
import { outsideCallbacks } from '../../base/outside-callbacks.js';
import { abortWith, checkOptions, checkTimeout, raceSignal, settledWithin, Wait } from '../../base/wait.js';
import type { ClientContext } from '../../hold/client-context.js';
import type { Rate } from '../../hold/token-supply.js';
import { backoffMs, restartBackoff } from '../../store/request/retry.js';
import type { Delivery } from './delivery.js';
import { checkIntegerRange } from '../../base/numbers.js';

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
   * Called with the errors that handlers throw, and with other errors that do not stop the worker. It is also
   * called if a job completes but its result cannot be stored.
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

/** Takes the next job. @param onRefused called with what the schema has against a job that was taken meanwhile */
export type Receive<T> = (
  options: { readonly signal: AbortSignal },
  onRefused: (error: unknown) => void,
) => Promise<Delivery<T>>;

/** See `Queue.work`. */
export async function work<T>(
  connection: ClientContext,
  /** For messages: `queue "emails"`. */
  queue: string,
  receive: Receive<T>,
  handler: (delivery: Delivery<T>) => unknown,
  options: WorkOptions,
): Promise<void> {
  const title = `${queue}: work`;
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
  connection.closing.throwIfAborted();
  if (signal?.aborted) return;

  const { runtime } = connection;
  const life = Wait.start(runtime, { signal }, title);
  const keeper = keepProcessAlive(runtime);
  life.abortOn(connection.closing);
  /** Aborts with `signal`, and also when one of the workers fails for good: the others stop then. */
  const over = new AbortController();
  abortWith(over, life.signal);
  const isOver = (): boolean => over.signal.aborted;
  const tell = (error: unknown, delivery?: Delivery<T>): void => onError?.(error, delivery);
  /** What `onError` throws ends the work. */
  const tellOrEnd = (error: unknown, delivery?: Delivery<T>): void => {
    try {
      tell(error, delivery);
    } catch (why) {
      over.abort(why);
    }
  };
  const receiveNext = (): Promise<Delivery<T>> =>
    receive({ signal: over.signal }, (error) => outsideCallbacks(() => tellOrEnd(error)));
  /** Works on one job after the other until `over` aborts. */
  const workInTurn = async (): Promise<void> => {
    let failures = 0;
    /** Taken while the job before is settled: one request does both. */
    let next: Promise<Delivery<T>> | undefined;
    const onHandled = (): void => {
      if (isOver()) return;
      outsideCallbacks(() => void (next = receiveNext()));
      next?.catch(() => {}); // until its turn comes
    };
    const takeNext = (): Promise<Delivery<T>> => {
      const taken = next;
      next = undefined;
      return taken ?? receiveNext();
    };
    const handling = { ending: over.signal, graceMs: drainTimeoutMs, onHandled };
    while (!isOver()) {
      let delivery: Delivery<T> | undefined;
      try {
        const taken = (delivery = await takeNext());
        failures = 0;
        const trouble = await connection.runCallback(() => taken.handle(handler, handling));
        if (trouble) {
          const { error, hasFailed } = trouble;
          const { id, attempt } = taken;
          if (hasFailed) report('conclave:job-failed', () => ({ queue, id, attempt, error }));
          tell(error, taken);
        }
      } catch (error) {
        if (isOver()) break;
        if (!isTransient(connection, error, 'HOLD_LOST', 'CONFLICT')) {
          over.abort(error);
          break;
        }
        tellOrEnd(error, delivery);
        if (isOver()) break;
        failures++;
        // A lost delivery is no reason to wait before the next one, which may be here already.
        if (next || isConclaveError(error, 'HOLD_LOST')) continue;
        const delayMs = backoffMs(runtime, failures - 1, restartBackoff);
        await sleep(runtime, delayMs, { signal: over.signal }).catch(() => {});
      }
    }
    await next?.then(
      (unwanted) => unwanted[Symbol.asyncDispose](),
      () => {},
    );
  };

  const workers = Array.from({ length: concurrency }, workInTurn);
  try {
    await raceSignal(Promise.all(workers), over.signal);
  } catch (error) {
    // Stopped. A handler that runs longer than this still settles its job when it ends. `close` may end this wait earlier.
    const drained = raceSignal(Promise.allSettled(workers), connection.closed);
    await settledWithin(runtime, drained, drainTimeoutMs);
    if (!signal?.aborted || error !== signal.reason) throw error;
  } finally {
    keeper.cancel();
    life.end();
  }
}
