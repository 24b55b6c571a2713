import { type Batched, Batcher } from '../../base/batcher.js';
import type { Signal } from '../../base/cancellation.js';
import { isConclaveError } from '../../base/errors.js';
import { waitQueuePrefix } from '../../base/keys.js';
import { checkIntegerRange } from '../../base/numbers.js';
import { checkOptions, checkSignal, type Wait, type WaitOptions } from '../../base/wait.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { isTransient } from '../../core/context/is-transient.js';
import { keepRecent, type PerClient, perClient } from '../../core/context/per-client.js';
import { withBacklogTimeout, withStoreTimeout } from '../../core/context/with-store-timeout.js';
import { withWait } from '../../core/context/with-wait.js';
import { checkRate, type Rate } from '../../core/rate-tokens/rate.js';
import { TokenSupply } from '../../core/rate-tokens/token-supply.js';
import type { TokenWaitQueueSpec } from '../../core/rate-tokens/token-wait-queue.js';
import { retry } from '../../store/request/retry.js';

export interface TakeOptions extends WaitOptions {
  /** The number of tokens to take. Either all of them are taken or none. @default 1 */
  readonly tokens?: number | undefined;
}

/** @internal The sources, by rate and key prefix. */
export const tokenSources: PerClient<TokenSource> = perClient(keepRecent);

/**
 * A distributed rate limiter, shared by every process that uses the same name. Each operation takes a token,
 * and at most `max` tokens are issued in any sliding window of `perMs` milliseconds.
 *
 * Guarantees:
 *
 * - There are no fixed windows, so there is no burst at a window boundary.
 * - The limit holds across restarts and crashes, and does not depend on synchronized clocks.
 * - A process reserves a block of up to a fifth of the tokens with one key, so it does not write to etcd for
 *   every token.
 *
 * Callers that keep waiting typically get 95 to 98% of the rate. A process can keep reserved tokens that it
 * does not need for up to a fifth of `perMs`. If it crashes, its tokens become available about half a window
 * late.
 *
 * The rate is not stored in etcd, so configure the same rate in every client. While the rates differ, each
 * client enforces its own, and counts the tokens of another rate for the shorter of the two windows.
 *
 * Within one Conclave, the objects with the same name and rate share their reserved tokens and their
 * requests.
 */
export class RateLimiter {
  readonly #client: ClientContext;
  readonly #title: string;
  readonly #max: number;
  readonly #sourceName: string;
  /** The source that this object last used. It keeps its tokens if the client forgets the name. */
  #source: TokenSource;

  /** @internal Performs no I/O. @throws TypeError, RangeError for an invalid name or rate */
  constructor(client: ClientContext, name: string, rate: Rate) {
    const prefix = waitQueuePrefix(client.namespace, 'rate', name);
    const title = `rate limiter ${JSON.stringify(name)}`;
    const { max, perMs } = checkRate(rate, title);
    this.#client = client;
    this.#title = title;
    this.#max = max;
    this.#sourceName = `${max} ${perMs} ${prefix}`;
    this.#source = new TokenSource(client, { max, perMs }, { prefix, title });
  }

  /**
   * Waits for a token. Perform the rate-limited operation right after this resolves. Most calls need no round
   * trip; the first token of each reserved block needs three.
   *
   * @example
   * await limiter.take({ signal });
   * await callApi({ signal });
   * @throws RangeError if `tokens` exceeds `max`
   * @throws WaitTimeoutError, ClosedError or the signal's reason, in which case no token was taken
   * @throws AuthError; SessionLostError on a Conclave that has only one session
   */
  async take(options: TakeOptions = {}): Promise<void> {
    const { tokens, ...wait } = this.#checked(options, ['tokens', 'timeoutMs', 'signal']);
    return this.#withSource((source) =>
      withWait(this.#client, wait, this.#title, (call) =>
        call.immediate ? this.#takeImmediately(source, tokens, call) : source.supply.take(tokens, call),
      ),
    );
  }

  /** Implements `timeoutMs: 0`, which fails with the same error as a longer timeout. */
  async #takeImmediately(source: TokenSource, tokens: number, call: Wait): Promise<void> {
    try {
      if (await call.race(source.tryTake(tokens, call.ended))) return;
      call.setReason(source.supply.describeShortage('the rate limit'));
    } catch (error) {
      call.ended.throwIfAborted();
      if (!isTransient(this.#client, error)) throw error;
      call.setReason(String(error));
    }
    throw call.timeout();
  }

  /**
   * Takes a token if one is available and no other caller is waiting. Like `take`, it reserves blocks, so
   * most successful calls need no round trip. A call that returns false costs one read.
   *
   * @example
   * if (await limiter.tryTake()) await callApi({ signal });
   * @returns false if no token is available
   * @throws RangeError if `tokens` exceeds `max`
   * @throws UnavailableError if etcd does not respond; ResourceExhaustedError if it is over quota
   * @throws the signal's reason; ClosedError; AuthError; SessionLostError on a Conclave that has only one session
   */
  async tryTake(options: Pick<TakeOptions, 'tokens' | 'signal'> = {}): Promise<boolean> {
    const { tokens } = this.#checked(options, ['tokens', 'signal']);
    const signal = checkSignal(options, this.#title);
    return this.#withSource((source) => source.tryTake(tokens, signal));
  }

  #withSource<T>(work: (source: TokenSource) => Promise<T>): Promise<T> {
    return tokenSources(this.#client).use(
      this.#sourceName,
      () => this.#source,
      (shared) => {
        this.#source = shared;
        return work(shared);
      },
    );
  }

  #checked<Options extends Pick<TakeOptions, 'tokens'>>(
    options: Options,
    known: readonly string[],
  ): Options & { readonly tokens: number } {
    checkOptions(options, known, this.#title);
    const { tokens = 1 } = options;
    checkIntegerRange(tokens, `${this.#title}: tokens`);
    if (tokens > this.#max)
      throw new RangeError(`${this.#title}: cannot take ${tokens} tokens, because max is ${this.#max}`);
    return { ...options, tokens };
  }
}

/** A call that takes tokens without waiting. */
interface Attempt {
  readonly tokens: number;
  readonly signal: Signal | undefined;
}

/** The tokens and the pending calls that the rate limiters of one name and rate share. */
class TokenSource {
  readonly supply: TokenSupply;
  readonly #client: ClientContext;
  readonly #waitQueue: TokenWaitQueueSpec;
  readonly #attempts = new Batcher<Attempt, boolean>((batch) => this.#serve(batch));

  constructor(client: ClientContext, rate: Rate, waitQueue: TokenWaitQueueSpec) {
    this.supply = new TokenSupply(client, rate, waitQueue);
    this.#client = client;
    this.#waitQueue = waitQueue;
  }

  /**
   * Takes tokens if they are available. Concurrent calls share their requests.
   *
   * @param signal rejects the call, after which no token is taken for it
   */
  async tryTake(tokens: number, signal?: Signal): Promise<boolean> {
    this.#client.closing.throwIfAborted();
    if (this.supply.takeReserved(tokens)) return true;
    const { prefix: key, title } = this.#waitQueue;
    return withBacklogTimeout(this.#client, { key, what: `${title}: tryTake` }, (wait) => {
      if (signal) wait.abortOn(signal);
      return wait.race(this.#attempts.add({ tokens, signal }, wait));
    });
  }

  async #serve(attempts: readonly Batched<Attempt, boolean>[]): Promise<void> {
    let wanted = attempts.reduce((sum, { input }) => sum + input.tokens, 0);
    /** The lowest number of tokens that was unavailable while these attempts were pending. */
    let tooMany = Infinity;
    for (const { input, wait, resolve } of attempts) {
      const { tokens } = input;
      const isTaken =
        tokens < tooMany &&
        !wait.ended.aborted &&
        (this.supply.takeReserved(tokens) || (await this.#requestTokens(input, wanted)));
      if (!isTaken && !wait.ended.aborted) tooMany = Math.min(tooMany, tokens);
      wanted -= tokens;
      resolve(isTaken);
    }
  }

  /** Has a timeout of its own, because after an outage under load, the oldest call is always about to expire. */
  async #requestTokens({ tokens, signal }: Attempt, wanted: number): Promise<boolean> {
    const client = this.#client;
    try {
      return await withStoreTimeout(client, `${this.#waitQueue.title}: tryTake`, (wait) => {
        if (signal) wait.abortOn(signal);
        return retry(client.runtime, () => this.supply.tryTake(tokens, wanted, wait), {
          signal: wait.ended,
          // A lost session, lease, ticket or response spoils only one attempt.
          shouldRetry: (error) =>
            isTransient(client, error, 'CONFLICT', 'NOT_FOUND') &&
            !isConclaveError(error, 'UNAVAILABLE', 'RESOURCE_EXHAUSTED'),
        });
      });
    } catch (error) {
      if (signal?.aborted) return false; // the other attempts of the batch continue
      throw error;
    }
  }
}
