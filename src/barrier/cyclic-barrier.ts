import type { WaitOptions } from '../base/wait.js';
import type { Place } from '../base/keys.js';
import type { Connection } from '../hold/client-context.js';
import { leaveLine } from '../line/remove-ticket.js';
import { type BarrierProgress, Arrival } from './arrival.js';
import { type BarrierOptions, checkParties } from './options.js';

/** A round that has tripped, for one of its parties. */
export interface BarrierRound {
  /** The number of the round, a revision of the store: the same for all its parties, and larger than in every earlier round. */
  readonly round: bigint;
  /** The position of this party in the order of arrival, from 0. */
  readonly index: number;
}

/**
 * A meeting point for all processes that use the same name: each waits until `parties` have arrived. Then all of them go on,
 * and the next arrivals form another round.
 *
 * Guarantees:
 * - No party passes before all parties of its round were waiting at one revision of the store.
 * - The outcome of a round is written once: it is the same for all its parties, also for those who hear of it late.
 * - If a party dies while it waits and another one sees that, all parties of the round get `BrokenBarrierError`. A party that
 *   gives up (timeout, signal, close) breaks nothing: another may take its place.
 * - More than `parties` may arrive: the first ones, in the order of their tickets, pass; the others belong to the next round.
 *
 * Several parties may be in one process. If no other party sees a death, because all were cut off at that moment, it breaks
 * nothing, and the round waits for one more party.
 */
export class CyclicBarrier {
  readonly #arrival: Arrival;

  /** @internal No I/O. @throws TypeError, RangeError for a bad name or number of parties */
  constructor(connection: Connection, place: Place, options: BarrierOptions) {
    this.#arrival = new Arrival(connection, place, {
      kind: 'cyclic barrier',
      parties: checkParties(options),
    });
  }

  /**
   * Waits until all parties have arrived. One round trip and a watch; for the last party, two round trips and no watch.
   *
   * A party that gives up does not count. If the round trips before that reaches the store, this resolves all the same. Only if
   * the store does not answer within the time of one request, this rejects without knowing.
   *
   * @throws BrokenBarrierError if a party has died; ConflictError if others name another number of parties
   * @throws WaitTimeoutError; the signal's reason; SessionLostError; ClosedError; AuthError; TypeError, RangeError for bad
   * options, before anything is sent
   */
  async wait(options: WaitOptions = {}): Promise<BarrierRound> {
    return this.#arrival.enter(options, ({ ticket, result: { round, index } }) => {
      ticket.session.runInBackground(leaveLine(ticket));
      return { round, index };
    });
  }

  /**
   * The number of parties that have arrived: the current one, then each new one, in order. Starts at 0 again when a round has
   * tripped or is broken. Never the same number twice in a row.
   *
   * @throws the signal's reason; ClosedError; AuthError
   */
  async *observe(
    options: { readonly signal?: AbortSignal | undefined } = {},
  ): AsyncGenerator<BarrierProgress, void, undefined> {
    yield* this.#arrival.progress(options);
  }
}
