import { linePrefix } from '../base/keys.js';
import { checkWholeNumber } from '../base/numbers.js';
import { checkOptions, type WaitOptions } from '../base/wait.js';
import type { Connection } from '../hold/client-context.js';
import { checkRate, type Rate, TokenSupply } from '../hold/token-supply.js';
import { withStoreTimeout } from '../hold/with-store-timeout.js';
import { withWait } from '../hold/with-wait.js';

export interface TakeOptions extends WaitOptions {
  /** How many to take, all or none. @default 1 */
  readonly tokens?: number;
}

/**
 * A limit on how often something is done, shared by every process that uses the same name: a token for each time, and at most `max`
 * tokens in any span of `perMs`, wherever it begins.
 *
 * Guarantees:
 * - There is no burst at the edges of a window, for there are no windows.
 * - It holds over restarts and crashes, and whatever time the clocks of the processes show.
 * - A process takes up to a fifth of the tokens with one ticket: the store is not written to for each of them.
 *
 * Not guaranteed: that all of `max` can be used. A process may have taken tokens that it does not need, for up to a fifth of `perMs`;
 * after a crash they come back when its lease has run out. Nor is the limit stored: each program brings its own, so give the same
 * everywhere; while they differ, each keeps to its own.
 *
 * Use one `RateLimiter` object for a name and process: its calls share tickets.
 */
export class RateLimiter {
  readonly #connection: Connection;
  readonly #title: string;
  readonly #max: number;
  readonly #supply: TokenSupply;

  /** @internal No I/O. @throws TypeError, RangeError for a bad name or rate */
  constructor(connection: Connection, name: string, rate: Rate) {
    const prefix = linePrefix(connection.namespace, 'rate', name);
    const title = `rate limiter ${JSON.stringify(name)}`;
    const { max, perMs } = checkRate(rate, title);
    this.#connection = connection;
    this.#title = title;
    this.#max = max;
    this.#supply = new TokenSupply(connection, { max, perMs }, { prefix, title });
  }

  /**
   * Waits for a token. Do what it is for right after that. Mostly no round trip; three for the first one of a block.
   *
   * @throws RangeError for more tokens than `max`; WaitTimeoutError, the signal's reason, ClosedError: no token was taken; AuthError
   */
  async take(options: TakeOptions = {}): Promise<void> {
    const { tokens, ...wait } = this.#checked(options, ['tokens', 'timeoutMs', 'signal']);
    if (wait.timeoutMs !== 0)
      return withWait(this.#connection, wait, this.#title, (over) => this.#supply.take(tokens, over));
    return withWait(this.#connection, wait, this.#title, async (over) => {
      if (await this.#supply.tryToTake(tokens, over)) return;
      over.obstacle = '; the rate is used up';
      throw over.timeout();
    });
  }

  /**
   * Takes a token if there is one and nobody waits.
   *
   * @returns false if there is none @throws UnavailableError if the store does not answer; otherwise as `take`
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
    checkWholeNumber(tokens, `${this.#title}: tokens`);
    if (tokens > this.#max)
      throw new RangeError(
        `${this.#title}: ${tokens} tokens are more than the ${this.#max} that there are at a time`,
      );
    return { ...options, tokens };
  }
}
