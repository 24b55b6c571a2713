import { type Batched, Batcher } from '../base/batcher.js';
import type { ClientContext } from '../hold/client-context.js';
import { type Rate, TokenSupply } from '../hold/token-supply.js';
import { withStoreTimeout } from '../hold/with-store-timeout.js';

/** A call of `tryTake`. Its input is the number of tokens. */
type Attempt = Batched<number, boolean>;

/** The tokens and the pending calls that the rate limiters of one name and rate share. */
export class TokenSource {
  readonly supply: TokenSupply;
  readonly #connection: ClientContext;
  readonly #title: string;
  readonly #max: number;
  readonly #attempts = new Batcher<number, boolean>(async (batch) => {
    await this.#serve(batch, Infinity);
  });

  constructor(connection: ClientContext, rate: Rate, line: { prefix: string; title: string }) {
    this.supply = new TokenSupply(connection, rate, line);
    this.#connection = connection;
    this.#title = line.title;
    this.#max = rate.max;
  }

  /** Takes tokens if they are available. Concurrent calls share a ticket. */
  async tryTake(tokens: number): Promise<boolean> {
    this.#connection.closing.throwIfAborted();
    return this.supply.takeReserved(tokens) || this.#attempts.add(tokens);
  }

  /**
   * Takes the tokens of all attempts together. If too few are left, it tries each half in order.
   *
   * @param tooMany a number of tokens that was unavailable while these attempts were pending
   * @returns the lowest such number
   */
  async #serve(attempts: readonly Attempt[], tooMany: number): Promise<number> {
    const tokens = attempts.reduce((sum, { input }) => sum + input, 0);
    const isTaken = tokens < tooMany && tokens <= this.#max && (await this.#tryToTake(tokens));
    const lowest = isTaken ? tooMany : Math.min(tooMany, tokens);
    if (isTaken || attempts.length === 1) {
      for (const { resolve } of attempts) resolve(isTaken);
      return lowest;
    }
    const half = Math.ceil(attempts.length / 2);
    return this.#serve(attempts.slice(half), await this.#serve(attempts.slice(0, half), lowest));
  }

  #tryToTake(tokens: number): Promise<boolean> {
    return withStoreTimeout(this.#connection, this.#title, (wait) => this.supply.tryToTake(tokens, wait));
  }
}
