import { isConclaveError } from '../base/errors.js';
import { onceKey, onceLockName } from '../base/keys.js';
import { checkDuration } from '../base/numbers.js';
import { checkOptions, type Wait, type WaitOptions } from '../base/wait.js';
import type { ClientContext } from '../core/context/client-context.js';
import { perClient } from '../core/context/per-client.js';
import { withWait } from '../core/context/with-wait.js';
import type { Hold } from '../core/hold/hold.js';
import { noResponse } from '../core/hold/wait-messages.js';
import { retry } from '../store/request/retry.js';
import { OnceMutex } from './once-mutex.js';
import { Result, type WrittenResult } from './result.js';
import { ResultKey } from './result-key.js';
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
    if (options.timeoutMs !== 0) OnceMutex.mayWait(client, this.#lockName);
    const create = (): ResultKey => new ResultKey(client, this.#key);
    const result = await withWait(client, waitOptions, this.#title, (wait) =>
      resultKeys(client).use(this.#key, create, (resultKey) => this.#get({ work, keepMs, wait, resultKey })),
    );
    return result.unwrap(this.#title);
  }

  /** See `Conclave.resetOnce`. */
  async reset(options: WaitOptions): Promise<void> {
    checkOptions(options, ['timeoutMs', 'signal'], `${this.#title}: reset`);
    await this.#mutex().run((hold) => removeResult(hold, this.#key), options);
  }

  async #get(call: Call): Promise<Result> {
    const { wait, resultKey } = call;
    wait.ended.throwIfAborted(); // the client may be closed
    wait.waitReason = noResponse;
    const known = await resultKey.read(wait.ended);
    const stored = known.kv && new Result(known.kv);
    if (stored && !stored.isExpired(this.#client.runtime.wallNow())) return stored;

    wait.waitReason = `; there is no result yet: a runner holds mutex ${JSON.stringify(this.#lockName)}, or etcd is unreachable or over quota`;
    const stop = (reason: unknown): void => wait.ended.abort(reason);
    resultKey.watch(known, (written) => stop(new ResultArrived(written)), wait.ended).catch(stop);
    try {
      return new Result(await this.#runWhenFirst(call, known.kv));
    } catch (error) {
      if (error instanceof ResultArrived) return new Result(error.written);
      throw error;
    } finally {
      stop(new Error('the call has ended'));
    }
  }

  /**
   * Runs the function and stores its result, unless the wait is aborted first.
   *
   * @param expired the result that the call has already found and cannot use
   */
  #runWhenFirst(
    { work, keepMs, wait, resultKey }: Call,
    expired: WrittenResult | undefined,
  ): Promise<WrittenResult> {
    const { runtime, isForOneSession } = this.#client;
    let hasStarted = false;
    // The watch may lag, so only a read under the hold proves that the previous holder stored nothing.
    const precondition = async (): Promise<void> => {
      const { kv } = await resultKey.read(wait.ended);
      if (!kv || kv.modRevision === expired?.modRevision) return;
      resultKey.publish(kv);
      throw new ResultArrived(kv);
    };
    const runAndStore = async (hold: Hold): Promise<WrittenResult> => {
      hasStarted = true;
      const written = await storeResult(hold, this.#key, { result: await work(hold), keepMs });
      resultKey.publish(written);
      return written;
    };
    const options = { precondition, signal: wait.signal, timeoutMs: wait.immediate ? 0 : Infinity };
    return retry(runtime, () => this.#mutex().run(runAndStore, options), {
      signal: wait.ended,
      // A waiter that loses its session has done nothing yet, so it queues again under a new session.
      shouldRetry: (error) =>
        !hasStarted && !isForOneSession && isConclaveError(error, 'SESSION_LOST', 'HOLD_LOST'),
    });
  }

  #mutex(): OnceMutex {
    return new OnceMutex(this.#client, this.#lockName, this.#title);
  }
}

/** The reason with which a caller's wait is aborted when another caller's result is available. */
class ResultArrived extends Error {
  readonly written: WrittenResult;

  constructor(written: WrittenResult) {
    super('another caller stored the result');
    this.written = written;
  }
}

/** @returns undefined for Infinity @throws TypeError, RangeError */
function checkKeepMs(keepMs: number, what: string): number | undefined {
  if (checkDuration(keepMs, what) <= maxKeepMs) return keepMs;
  if (keepMs === Infinity) return undefined;
  throw new RangeError(`${what} must be at most ${maxKeepMs} (ten years) or Infinity, got ${keepMs}`);
}
