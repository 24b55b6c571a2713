import type { Signal } from '../../base/cancellation.js';
import { Wait } from '../../base/wait.js';
import type { ClientContext } from '../../core/context/client-context.js';
import type { Reservation } from '../../core/rate-tokens/token-block.js';
import type { TokenSupply } from '../../core/rate-tokens/token-supply.js';
import { QueueLimits } from '../limits/queue-limits.js';
import type { QueueContext } from '../model/context.js';

/**
 * The rate limit token for the next job of one worker slot. It is reserved once a job is ready, before the
 * job is claimed, and spent when the handler starts. A throttled job therefore stays in the queue, and an
 * idle worker holds no token. While no rate applies, reserving and spending always succeed.
 */
export class StartToken {
  readonly #context: QueueContext;
  readonly #client: ClientContext;
  readonly #default: TokenSupply | undefined;
  #supply: TokenSupply | undefined;
  #reservation: Reservation | undefined;
  /** The wait for a reservation, while there is one. */
  #wait: Wait | undefined;
  /** The number of consecutive reservations that expired between the claim and the start of the handler. */
  #expiries = 0;

  /** @param supply the tokens of the worker's own `rate` */
  constructor(context: QueueContext, supply?: TokenSupply) {
    this.#context = context;
    this.#client = context.client;
    this.#default = this.#supply = supply;
  }

  /** Returns the tokens of the rate that applies now, and gives up a reservation of an earlier rate. */
  currentSupply(): TokenSupply | undefined {
    const supply = QueueLimits.of(this.#context).tokens ?? this.#default;
    if (supply === this.#supply) return supply;
    this.refund();
    this.#supply?.returnUnused();
    return (this.#supply = supply);
  }

  get isReserved(): boolean {
    return this.#reservation !== undefined;
  }

  /** Checks whether a token is reserved, and reserves one if that needs no request. */
  tryReserve(): boolean {
    const supply = this.currentSupply();
    if (!supply || this.#reservation?.isValid()) return true;
    this.#reservation?.refund();
    this.#reservation = supply.tryReserve();
    return this.#reservation !== undefined;
  }

  /** Like `tryReserve`, but also requests a token that is free. */
  async reserveIfFree(wait: Wait): Promise<boolean> {
    if (this.tryReserve()) return true;
    const supply = this.#supply;
    const reservation = await supply?.reserveIfFree(wait);
    if (wait.ended.aborted || supply !== this.#supply) reservation?.refund();
    else this.#reservation = reservation;
    return reservation !== undefined;
  }

  /**
   * Waits for a token, unless a wait is already in progress. `refund` cancels the wait.
   *
   * @returns true if this call has reserved a token
   * @throws AuthError, ClosedError
   */
  async reserve(onRetry: (error: unknown) => void): Promise<boolean> {
    const supply = this.currentSupply();
    if (!supply) return true;
    if (this.#wait) return false;
    const wait = (this.#wait = Wait.start(this.#client.runtime, {}, 'rate'));
    wait.abortOn(this.#client.closing);
    try {
      const reservation = await supply.reserve(wait, onRetry);
      if (wait.ended.aborted) reservation.refund();
      else this.#reservation = reservation;
      return !wait.ended.aborted;
    } catch (error) {
      if (error !== refunded) throw error;
      return false;
    } finally {
      wait.end();
      if (this.#wait === wait) this.#wait = undefined;
    }
  }

  /** Returns an unspent token, so that other processes can use it. */
  refund(): void {
    this.#wait?.ended.abort(refunded);
    this.#wait = undefined;
    this.#reservation?.refund();
    this.#reservation = undefined;
  }

  /** Spends the token. Returns false if it has expired, in which case no handler may start. */
  spend(): boolean {
    const isReserved = this.tryReserve();
    this.#reservation?.spend();
    this.#reservation = undefined;
    this.#expiries = isReserved ? 0 : this.#expiries + 1;
    return isReserved;
  }

  /**
   * Tries to replace an expired token. After a single expiry this fails, so that the job returns to the
   * queue. If tokens keep expiring, for example because validation is slow, it waits for a new token with the
   * job claimed, because no job would ever start otherwise.
   *
   * @returns true if a token was spent
   */
  async spendLate(...signals: readonly Signal[]): Promise<boolean> {
    if (this.#expiries < 2) return false;
    const wait = Wait.start(this.#client.runtime, {}, 'rate');
    for (const signal of signals) wait.abortOn(signal);
    try {
      await this.currentSupply()?.take(1, wait);
      return true;
    } catch {
      return false; // a permanent error recurs in the next reservation
    } finally {
      wait.end();
    }
  }
}

const refunded = new Error('the token is no longer needed');
