import { isConclaveError } from '../base/errors.js';
import { onceKey, onceLockName } from '../base/keys.js';
import { checkDuration } from '../base/numbers.js';
import { checkOptions, type Wait, type WaitOptions } from '../base/wait.js';
import type { ClientContext } from '../core/context/client-context.js';
import { waitError } from '../core/context/cut-off.js';
import { observedReason } from '../core/context/observed-reason.js';
import { perClient } from '../core/context/per-client.js';
import { withWait } from '../core/context/with-wait.js';
import { Acquirer } from '../lock/acquirer.js';
import { Hold } from '../core/hold/hold.js';
import { lockObservers } from '../core/hold/lock-observer.js';
import { waitQueueOf } from '../core/wait-queue/kinds.js';
import { enclosingCallbacks } from '../core/session/tasks.js';
import { exclusive } from '../core/wait-queue/ticket-spec.js';
import type { WaitQueue } from '../core/wait-queue/wait-queue.js';
import { retry } from '../store/request/retry.js';
import type { Watch } from '../store/watch/watch.js';
import { ResultKey } from './result-key.js';
import { Result, type WrittenResult } from './result.js';
import { removeResult, storeResult } from './write-result.js';

/** The options of `Conclave.once`. `timeoutMs` and `signal` limit the wait, but not a run that has started. */
export interface OnceOptions extends WaitOptions {
  /**
   * How long later calls get the result, in milliseconds from when the function returned. The runner's value
   * applies. With 0, only the callers that were already waiting get it.
   *
   * @default Infinity
   */
  readonly keepMs?: number | undefined;
}

type Work = (hold: Hold) => unknown;

/** One call of `run`. */
interface Call {
  readonly work: Work;
  readonly keepMs: number | undefined;
  readonly wait: Wait;
  readonly resultKey: ResultKey;
}

interface HoldingOptions extends WaitOptions {
  /** Runs under the hold before the callback, which does not start if this rejects. */
  readonly precondition?: () => Promise<void>;
}

/** Ten years. A larger value was probably given in the wrong unit. */
const maxKeepMs = 315_360_000_000;

const resultKeys = perClient<ResultKey>();

/**
 * A stored result, and the mutex under which it is written and deleted. Callers wait for the mutex and for
 * the result concurrently, so they leave the wait queue together when the result is written.
 */
export class Once {
  readonly #client: ClientContext;
  readonly #key: string;
  readonly #title: string;
  readonly #lockName: string;

  /** Performs no I/O. @throws TypeError, RangeError for an invalid name */
  constructor(client: ClientContext, name: string) {
    this.#client = client;
    this.#key = onceKey(client.namespace, name);
    this.#lockName = onceLockName(name);
    this.#title = `once ${JSON.stringify(name)}`;
  }

  /** See `Conclave.once`. */
  async run(work: Work, options: OnceOptions): Promise<unknown> {
    const client = this.#client;
    if (typeof work !== 'function')
      throw new TypeError(`${this.#title}: fn must be a function, got ${typeof work}`);
    checkOptions(options, ['keepMs', 'timeoutMs', 'signal'], this.#title);
    const { keepMs: givenMs = Infinity, ...waitOptions } = options;
    const keepMs = checkKeepMs(givenMs, `${this.#title}: keepMs`);
    // This call would wait for the mutex if it came before the result was stored.
    if (options.timeoutMs !== 0)
      lockObservers.get(client.runtime)?.mayWait([this.#waitQueue()], exclusive, client.runtime);
    const create = (): ResultKey => new ResultKey(client, this.#key);
    const result = await withWait(client, waitOptions, this.#title, (wait) =>
      resultKeys(client).use(this.#key, create, (resultKey) => this.#get({ work, keepMs, wait, resultKey })),
    ).catch((error: unknown) => {
      throw waitError(client, error);
    });
    return result.unwrap(this.#title);
  }

  /** See `Conclave.resetOnce`. */
  async reset(options: WaitOptions): Promise<void> {
    checkOptions(options, ['timeoutMs', 'signal'], `${this.#title}: reset`);
    await runHolding(this.#mutex(), (hold) => removeResult(hold, this.#key), options);
  }

  async #get(call: Call): Promise<Result> {
    const { wait, resultKey } = call;
    wait.ended.throwIfAborted(); // the client may be closed
    wait.setReason(observedReason(this.#client));
    const { runtime } = this.#client;
    const calledAt = runtime.wallNow();
    const known = await resultKey.read(wait.ended);
    const stored = known.kv && new Result(known.kv);
    if (stored && !stored.isExpired(Math.max(calledAt, runtime.wallNow()))) return stored;

    const stop = (reason: unknown): void => wait.ended.abort(reason);
    const offer = (written: WrittenResult): void => {
      if (written.modRevision === known.kv?.modRevision) return;
      try {
        const result = new Result(written);
        if (result.isFreshFor({ at: calledAt, revision: known.revision })) stop(new ResultArrived(result));
      } catch (error) {
        stop(error);
      }
    };
    resultKey.watch(known, offer, wait.ended).catch(stop);
    try {
      return new Result(await this.#runWhenFirst(call, offer));
    } catch (error) {
      if (error instanceof ResultArrived) return error.result;
      throw error;
    } finally {
      stop(new Error('the call has ended'));
    }
  }

  /**
   * Runs the function and stores its result, unless the wait is aborted first.
   *
   * @param offer aborts the wait if the call can use this result
   */
  #runWhenFirst(
    { work, keepMs, wait, resultKey }: Call,
    offer: (written: WrittenResult) => void,
  ): Promise<WrittenResult> {
    const { runtime, isForOneSession } = this.#client;
    let hasStarted = false;
    let reached = 0n;
    // The watch may lag, so only a read under the hold proves that the previous holder stored nothing.
    const precondition = async (): Promise<void> => {
      wait.setReason(observedReason(this.#client));
      const { kv, revision } = await resultKey.read(wait.ended);
      reached = revision;
      if (!kv) return;
      offer(kv);
      resultKey.publish(kv);
      wait.ended.throwIfAborted();
    };
    const runAndStore = async (hold: Hold): Promise<WrittenResult> => {
      hasStarted = true;
      // The revision proves to a waiter whose clock is ahead that it called before the function returned.
      const arrivals =
        keepMs === undefined
          ? undefined
          : this.#watchArrivals((at) => {
              reached = at;
            });
      // A function that hangs never reaches a `finally`, and its watches would keep the call in memory.
      enclosingCallbacks()
        .at(-1)
        ?.givenUp.whenAborted(() => {
          arrivals?.cancel();
          wait.ended.abort(new Error('the function was given up'));
          wait.end();
        });
      try {
        const result = await work(hold);
        const completion = { at: runtime.wallNow(), keepMs, ...(arrivals && { revision: Number(reached) }) };
        const written = await storeResult(hold, this.#key, { result, ...completion });
        resultKey.publish(written);
        return written;
      } finally {
        arrivals?.cancel();
      }
    };
    const options = { precondition, signal: wait.signal, timeoutMs: wait.immediate ? 0 : Infinity };
    const reason = `no result yet, waiting for mutex ${JSON.stringify(this.#lockName)}`;
    const mutex = this.#mutex((step) => wait.explainBy(step, reason));
    return retry(runtime, () => runHolding(mutex, runAndStore, options), {
      signal: wait.ended,
      // A waiter that loses its session has done nothing yet, so it queues again under a new session.
      shouldRetry: (error) =>
        !hasStarted && !isForOneSession && isConclaveError(error, 'SESSION_LOST', 'HOLD_LOST'),
    });
  }

  /** Reports the current revision, and the revision of each later ticket. Best effort. */
  #watchArrivals(onRevision: (revision: bigint) => void): Watch {
    const listener = { created: onRevision, events: onRevision, ended: (): void => {} };
    return this.#client.store.listen(this.#waitQueue().range, { exclude: ['delete'] }, listener);
  }

  #mutex(onWait?: (wait: Wait) => void): Acquirer {
    return new Acquirer(this.#client, {
      title: this.#title,
      onWait,
      waitQueues: [this.#waitQueue()],
      queuesLocally: 'until released',
      isApplicationLock: true,
    });
  }

  /** In etcd, the mutex is an ordinary mutex. */
  #waitQueue(): WaitQueue {
    return waitQueueOf(this.#client.namespace, 'mutex', this.#lockName);
  }
}

/**
 * Like `Mutex.run`, for a callback that ends with a guarded write. That write proves that the hold lasted,
 * so a failed release does not fail the call.
 */
async function runHolding<T>(
  mutex: Acquirer,
  callback: (hold: Hold) => Promise<T>,
  { precondition, ...options }: HoldingOptions,
): Promise<T> {
  const acquire = async (): Promise<Hold> => {
    const hold = await mutex.acquire(exclusive, options, (grant) => new Hold(grant));
    try {
      await precondition?.();
      return hold;
    } catch (error) {
      // The caller may have timed out, so it does not wait for the release.
      void mutex.client.track(hold[Symbol.asyncDispose]());
      throw error;
    }
  };
  let running: Promise<T> | undefined;
  try {
    return await mutex.run(
      acquire,
      (hold) => {
        running = callback(hold);
        return running;
      },
      options,
    );
  } catch (error) {
    if (running) return running;
    throw error;
  }
}

/** The reason with which a caller's wait is aborted when another caller's result is available. */
class ResultArrived extends Error {
  readonly result: Result;

  constructor(result: Result) {
    super('another caller stored the result');
    this.result = result;
  }
}

/** @returns undefined for Infinity @throws TypeError, RangeError */
function checkKeepMs(keepMs: number, what: string): number | undefined {
  if (checkDuration(keepMs, what) <= maxKeepMs) return keepMs;
  if (keepMs === Infinity) return undefined;
  throw new RangeError(`${what} must be at most ${maxKeepMs} (ten years) or Infinity, got ${keepMs}`);
}
