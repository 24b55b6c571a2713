import { linePrefix } from '../base/keys.js';
import { checkIntegerRange } from '../base/numbers.js';
import { checkOptions, type WaitOptions } from '../base/wait.js';
import type { ClientContext } from '../hold/client-context.js';
import { checkRate, type Rate, TokenSupply } from '../hold/token-supply.js';
import { withStoreTimeout } from '../hold/with-store-timeout.js';
import { withWait } from '../hold/with-wait.js';

export interface TakeOptions extends WaitOptions {
  /** The number of tokens to take. Either all of them are taken or none. @default 1 */
  readonly tokens?: number;
}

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
 * The full rate of `max` may not be reachable. A process can keep reserved tokens that it does not need for
 * up to a fifth of `perMs`. If it crashes, its tokens become available when their lease expires.
 *
 * The rate is not stored in etcd, so configure the same rate in every client. While the rates differ, each
 * client enforces its own.
 *
 * Use one `RateLimiter` object per name in each process, because only calls on the same object share reserved
 * blocks.
 */
export class RateLimiter {
  readonly #connection: ClientContext;
  readonly #title: string;
  readonly #max: number;
  readonly #supply: TokenSupply;

  /** @internal Performs no I/O. @throws TypeError, RangeError for an invalid name or rate */
  constructor(connection: ClientContext, name: string, rate: Rate) {
    const prefix = linePrefix(connection.namespace, 'rate', name);
    const title = `rate limiter ${JSON.stringify(name)}`;
    const { max, perMs } = checkRate(rate, title);
    this.#connection = connection;
    this.#title = title;
    this.#max = max;
    this.#supply = new TokenSupply(connection, { max, perMs }, { prefix, title });
  }

  /**
   * Waits for a token. Perform the rate-limited operation right after this resolves. Most calls need no round
   * trip; the first token of each reserved block needs three.
   *
   * @throws RangeError if `tokens` exceeds `max`
   * @throws WaitTimeoutError, ClosedError or the signal's reason, in which case no token was taken
   * @throws AuthError
   */
  async take(options: TakeOptions = {}): Promise<void> {
    const { tokens, ...wait } = this.#checked(options, ['tokens', 'timeoutMs', 'signal']);
    if (wait.timeoutMs !== 0)
      return withWait(this.#connection, wait, this.#title, (call) => this.#supply.take(tokens, call));
    return withWait(this.#connection, wait, this.#title, async (call) => {
      if (await this.#supply.tryToTake(tokens, call)) return;
      call.waitReason = '; the rate limit is exhausted';
      throw call.timeout();
    });
  }

  /**
   * Takes a token if one is available and no other caller is waiting.
   *
   * @returns false if no token is available
   * @throws UnavailableError if etcd does not respond, and otherwise the same errors as `take`
   */
  async tryTake(options: Pick<TakeOptions, 'tokens'> = {}): Promise<boolean> {
    const { tokens } = this.#checked(options, ['tokens']);
    return withStoreTimeout(this.#connection, this.#title, (wait) => this.#supply.tryToTake(tokens, wait));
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
