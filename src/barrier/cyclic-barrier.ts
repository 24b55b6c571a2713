// round/round.ts opens with this barrier's transactions, lease and watch.
import type { NameOrPath } from '../base/keys.js';
import { serializable } from '../base/serializable.js';
import type { ClientContext } from '../core/context/client-context.js';
import type { ArrivalOptions, BarrierOptions } from './round/options.js';
import { type BarrierProgress, observeProgress } from './round/progress.js';
import { type Barrier, defineBarrier, joinRound, leaveAlone } from './round/round.js';

/** A round in which all parties have arrived, as seen by one of those parties. */
export interface BarrierRound {
  /**
   * The round number, which is an etcd revision. It is the same for all parties of the round, and greater
   * than in every earlier round.
   */
  readonly round: bigint;
  /** The zero-based position of this party in arrival order. */
  readonly index: number;
}

/**
 * A reusable barrier shared by all processes that use the same name. Each party waits until `parties` have
 * arrived. Then the round trips: all its parties continue, and later arrivals form the next round.
 *
 * Guarantees:
 * - No party passes until all parties of its round were waiting at the same etcd revision.
 * - A round never counts a rejected call together with a later call of the same client, or two calls with the
 *   same `id`. Without an `id`, a process that restarts within its session TTL can be counted twice.
 * - The outcome of a round is written once, so it is the same for all its parties, including those that learn
 *   of it late.
 * - If a party dies while waiting and another party detects that, all parties of the round get
 *   `BrokenBarrierError`. A party that gives up (timeout, signal or close) does not break the round, and
 *   another party can take its place.
 * - If more than `parties` arrive, the first ones in ticket order pass and the rest belong to the next round.
 *
 * One process can contain several parties. If no party detects a death because all of them were disconnected
 * at the time, the round does not break and waits for one more party.
 */
export class CyclicBarrier {
  readonly #barrier: Barrier;

  /**
   * @internal Performs no I/O.
   * @throws TypeError, RangeError for an invalid name or number of parties
   */
  constructor(client: ClientContext, place: NameOrPath, options: BarrierOptions) {
    this.#barrier = defineBarrier(client, place, { kind: 'cyclic barrier', options });
  }

  /**
   * Waits until all parties have arrived. Costs one round trip and a watch, or two round trips and no watch
   * for the last party.
   *
   * A party that gives up (timeout, signal or close) withdraws and is not counted. If the round trips before
   * the withdrawal reaches etcd, the call still resolves. If etcd does not respond to the withdrawal within
   * one request timeout, the call rejects with the original error, even though the round may have tripped.
   *
   * @example
   * const { index } = await cyclicBarrier.wait({ timeoutMs: 60_000 });
   * @throws BrokenBarrierError if a party died; ConflictError if other parties specify a different number of
   *   parties, or if another call arrives with the same `id`
   * @throws WaitTimeoutError; the signal's reason; SessionLostError; ClosedError; AuthError; TypeError,
   *   RangeError for invalid options, before any request is sent
   */
  async wait(options: ArrivalOptions = {}): Promise<BarrierRound> {
    return joinRound(this.#barrier, options, (party) => {
      leaveAlone(party);
      const { round, index } = party.result;
      return serializable({ round, index });
    });
  }

  /**
   * Yields the current number of arrived parties, and then its changes in order. The count restarts at 0
   * when a round trips or breaks. Never yields the same number twice in a row.
   *
   * @throws the signal's reason; ClosedError; AuthError
   */
  async *observe(
    options: { readonly signal?: AbortSignal | undefined } = {},
  ): AsyncGenerator<BarrierProgress, void, undefined> {
    yield* observeProgress(this.#barrier, options);
  }
}
