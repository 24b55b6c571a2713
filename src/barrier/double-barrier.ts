import type { WaitOptions } from '../base/wait.js';
import type { Place } from '../base/keys.js';
import type { Connection } from '../hold/client-context.js';
import { type BarrierProgress, Arrival } from './arrival.js';
import { type BarrierOptions, checkParties } from './options.js';
import { BarrierEntry } from './barrier-entry.js';

/**
 * A section that `parties` processes, or tasks, enter together and leave together: nobody is inside before all have arrived,
 * and nobody is done before all have left.
 *
 * Guarantees:
 * - No party enters before all parties of the round were waiting at one revision of the store.
 * - The outcome of a round is written once: it is the same for all its parties, also for those who hear of it late.
 * - `leave` resolves when all parties of the round have left. If one died inside, or gave up waiting for the others to leave,
 *   it rejects with `BrokenBarrierError`, even if nobody saw that happen.
 * - If a party dies while it waits to enter and another one sees that, all parties of the round get `BrokenBarrierError`. A
 *   party that gives up (timeout, signal, close) breaks nothing: another may take its place. The next round starts clean.
 * - Parties beyond the expected number, and all that arrive while a round is inside, get a `ConflictError` at once.
 *
 * Several parties may be in one process. If no other party sees a death before the round trips, because all were cut off at
 * that moment, it breaks nothing, and the round waits for one more party.
 */
export class DoubleBarrier {
  readonly #arrival: Arrival;

  /** @internal No I/O. @throws TypeError, RangeError for a bad name or number of parties */
  constructor(connection: Connection, place: Place, options: BarrierOptions) {
    this.#arrival = new Arrival(connection, place, {
      kind: 'double barrier',
      parties: checkParties(options),
    });
  }

  /**
   * Waits until all parties have arrived. One round trip and a watch; for the last party, two round trips and no watch.
   *
   * A party that gives up does not count. If the round trips before that reaches the store, this resolves all the same. Only if
   * the store does not answer within the time of one request, this rejects without knowing. If the party is inside by then, it
   * has died as far as the others can tell.
   *
   * @throws BrokenBarrierError if a party has died; ConflictError if all parties have arrived already, if the previous round is
   * still inside, or if others name another number of parties
   * @throws WaitTimeoutError; the signal's reason; SessionLostError; ClosedError; AuthError; TypeError, RangeError for bad
   * options, before anything is sent
   */
  async enter(options: WaitOptions = {}): Promise<BarrierEntry> {
    return this.#arrival.enter(options, (entered) => new BarrierEntry(this.#arrival, entered));
  }

  /**
   * Enters, runs `work`, leaves whether or not it succeeded, and waits for the others to leave. Always waits for `work`.
   * `timeoutMs` limits only the wait to enter; `signal` also ends the wait for the others to leave.
   *
   * @throws what `enter` throws; the error of `work`; otherwise what `leave` throws
   */
  async run<T>(work: (entry: BarrierEntry) => T | Promise<T>, options: WaitOptions = {}): Promise<T> {
    if (typeof work !== 'function') throw new TypeError('run needs a function');
    const { connection } = this.#arrival;
    // Starts in the same turn in which the party enters, so that `close` knows of the callback.
    const { running } = await this.#arrival.enter(options, (entered) => ({
      running: connection.runCallback(() =>
        new BarrierEntry(this.#arrival, entered).during(work, options.signal),
      ),
    }));
    return running;
  }

  /**
   * The number of parties that have arrived: the current one, then each new one, in order. Starts at 0 again when all are
   * inside or the round is broken. Never the same number twice in a row.
   *
   * @throws the signal's reason; ClosedError; AuthError
   */
  async *observe(
    options: { readonly signal?: AbortSignal | undefined } = {},
  ): AsyncGenerator<BarrierProgress, void, undefined> {
    yield* this.#arrival.progress(options);
  }
}
