import { type Batched, Batcher } from '../../base/batcher.js';
import type { Signal } from '../../base/cancellation.js';
import { isConclaveError } from '../../base/errors.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { isTransient } from '../../core/context/is-transient.js';
import type { Rate } from '../../core/rate-tokens/rate.js';
import type { TokenWaitQueueSpec } from '../../core/rate-tokens/token-wait-queue.js';
import { TokenSupply } from '../../core/rate-tokens/token-supply.js';
import { withBacklogTimeout, withStoreTimeout } from '../../core/context/with-store-timeout.js';
import { retry } from '../../store/request/retry.js';

/** A call that takes tokens without waiting. */
interface Attempt {
  readonly tokens: number;
  readonly signal: Signal | undefined;
}

/** The tokens and the pending calls that the rate limiters of one name and rate share. */
export class TokenSource {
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
    const { prefix: key, title: what } = this.#waitQueue;
    return withBacklogTimeout(this.#client, { key, what }, (wait) => {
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
      return await withStoreTimeout(client, this.#waitQueue.title, (wait) => {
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
