import type { Signal } from '../../base/cancellation.js';
import { type Link, LinkedList } from '../../base/linked-list.js';
import { weakMemo } from '../../base/weak-memo.js';
import { whenAborted } from '../../base/when-aborted.js';
import { leaveWaitQueue } from '../wait-queue/remove-ticket.js';
import type { Session } from '../session/session.js';
import type { Ticket } from '../wait-queue/ticket.js';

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

/** The right to have a ticket in the etcd wait queue on behalf of this process. */
export interface LocalTurn {
  /** A ticket inherited from the previous turn. */
  readonly ticket: Ticket | undefined;
  /** Checks whether a local waiter would take over this ticket. */
  hasSuccessor(ticket: Ticket): boolean;
  /** Reports that the ticket has to wait. */
  blocked(): void;
  /** Reports that an attempt that does not wait found the lock taken. */
  foundTaken(): void;
  /** Reports that the ticket is being released or given up. */
  leaving(): void;
  /** Reports that the ticket was admitted. @returns the turn to end on release */
  granted(): LocalTurn;
  /**
   * Admits the next local waiter. Never rejects.
   *
   * @param ticket a ticket to hand over; if no waiter accepts it, it is removed before this resolves
   */
  end(ticket?: Ticket): Promise<void>;
}

/** The turn of a caller that bypasses the local queue. */
export const soloTurn: LocalTurn = {
  ticket: undefined,
  hasSuccessor: () => false,
  blocked: () => {},
  foundTaken: () => {},
  leaving: () => {},
  granted: () => soloTurn,
  end: async (ticket) => ticket && leaveWaitQueue(ticket),
};

/** Checks whether a contender can use another task's ticket. */
type AcceptsTicket = (ticket: Ticket) => boolean;

interface Contender {
  readonly accepts: AcceptsTicket;
  readonly admit: (turn: LocalTurn) => void;
}

/** A contender that waits only until there is evidence that the lock is taken. */
interface Attempt {
  /** The number of turns that had started before the call. */
  readonly turnsBefore: number;
  readonly decline: () => void;
}

/**
 * A FIFO queue for the contenders of one process for one wait queue, so that only a few of them need tickets
 * in etcd. A contender that gives up hands its ticket to the next one, if that one has no ticket yet.
 *
 * async-mutex does not fit here, because it retains a canceled waiter until that waiter's turn, which may
 * never come.
 */
export class LocalQueue {
  readonly #wait: LocalWait;
  readonly #onIdle: () => void;
  readonly #waiting = new LinkedList<Contender>();
  #turns = 0;
  readonly #maxTurns: number;
  readonly #attempts = new Map<Link<Contender>, Attempt>();
  /** The turns that prove the lock to be taken, because they hold it or are waiting in etcd. */
  readonly #proofs = new Set<Turn>();
  #startedTurns = 0;
  /** The turn that started last. */
  #latest: Turn | undefined;

  constructor(wait: LocalWait, onIdle: () => void) {
    this.#wait = wait;
    this.#onIdle = onIdle;
    this.#maxTurns = wait === 'until released' ? 1 : maxWaitingTickets;
  }

  /** True if a new contender has to wait locally. */
  get isBusy(): boolean {
    return !this.#waiting.isEmpty || this.#turns >= this.#maxTurns;
  }

  /**
   * Waits for a turn.
   *
   * @param signal must belong to this call alone
   * @throws the signal's reason, as soon as it aborts
   */
  async enter(signal: Signal, accepts: AcceptsTicket = () => false): Promise<LocalTurn> {
    if (signal.aborted) this.#notifyIfIdle();
    signal.throwIfAborted();
    if (!this.isBusy) return this.#turn(undefined);
    // Not awaited, to save memory: thousands may wait here, and a suspended function is larger than the
    // waiter itself.
    return new Promise((admit, reject) => this.#add({ accepts, admit }, signal, reject));
  }

  /**
   * Gets a turn without waiting for a holder. A request in flight proves nothing, because it may fail, so this
   * waits for its outcome.
   *
   * @returns undefined if another task in this process holds the lock, or has found it taken
   * @throws the signal's reason, as soon as it aborts
   */
  async tryToEnter(signal: Signal): Promise<LocalTurn | undefined> {
    if (this.#proofs.size > 0) return undefined;
    if (this.#wait === 'until released') {
      if (!this.isBusy) return this.#turn(undefined);
    } else if (this.#waiting.isEmpty) {
      // This attempt leaves no waiting ticket behind, so it only has to wait for earlier contenders that have
      // no ticket yet.
      this.#notifyIfIdle();
      return soloTurn;
    }
    signal.throwIfAborted();
    return new Promise((resolve, reject) => {
      const admit = (turn?: LocalTurn): void => {
        this.#attempts.delete(link);
        resolve(turn);
      };
      const link = this.#add({ accepts: () => false, admit }, signal, (reason) => {
        this.#attempts.delete(link);
        reject(reason);
      });
      this.#attempts.set(link, { turnsBefore: this.#startedTurns, decline: admit });
    });
  }

  #add(contender: Contender, signal: Signal, reject: (reason: unknown) => void): Link<Contender> {
    const link = this.#waiting.add(contender);
    whenAborted(signal, () => {
      this.#waiting.remove(link);
      reject(signal.reason);
    });
    return link;
  }

  /**
   * Checks whether the next waiter would take over the ticket of this turn. Only the latest turn can pass its
   * ticket on, because the waiter would otherwise overtake the turns that started after it.
   */
  canHandOver(turn: Turn, ticket: Ticket): boolean {
    return turn === this.#latest && (this.#waiting.first?.accepts(ticket) ?? false);
  }

  /** Records that a turn holds the lock or is waiting in etcd. */
  addProof(turn: Turn): void {
    if (turn.isLeaving) return;
    this.#proofs.add(turn);
    this.#declineAttemptsBefore(Infinity);
  }

  removeProof(turn: Turn): void {
    this.#proofs.delete(turn);
  }

  /**
   * Shares the result of an attempt with those made before its turn started. For later attempts, it may be
   * stale. With several holders, it does not apply to other modes or numbers of permits.
   */
  foundTaken(turnNumber: number): void {
    if (this.#wait === 'until released') this.#declineAttemptsBefore(turnNumber);
  }

  #declineAttemptsBefore(turnNumber: number): void {
    for (const [link, { turnsBefore, decline }] of this.#attempts) {
      if (turnsBefore >= turnNumber) return;
      this.#waiting.remove(link);
      decline();
    }
  }

  granted(turn: Turn): LocalTurn {
    if (this.#wait === 'until released') {
      this.addProof(turn);
      return turn;
    }
    void turn.end();
    return soloTurn;
  }

  async end(turn: Turn, left: Ticket | undefined): Promise<void> {
    const canHandOver = left !== undefined && this.canHandOver(turn, left);
    // Contenders that arrive in the meantime wait until the ticket is removed.
    if (left && !canHandOver) await leaveWaitQueue(left);
    this.#turns--;
    if (canHandOver) this.#admitNext(left);
    while (this.#turns < this.#maxTurns && !this.#waiting.isEmpty) this.#admitNext(undefined);
    this.#notifyIfIdle();
  }

  #admitNext(ticket: Ticket | undefined): void {
    this.#waiting.shift()?.admit(this.#turn(ticket));
  }

  #turn(ticket: Ticket | undefined): LocalTurn {
    this.#turns++;
    this.#latest = new Turn(this, ticket, ++this.#startedTurns);
    return this.#latest;
  }

  #notifyIfIdle(): void {
    if (this.#turns === 0 && this.#waiting.isEmpty) this.#onIdle();
  }
}

class Turn implements LocalTurn {
  readonly ticket: Ticket | undefined;
  readonly #queue: LocalQueue;
  readonly #number: number;
  isLeaving = false;
  #hasEnded = false;

  constructor(queue: LocalQueue, ticket: Ticket | undefined, number: number) {
    this.#queue = queue;
    this.#number = number;
    this.ticket = ticket;
  }

  hasSuccessor(ticket: Ticket): boolean {
    return this.#queue.canHandOver(this, ticket);
  }

  blocked(): void {
    this.#queue.addProof(this);
  }

  foundTaken(): void {
    this.#queue.foundTaken(this.#number);
  }

  leaving(): void {
    this.isLeaving = true;
    this.#queue.removeProof(this);
  }

  granted(): LocalTurn {
    return this.#queue.granted(this);
  }

  end(left?: Ticket): Promise<void> {
    // A hold that is lost as it is created ends its turn before `granted` does.
    if (this.#hasEnded) return soloTurn.end(left);
    this.#hasEnded = true;
    this.leaving();
    return this.#queue.end(this, left);
  }
}

/** Keeps one local queue per session and wait queue, for as long as it is in use. */
export class LocalQueues {
  readonly #queuesOf = weakMemo<Session, Map<string, LocalQueue>>(() => new Map());

  of(session: Session, waitQueuePrefix: string, wait: LocalWait = 'until released'): LocalQueue {
    const queues = this.#queuesOf(session);
    const existing = queues.get(waitQueuePrefix);
    if (existing) return existing;
    const queue = new LocalQueue(wait, () => queues.delete(waitQueuePrefix));
    queues.set(waitQueuePrefix, queue);
    return queue;
  }
}
