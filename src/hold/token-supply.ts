import { Cancellation } from '../base/cancellation.js';
import { LinkedList } from '../base/linked-list.js';
import { checkIntegerRange } from '../base/numbers.js';
import { type Runtime, sleep } from '../base/runtime.js';
import { checkOptions, checkTimeout, raceSignal, type Wait } from '../base/wait.js';
import { whenAborted } from '../base/when-aborted.js';
import { untilAdmitted } from '../line/admission.js';
import { Line } from '../line/line.js';
import { leaveLine } from '../line/remove-ticket.js';
import { withinTotal } from '../line/rules.js';
import { takeIfAdmitted, takeTicket } from '../line/take.js';
import type { Ticket, TicketRequest } from '../line/ticket.js';
import { ticketSpec } from '../line/ticket-spec.js';
import type { Session } from '../session/session.js';
import { put, txn } from '../store/model/operations.js';
import { backoffMs, defaultBackoff, isUnavailableOrUnknown, retry } from '../store/request/retry.js';
import type { ClientContext } from './client-context.js';
import { isTransient } from './is-transient.js';

/** A rate limit of at most `max` operations in any sliding window of `perMs` milliseconds. */
export interface Rate {
  readonly max: number;
  readonly perMs: number;
}

/** @throws TypeError, RangeError */
export function checkRate(rate: Rate, what: string): Rate {
  checkOptions(rate, ['max', 'perMs'], what);
  const { max, perMs } = rate;
  checkIntegerRange(max, `${what}: max`);
  checkTimeout(perMs, `${what}: perMs`);
  if (perMs < 1 || perMs > maxPerMs)
    throw new RangeError(`${what}: perMs must be from 1 to ${maxPerMs} (one week), got ${perMs}`);
  return { max, perMs };
}

const maxPerMs = 7 * 24 * 3_600_000;
/**
 * A process reserves at most a fifth of the tokens at a time, for a fifth of the window, so that other
 * processes get their share.
 */
const parts = 5;
/** The minimum extra lifetime of a block's lease, which lets the next block reuse the lease. */
const minSpareMs = 1_000;
/** The minimum lifetime of an estimate of demand, because a fifth of the window may be less than a request. */
const minEstimateMs = 1_000;

/** An admitted ticket whose lease outlives this process. */
interface LeasedTicket {
  readonly ticket: Ticket;
  readonly lease: BlockLease;
}

/** The tokens that this process has reserved with one ticket. */
interface Block extends LeasedTicket {
  readonly startedAt: Timestamp;
  /** How long the tokens may be issued. */
  readonly useMs: number;
  /** How long a reserved token may be spent, so that the lease lasts for `perMs` afterward. */
  readonly validMs: number;
  left: number;
  /** The number of tokens that are reserved, and neither spent nor refunded. */
  reserved: number;
  used: number;
  usedAt: number;
  /** True once the removal of the ticket is scheduled. */
  isRetired: boolean;
}

/** A token that is set aside. It expires after at least a fifth of the window, normally a second more. */
export interface Reservation {
  /** Checks whether the token can still be spent. */
  isValid(): boolean;
  /** Uses the token, whose window starts now. Call it only if `isValid()` has just returned true. */
  spend(): void;
  /** Returns the token, unless it was spent. Idempotent. */
  refund(): void;
}

interface Waiter {
  readonly count: number;
  readonly wait: Wait;
  /** Resolves the call if the current block has enough tokens, and returns whether it did. */
  readonly tryServe: () => boolean;
  readonly onRetry: ((error: unknown) => void) | undefined;
  readonly reject: (error: unknown) => void;
}

/** A lease that is never renewed. It is revoked when its last ticket is removed. */
interface BlockLease {
  readonly id: bigint;
  readonly requestedAt: Timestamp;
  readonly ttlMs: number;
  tickets: number;
}

/** A reading of both clocks, because the monotonic clock may stop while the machine is suspended. */
interface Timestamp {
  readonly now: number;
  readonly wall: number;
}

/**
 * Issues the tokens of a rate limit that all processes share.
 *
 * A process reserves tokens in blocks. Each block is a ticket whose weight is the number of tokens, and the
 * ticket remains until `perMs` after its last token was used. Every token used in the last `perMs` is
 * therefore covered by an existing ticket. The weights of all admitted tickets add up to at most `max`, so
 * the limit holds. This requires the clocks of all processes to run at the same speed, but not to be
 * synchronized.
 *
 * A block must outlive its process, or a restart would reissue all tokens. An admitted ticket is therefore
 * moved to a sufficiently long lease that is never renewed.
 */
export class TokenSupply {
  readonly #connection: ClientContext;
  readonly #line: Line;
  readonly #rate: Rate;
  readonly #waiters = new LinkedList<Waiter>();
  #isSupplying = false;
  /** The maximum number of tokens to reserve ahead of demand. */
  readonly #share: number;
  /** Aborts when the block that is being reserved is no longer needed. */
  #unwanted = new Cancellation();
  #block: Block | undefined;
  /** The expected demand during the next block, estimated from the previous block. */
  #expected = 0;
  /** When the estimate expires. An occasional call would otherwise reserve tokens that it never uses. */
  #expectedUntil = 0;
  #lease: BlockLease | undefined;
  /** The wait reason shown while the rate limit is exhausted. */
  readonly #exhaustedReason: string;

  /** Creates a supply that stores its keys under `prefix` and uses `title` in messages. */
  constructor(connection: ClientContext, rate: Rate, { prefix, title }: { prefix: string; title: string }) {
    this.#connection = connection;
    this.#rate = rate;
    this.#share = Math.ceil(rate.max / parts);
    this.#exhaustedReason = `; the rate limit of ${rate.max} per ${rate.perMs} ms is exhausted`;
    this.#line = new Line({ prefix, title, reusesNames: true });
  }

  /**
   * Waits for tokens. Calls within this process are served in FIFO order. Across processes, blocks are
   * granted in FIFO order.
   *
   * @throws the abort reason of `wait`; AuthError
   */
  async take(count: number, wait: Wait): Promise<void> {
    wait.ended.throwIfAborted();
    if (this.takeReserved(count)) return;
    await this.#enqueue({ count, wait, onRetry: undefined }, () => this.#use(count));
  }

  /** Takes tokens if that needs no request and no other call is waiting. */
  takeReserved(count: number): boolean {
    return this.#waiters.isEmpty && this.#use(count);
  }

  /**
   * Waits for one token like `take`, but leaves it to the caller to spend or refund it.
   *
   * @param onRetry called with each transient error
   */
  async reserve(wait: Wait, onRetry: (error: unknown) => void): Promise<Reservation> {
    wait.ended.throwIfAborted();
    return this.tryReserve() ?? this.#enqueue({ count: 1, wait, onRetry }, () => this.#reserve());
  }

  /** Reserves one token if that needs no request and no other call is waiting. */
  tryReserve(): Reservation | undefined {
    return this.#waiters.isEmpty ? this.#reserve() : undefined;
  }

  /** Queues a call until `attempt` returns a truthy value. */
  #enqueue<T>(
    { count, wait, onRetry }: Pick<Waiter, 'count' | 'wait' | 'onRetry'>,
    attempt: () => T | undefined,
  ): Promise<T> {
    return new Promise((resolve, reject) => {
      const leave = (): void => {
        forget();
        this.#waiters.remove(link);
      };
      const link = this.#waiters.add({
        count,
        wait,
        onRetry,
        tryServe: () => {
          const result = attempt();
          if (!result) return false;
          leave();
          resolve(result);
          return true;
        },
        reject: (error) => {
          leave();
          reject(error);
        },
      });
      const forget = whenAborted(wait.ended, () => {
        // An oversized block may take a long time to reserve, and only the first waiter needs it.
        const isOnlyForThisWaiter = this.#waiters.first === link.value && count > this.#share;
        this.#waiters.remove(link);
        if (this.#waiters.isEmpty || isOnlyForThisWaiter) this.#unwanted.abort(notWanted);
        reject(wait.ended.reason);
      });
      wait.waitReason = this.#exhaustedReason;
      if (!this.#isSupplying) void this.#supply();
    });
  }

  /**
   * Takes tokens without queuing.
   *
   * @returns false if the rate limit is exhausted or other callers are waiting
   * @throws the abort reason of `wait`, and the same errors as `takeTicket`
   */
  async tryToTake(count: number, wait: Wait): Promise<boolean> {
    wait.ended.throwIfAborted();
    if (!this.#waiters.isEmpty) return false;
    if (this.#use(count)) return true;
    const session = await wait.race(this.#connection.session());
    const taking = takeIfAdmitted(this.#request(session, count), wait.ended).then(
      (ticket) => ticket && this.#moveToBlockLease(ticket, wait.ended),
    );
    const leased = await wait.race(taking).catch((error: unknown) => {
      session.runInBackground(taking.then((late) => late && this.#leave(late)).catch(() => {}));
      throw error;
    });
    if (!leased) return false;
    this.#startBlock(leased, count); // in the same tick as `#use`, because another call may also start a block
    return this.#use(count);
  }

  /** Serves waiters in order until none is left. Never rejects. */
  async #supply(): Promise<void> {
    this.#isSupplying = true;
    let failures = 0;
    for (let next = this.#waiters.first; next; next = this.#waiters.first) {
      if (next.tryServe()) continue;
      if (this.#unwanted.aborted) this.#unwanted = new Cancellation();
      try {
        await this.#takeBlock(next.count, this.#unwanted);
        failures = 0;
      } catch (error) {
        if (error !== notWanted) await this.#onError(error, ++failures);
      }
    }
    this.#isSupplying = false;
  }

  async #onError(error: unknown, failures: number): Promise<void> {
    const { runtime } = this.#connection;
    if (!isTransient(this.#connection, error, 'CONFLICT', 'NOT_FOUND')) {
      this.#waiters.forEach(({ reject }) => reject(error));
      return;
    }
    this.#waiters.forEach(({ wait, onRetry }) => {
      wait.waitReason = `; ${String(error)}`;
      onRetry?.(error);
    });
    const retryDelayMs = backoffMs(runtime, failures, defaultBackoff);
    await sleep(runtime, retryDelayMs, { signal: this.#unwanted }).catch(() => {});
  }

  async #takeBlock(atLeast: number, signal: Cancellation): Promise<void> {
    let wanted = 0;
    this.#waiters.forEach(({ count }) => (wanted += count));
    const expected = this.#connection.runtime.now() <= this.#expectedUntil ? this.#expected : 0;
    const count = Math.max(atLeast, Math.min(this.#share, Math.max(wanted, expected)));
    const session = await raceSignal(this.#connection.session(), signal);
    const ticket = await takeTicket(this.#request(session, count), { signal, retriesUnavailable: true });
    this.#waiters.forEach(({ wait }) => (wait.waitReason = this.#exhaustedReason)); // replace any earlier transient error
    try {
      await untilAdmitted(ticket, signal, () => {});
    } catch (error) {
      session.runInBackground(leaveLine(ticket));
      throw error;
    }
    this.#startBlock(await this.#moveToBlockLease(ticket, signal), count);
  }

  #request(session: Session, count: number): TicketRequest {
    const spec = ticketSpec(withinTotal(this.#rate.max), { weight: count });
    return { lines: [this.#line], title: this.#line.title, session, spec, views: this.#connection.views };
  }

  /** Moves the ticket to a lease that outlives this process. On failure, removes the ticket and throws. */
  async #moveToBlockLease(ticket: Ticket, signal: Cancellation): Promise<LeasedTicket> {
    const { runtime, store } = this.#connection;
    const { session, key } = ticket;
    const lease = await this.#leaseForBlock().catch((error: unknown) => {
      session.runInBackground(leaveLine(ticket));
      throw error;
    });
    const leased = { ticket, lease };
    try {
      const kept = put(key, '', { ignoreValue: true, lease: lease.id });
      const keep = txn({ if: ticket.guards(), then: [kept] });
      const { succeeded } = await retry(runtime, () => store.commit(keep), {
        signal,
        shouldRetry: (error) => isUnavailableOrUnknown(error) && session.isAlive(),
      });
      if (!succeeded) await ticket.explainGone(signal);
      return leased;
    } catch (error) {
      this.#leave(leased);
      throw error;
    }
  }

  /** Starts issuing the tokens of this ticket. */
  #startBlock({ ticket, lease }: LeasedTicket, count: number): void {
    this.#endBlock();
    const { runtime } = this.#connection;
    const { perMs } = this.#rate;
    const validMs = lease.ttlMs - ageMs(runtime, lease.requestedAt) - perMs;
    const useMs = Math.min(perMs / parts, validMs);
    const startedAt = timestampOf(runtime);
    const block: Block = {
      ticket,
      lease,
      startedAt,
      useMs,
      validMs,
      left: count,
      reserved: 0,
      used: 0,
      usedAt: startedAt.now,
      isRetired: false,
    };
    this.#block = block;
    this.#later(useMs, () => this.#endBlock(block));
  }

  /** Returns the current block if it can issue `count` tokens. */
  #blockWith(count: number): Block | undefined {
    const block = this.#block;
    return block && block.left >= count && this.#ageOf(block) <= block.useMs ? block : undefined;
  }

  #use(count: number): boolean {
    const block = this.#blockWith(count);
    if (!block) return false;
    block.left -= count;
    block.used += count;
    block.usedAt = this.#connection.runtime.now();
    if (block.left === 0) this.#endBlock();
    return true;
  }

  #reserve(): Reservation | undefined {
    const block = this.#blockWith(1);
    if (!block) return undefined;
    block.left--;
    block.reserved++;
    if (block.left === 0) this.#endBlock();
    let isOpen = true;
    const close = (isSpent: boolean): void => {
      if (!isOpen) return;
      isOpen = false;
      if (isSpent) {
        block.used++;
        block.usedAt = this.#connection.runtime.now();
      } else block.left++;
      if (--block.reserved > 0) return;
      if (block !== this.#block) this.#retire(block);
      else if (block.used === 0) this.#endBlock(); // other processes may need the whole block
    };
    return {
      isValid: () => isOpen && !block.isRetired && this.#ageOf(block) <= block.validMs,
      spend: () => close(true),
      refund: () => close(false),
    };
  }

  /** Stops issuing tokens from this block. Tokens that are already reserved stay valid. */
  #endBlock(block: Block | undefined = this.#block): void {
    if (!block || block !== this.#block) return;
    this.#block = undefined;
    const issued = block.used + block.reserved;
    this.#expected = block.left === 0 ? 2 * issued : issued;
    this.#expectedUntil = this.#connection.runtime.now() + Math.max(minEstimateMs, this.#rate.perMs / parts);
    if (block.reserved === 0) this.#retire(block);
    else this.#later(block.validMs - this.#ageOf(block), () => this.#retire(block));
  }

  /** Removes the block's ticket `perMs` after its last token was used. */
  #retire(block: Block): void {
    if (block.isRetired) return;
    block.isRetired = true;
    const { used, usedAt } = block;
    const leftMs = used === 0 ? 0 : usedAt + this.#rate.perMs - this.#connection.runtime.now();
    this.#later(leftMs, () => this.#leave(block));
  }

  #ageOf({ startedAt }: Block): number {
    return ageMs(this.#connection.runtime, startedAt);
  }

  #leave({ ticket, lease }: LeasedTicket): void {
    const leaving = async (): Promise<void> => {
      await leaveLine(ticket);
      if (--lease.tickets > 0) return;
      if (this.#lease === lease) this.#lease = undefined;
      await this.#connection.store.lease.revoke(lease.id).catch(() => {}); // on failure, the lease expires
    };
    ticket.session.runInBackground(leaving());
  }

  /**
   * Schedules cleanup. The cleanup is skipped once the client is closed, because the keys are then deleted
   * when their lease expires.
   */
  #later(delayMs: number, act: () => void): void {
    const { runtime, closing } = this.#connection;
    sleep(runtime, delayMs, { background: true, signal: closing }).then(act, () => {});
  }

  /**
   * Returns a lease for one more ticket. Reuses the previous block's lease if it lasts long enough for a
   * block that starts now.
   */
  async #leaseForBlock(): Promise<BlockLease> {
    const { runtime, store } = this.#connection;
    const neededMs = this.#rate.perMs * (1 + 1 / parts);
    const spareMs = Math.max(minSpareMs, neededMs / 10);
    if (this.#lease && ageMs(runtime, this.#lease.requestedAt) < spareMs) {
      this.#lease.tickets++;
      return this.#lease;
    }
    const requestedAt = timestampOf(runtime);
    const ttlSeconds = Math.ceil((neededMs + 2 * spareMs) / 1_000);
    const { id } = await store.lease.grant({ ttlSeconds });
    this.#lease = { id, requestedAt, ttlMs: ttlSeconds * 1_000, tickets: 1 };
    return this.#lease;
  }
}

function timestampOf(runtime: Runtime): Timestamp {
  return { now: runtime.now(), wall: runtime.wallNow() };
}

function ageMs(runtime: Runtime, { now, wall }: Timestamp): number {
  return Math.max(runtime.now() - now, Math.abs(runtime.wallNow() - wall));
}

const notWanted = new Error('this block of tokens is no longer needed');
