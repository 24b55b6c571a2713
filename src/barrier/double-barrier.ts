import type { Place } from '../base/keys.js';
import type { ClientContext } from '../core/context/client-context.js';
import { type BarrierProgress, Arrival } from './arrival.js';
import { type ArrivalOptions, type BarrierOptions, checkParties } from './options.js';
import { BarrierEntry } from './barrier-entry.js';

/**
 * A barrier that `parties` processes or tasks enter together and leave together. No party enters until all
 * have arrived, and no party finishes until all have left. One such set of parties is a round, and the round
 * trips when its last party arrives.
 *
 * Guarantees:
 * - No party enters until all parties of the round were waiting at the same etcd revision.
 * - A round never counts a rejected call together with a later call of the same client, or two calls with the
 *   same `id`. Without an `id`, a process that restarts within its session TTL can be counted twice.
 * - The outcome of a round is written once, so it is the same for all its parties, including those that learn
 *   of it late.
 * - `leave` resolves when all parties of the round have left. It rejects with `BrokenBarrierError` if a party
 *   died inside or stopped waiting before all had left, even if no party saw it happen.
 * - If a party dies while waiting to enter and another party detects that, all parties of the round get
 *   `BrokenBarrierError`. A party that gives up (timeout, signal or close) does not break the round, and
 *   another party can take its place. The next round is unaffected.
 * - Parties beyond the expected number, and parties that arrive while those of the previous round are still
 *   inside, get a `ConflictError` immediately.
 *
 * One process can contain several parties. If no party detects a death before the round trips, because all of
 * them were disconnected at the time, the round does not break and waits for one more party.
 */
export class DoubleBarrier {
  readonly #arrival: Arrival;

  /**
   * @internal Performs no I/O.
   * @throws TypeError, RangeError for an invalid name or number of parties
   */
  constructor(client: ClientContext, place: Place, options: BarrierOptions) {
    this.#arrival = new Arrival(client, place, {
      kind: 'double barrier',
      parties: checkParties(options),
    });
  }

  /**
   * Waits until all parties have arrived, then enters. Costs one round trip and a watch, or two round trips
   * and no watch for the last party.
   *
   * A party that gives up (timeout, signal or close) withdraws and is not counted. If the round trips before
   * the withdrawal reaches etcd, the call still resolves; during `close`, the entry's signal is then already
   * aborted. If etcd does not respond to the withdrawal within one request timeout, the call rejects with the
   * original error. If the round did trip in that case, the other parties see this party as dead.
   *
   * @throws BrokenBarrierError if a party died; ConflictError if all parties have already arrived, if the
   *   previous round is still inside, if other parties specify a different number of parties, or if another
   *   call arrives with the same `id`
   * @throws WaitTimeoutError; the signal's reason; SessionLostError; ClosedError; AuthError; TypeError,
   *   RangeError for invalid options, before any request is sent
   */
  async enter(options: ArrivalOptions = {}): Promise<BarrierEntry> {
    return this.#arrival.enter(options, (entered) => new BarrierEntry(this.#arrival, entered));
  }

  /**
   * Enters, runs `work`, leaves whether or not `work` succeeded, and waits for the other parties to leave.
   * Always waits for `work` to finish. `timeoutMs` limits only the wait to enter. `signal` also aborts the
   * wait for the others to leave, but it ends only those two waits: it does not stop `work` or abort
   * `entry.signal`. To cancel `work` with it, use `AbortSignal.any([signal, entry.signal])` inside `work`.
   *
   * @throws any error of `enter`; the error thrown by `work`; otherwise any error of `leave`
   */
  async run<T>(work: (entry: BarrierEntry) => T | Promise<T>, options: ArrivalOptions = {}): Promise<T> {
    if (typeof work !== 'function') throw new TypeError('run requires a function');
    const { client } = this.#arrival;
    // Start the callback in the same turn in which the party enters, so that `close` knows about it.
    const { running } = await this.#arrival.enter(options, (entered) => ({
      running: client.runCallback(
        () => new BarrierEntry(this.#arrival, entered).during(work, options.signal),
        this.#arrival.keys.title,
      ),
    }));
    return running;
  }

  /**
   * Yields the current number of arrived parties, and then its changes in order. The count restarts at 0
   * when all parties are inside or the round breaks. Never yields the same number twice in a row.
   *
   * @throws the signal's reason; ClosedError; AuthError
   */
  async *observe(
    options: { readonly signal?: AbortSignal | undefined } = {},
  ): AsyncGenerator<BarrierProgress, void, undefined> {
    yield* this.#arrival.progress(options);
  }
}
