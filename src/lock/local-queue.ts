import { type Signal, whenAborted } from '../base/cancellation.js';
import { weakMemo } from '../base/collections.js';
import { invariant } from '../base/invariant.js';
import { type Link, LinkedList } from '../base/linked-list.js';
import type { Wait } from '../base/wait.js';
import type { Session } from '../core/session/session.js';
import { leaveUnlessRejected, leaveWaitQueue } from '../core/wait-queue/remove-ticket.js';
import type { Ticket } from '../core/wait-queue/ticket.js';

/**
 * How long a contender makes the other contenders in its process wait locally. A contender that waits locally
 * needs no ticket in etcd.
 *
 * - `until released`: for exclusive locks.
 * - `until granted`: for locks that allow several holders.
 */
export type LocalWait = 'until released' | 'until granted';

/**
 * The maximum number of waiting tickets that a process keeps in one wait queue. It is high enough to admit
 * waiters in batches, and low enough that the cost is the same for ten local waiters as for ten thousand.
 */
const maxWaitingTickets = 16;

/**
 * A *seat* is the right to have a ticket in the etcd wait queue on behalf of this process. A `LocalQueue` opens
 * only a few seats at a time, and the contenders without one are its *local waiters*.
 */
export interface LocalSeat {
  /** A ticket inherited from the previous seat. */
  readonly ticket: Ticket | undefined;
  /**
   * Offers a ticket, or its replacement, to the current local waiters. Call it before sending the request that
   * shows that ticket to exist. Later callers cannot inherit the ticket, because it may be gone before their call.
   *
   * @returns true if the first waiter that is not a try accepts it
   */
  offer(ticket: Ticket): boolean;
  /** Checks whether the next waiter accepts the ticket and called before the last `offer`. */
  canPassOn(ticket: Ticket): boolean;
  /** Reports that the offered ticket still has to wait. */
  offerBlocked(): void;
  /** Reports that the ticket has to wait. */
  blocked(): void;
  /** Reports that a caller of `tryToEnter` found the lock held. */
  foundHeld(): void;
  /** Reports that the ticket is being released or given up. */
  leaving(): void;
  /** Reports that the ticket has become a hold. @returns the seat to end on release */
  granted(): LocalSeat;
  /**
   * Makes room for the next local waiter. Never rejects.
   *
   * @param ticket an offered ticket to pass on; if no waiter inherits it, this waits for its removal or rejection
   */
  end(ticket?: Ticket): Promise<void>;
}

/** The seat of a caller that bypasses the local queue. */
export const bypassSeat: LocalSeat = {
  ticket: undefined,
  offer: () => false,
  canPassOn: () => false,
  offerBlocked: () => {},
  blocked: () => {},
  foundHeld: () => {},
  leaving: () => {},
  granted: () => bypassSeat,
  end: async (ticket) => {
    if (ticket) return leaveWaitQueue(ticket);
  },
};

/** Checks whether a contender can use another task's ticket. */
type AcceptsTicket = (ticket: Ticket) => boolean;

interface Contender {
  /** Local waiters are numbered from 1, in call order. */
  readonly number: number;
  readonly accepts: AcceptsTicket;
  readonly onSeated: (seat: LocalSeat) => void;
}

/** A call of `tryToEnter`, which waits for a seat only until there is evidence that the lock is held. */
interface PendingTry {
  readonly number: Contender['number'];
  readonly decline: () => void;
}

/**
 * A FIFO queue for the contenders of one process for one wait queue, so that only a few of them need tickets
 * in etcd. A contender that gives up passes its ticket on to the next one, if that one has no ticket yet.
 *
 * async-mutex does not fit here, because it retains a canceled waiter until that waiter is first, which may
 * never happen.
 */
export class LocalQueue {
  readonly #localWait: LocalWait;
  readonly #onIdle: () => void;
  readonly #waiting = new LinkedList<Contender>();
  #openSeats = 0;
  readonly #maxSeats: number;
  /** The local waiters that called `tryToEnter`, in call order. */
  #pendingTries: Map<Link<Contender>, PendingTry> | undefined;
  /** The number of *proofs*: seats that show the lock to be held, because they hold it or are waiting in etcd. */
  #proofs = 0;
  /** How often a seat has shown the lock to be held. It never decreases. */
  #timesProven = 0;
  #lastSeat: Seat | undefined;
  #lastWaiterNumber = 0;

  constructor(wait: LocalWait, onIdle: () => void) {
    this.#localWait = wait;
    this.#onIdle = onIdle;
    this.#maxSeats = wait === 'until released' ? 1 : maxWaitingTickets;
  }

  /** True if a new contender has to wait locally. */
  get isBusy(): boolean {
    return !this.#waiting.isEmpty || this.#openSeats >= this.#maxSeats;
  }

  /**
   * Returns the wait reason of a new contender. It considers the current proofs and all later ones, even if they
   * have ended, because a busy lock has no proof between one holder and the next.
   */
  waitReason(unproven: (wait: Wait) => string): (wait: Wait) => string {
    const provenBefore = this.#timesProven - this.#proofs;
    return (wait) =>
      this.#timesProven > provenBefore
        ? 'another task in this process holds it or is waiting for it'
        : `it is behind another task in this process; ${unproven(wait)}`;
  }

  /**
   * Waits for a seat.
   *
   * @param signal must belong to this call alone
   * @throws the signal's reason, as soon as it aborts
   */
  async enter(signal: Signal, accepts: AcceptsTicket = () => false): Promise<LocalSeat> {
    if (signal.aborted) this.#notifyIfIdle();
    signal.throwIfAborted();
    if (!this.isBusy) return this.#openSeat(undefined);
    // Not awaited, to save memory: thousands may wait here, and a suspended function is larger than the
    // waiter itself.
    return new Promise((resolve, reject) => this.#add({ accepts, onSeated: resolve }, signal, reject));
  }

  /**
   * Gets a seat without waiting for a holder. A request in flight proves nothing, because it may fail, so this
   * waits for its outcome.
   *
   * @returns undefined if another task in this process holds the lock, or has found it held
   * @throws the signal's reason, as soon as it aborts
   */
  async tryToEnter(signal: Signal): Promise<LocalSeat | undefined> {
    if (this.#proofs > 0) return undefined;
    const isExclusive = this.#localWait === 'until released';
    if (isExclusive && !this.isBusy) return this.#openSeat(undefined);
    if (!isExclusive && this.#waiting.isEmpty) {
      // This caller leaves no waiting ticket behind, so it only has to wait for earlier contenders that have
      // no ticket yet.
      this.#notifyIfIdle();
      return bypassSeat;
    }
    signal.throwIfAborted();
    return this.#untilSeatedOrDeclined(signal);
  }

  #untilSeatedOrDeclined(signal: Signal): Promise<LocalSeat | undefined> {
    this.#pendingTries ??= new Map<Link<Contender>, PendingTry>();
    const pendingTries = this.#pendingTries;
    return new Promise((resolve, reject) => {
      const finish = (seat?: LocalSeat): void => {
        pendingTries.delete(link);
        resolve(seat);
      };
      const link = this.#add({ accepts: () => false, onSeated: finish }, signal, (reason) => {
        pendingTries.delete(link);
        reject(reason);
      });
      pendingTries.set(link, { number: this.#lastWaiterNumber, decline: finish });
    });
  }

  #add(
    { accepts, onSeated }: Omit<Contender, 'number'>,
    signal: Signal,
    reject: (reason: unknown) => void,
  ): Link<Contender> {
    invariant?.(this.#openSeats >= this.#maxSeats, 'a contender waits locally only if no seat is free');
    this.#lastWaiterNumber++;
    const link = this.#waiting.add({ number: this.#lastWaiterNumber, accepts, onSeated });
    whenAborted(signal, () => {
      this.#waiting.remove(link);
      reject(signal.reason);
    });
    return link;
  }

  offer(seat: Seat, ticket: Ticket): boolean {
    seat.lastCovered = this.#lastWaiterNumber;
    // Tries do not count, because a check that finds the lock held declines them.
    return seat === this.#lastSeat && (this.#firstNonTry()?.accepts(ticket) ?? false);
  }

  #firstNonTry(): Contender | undefined {
    return this.#waiting.find((link) => !this.#pendingTries?.has(link));
  }

  /**
   * Checks whether the next waiter would inherit the ticket of this seat. Only the last seat can pass its
   * ticket on, because the waiter would otherwise overtake the seats that were opened after it.
   */
  canPassOn(seat: Seat, ticket: Ticket): boolean {
    // An exclusive lock is taken once the ticket is passed on, so `end` declines the tries ahead.
    const next = this.#localWait === 'until released' ? this.#firstNonTry() : this.#waiting.first;
    if (!next || seat !== this.#lastSeat) return false;
    return next.number <= seat.lastCovered && next.accepts(ticket);
  }

  /** Records that a seat holds the lock or is waiting in etcd. */
  addProof(seat: Seat): void {
    if (seat.isLeaving) return;
    if (!seat.isProof) this.#proofs++;
    this.#timesProven++;
    seat.isProof = true;
    this.#declineTriesUpTo(Infinity);
  }

  removeProof(seat: Seat): void {
    if (seat.isProof) this.#proofs--;
    seat.isProof = false;
  }

  /**
   * Shares the result of a try with the tries made before its request. For later tries, it may be
   * stale. With several holders, it does not apply to other modes or numbers of permits.
   */
  foundHeld(seat: Seat): void {
    if (this.#localWait === 'until released') this.#declineTriesUpTo(seat.lastCovered);
  }

  /** A seat that is leaving is no proof, but its check tells the earlier callers that the lock is held. */
  offerBlocked(seat: Seat): void {
    this.#timesProven++;
    this.foundHeld(seat);
  }

  #declineTriesUpTo(lastNumber: number): void {
    for (const [link, { number, decline }] of this.#pendingTries ?? []) {
      if (number > lastNumber) return;
      this.#waiting.remove(link);
      decline();
    }
  }

  /** An exclusive holder keeps its seat. Any other holder ends it, because the next waiter may hold too. */
  granted(seat: Seat): LocalSeat {
    if (this.#localWait === 'until released') {
      this.addProof(seat);
      return seat;
    }
    this.#timesProven++;
    void seat.end();
    return bypassSeat;
  }

  async end(seat: Seat, leftover: Ticket | undefined): Promise<void> {
    const canPassOn = leftover !== undefined && this.canPassOn(seat, leftover);
    // Contenders that arrive in the meantime wait until the ticket is removed.
    if (leftover && !canPassOn) await leaveUnlessRejected(leftover);
    this.#openSeats--;
    invariant?.(this.#proofs >= 0 && this.#proofs <= this.#openSeats, 'only open seats count as proofs');
    if (canPassOn) {
      this.foundHeld(seat);
      this.#seatNext(leftover);
    }
    while (this.#openSeats < this.#maxSeats && !this.#waiting.isEmpty) this.#seatNext(undefined);
    this.#notifyIfIdle();
  }

  #seatNext(ticket: Ticket | undefined): void {
    const contender = this.#waiting.shift();
    if (contender) contender.onSeated(this.#openSeat(ticket));
  }

  #openSeat(ticket: Ticket | undefined): LocalSeat {
    invariant?.(this.#openSeats < this.#maxSeats, 'a local queue never exceeds its limit of seats');
    this.#openSeats++;
    this.#lastSeat = new Seat(this, ticket, this.#lastWaiterNumber);
    return this.#lastSeat;
  }

  #notifyIfIdle(): void {
    if (this.#openSeats === 0 && this.#waiting.isEmpty) this.#onIdle();
  }
}

class Seat implements LocalSeat {
  readonly ticket: Ticket | undefined;
  readonly #queue: LocalQueue;
  isLeaving = false;
  isProof = false;
  /** The number of the last waiter that called before this seat's latest request, and so can rely on its result. */
  lastCovered: number;
  #hasEnded = false;

  constructor(queue: LocalQueue, ticket: Ticket | undefined, lastCovered: number) {
    this.#queue = queue;
    this.lastCovered = lastCovered;
    this.ticket = ticket;
  }

  offer(ticket: Ticket): boolean {
    return this.#queue.offer(this, ticket);
  }

  canPassOn(ticket: Ticket): boolean {
    return this.#queue.canPassOn(this, ticket);
  }

  offerBlocked(): void {
    this.#queue.offerBlocked(this);
  }

  blocked(): void {
    this.#queue.addProof(this);
  }

  foundHeld(): void {
    this.#queue.foundHeld(this);
  }

  leaving(): void {
    this.isLeaving = true;
    this.#queue.removeProof(this);
  }

  granted(): LocalSeat {
    return this.#queue.granted(this);
  }

  end(leftover?: Ticket): Promise<void> {
    // A hold that is lost as it is created ends its seat before `granted` does.
    if (this.#hasEnded) return bypassSeat.end(leftover);
    this.#hasEnded = true;
    this.leaving();
    return this.#queue.end(this, leftover);
  }
}

const queuesOf = weakMemo<Session, Map<string, LocalQueue>>(() => new Map());

/** Returns the local queue of a session for one wait queue. It exists only while it has contenders. */
export function localQueueOf(
  session: Session,
  waitQueuePrefix: string,
  wait: LocalWait = 'until released',
): LocalQueue {
  const queues = queuesOf(session);
  return queues.getOrInsertComputed(
    waitQueuePrefix,
    () => new LocalQueue(wait, () => queues.delete(waitQueuePrefix)),
  );
}
