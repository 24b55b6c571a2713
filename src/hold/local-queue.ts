import type { Signal } from '../base/cancellation.js';
import { LinkedList } from '../base/linked-list.js';
import { whenAborted } from '../base/when-aborted.js';
import { leaveLine } from '../line/remove-ticket.js';
import type { Session } from '../session/session.js';
import type { Ticket } from '../line/ticket.js';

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
  granted: () => soloTurn,
  end: async (ticket) => ticket && leaveLine(ticket),
};

/** Checks whether a contender can use another task's ticket. */
type AcceptsTicket = (ticket: Ticket) => boolean;

interface Contender {
  readonly accepts: AcceptsTicket;
  readonly admit: (turn: LocalTurn) => void;
  /** If set, called to turn the contender away as soon as any turn has to wait in etcd. */
  readonly decline?: () => void;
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
  /** The number of turns that are waiting in etcd. */
  #blocked = 0;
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
   * Gets a turn without waiting for a holder.
   *
   * @returns undefined if other tasks in this process are ahead
   * @throws the signal's reason, as soon as it aborts
   */
  async tryToEnter(signal: Signal): Promise<LocalTurn | undefined> {
    if (this.#wait === 'until released') return this.isBusy ? undefined : this.#turn(undefined);
    if (this.#blocked > 0) return undefined;
    if (this.#waiting.isEmpty) {
      this.#notifyIfIdle();
      return soloTurn;
    }
    signal.throwIfAborted();
    // This attempt leaves no waiting ticket behind, so it only has to wait for earlier contenders that have
    // no ticket yet.
    return new Promise((admit, reject) => {
      this.#add({ accepts: () => false, admit, decline: () => admit(undefined) }, signal, reject);
    });
  }

  #add(contender: Contender, signal: Signal, reject: (reason: unknown) => void): void {
    const link = this.#waiting.add(contender);
    whenAborted(signal, () => {
      this.#waiting.remove(link);
      reject(signal.reason);
    });
  }

  /**
   * Checks whether the next waiter would take over the ticket of this turn. Only the latest turn can pass its
   * ticket on, because the waiter would otherwise overtake the turns that started after it.
   */
  canHandOver(turn: Turn, ticket: Ticket): boolean {
    return turn === this.#latest && (this.#waiting.first?.accepts(ticket) ?? false);
  }

  /** Records that a turn has to wait in etcd. */
  blocked(): void {
    this.#blocked++;
    for (const link of this.#waiting.links()) {
      if (!link.value.decline) continue;
      this.#waiting.remove(link);
      link.value.decline();
    }
  }

  granted(turn: Turn): LocalTurn {
    if (this.#wait === 'until released') return turn;
    void turn.end();
    return soloTurn;
  }

  async end(turn: Turn, left: Ticket | undefined): Promise<void> {
    const canHandOver = left !== undefined && this.canHandOver(turn, left);
    // Contenders that arrive in the meantime wait until the ticket is removed.
    if (left && !canHandOver) await leaveLine(left);
    if (turn.isBlocked) this.#blocked--;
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
    this.#latest = new Turn(this, ticket);
    return this.#latest;
  }

  #notifyIfIdle(): void {
    if (this.#turns === 0 && this.#waiting.isEmpty) this.#onIdle();
  }
}

class Turn implements LocalTurn {
  readonly ticket: Ticket | undefined;
  readonly #queue: LocalQueue;
  isBlocked = false;
  #hasEnded = false;

  constructor(queue: LocalQueue, ticket: Ticket | undefined) {
    this.#queue = queue;
    this.ticket = ticket;
  }

  hasSuccessor(ticket: Ticket): boolean {
    return this.#queue.canHandOver(this, ticket);
  }

  blocked(): void {
    if (this.isBlocked) return;
    this.isBlocked = true;
    this.#queue.blocked();
  }

  granted(): LocalTurn {
    return this.#queue.granted(this);
  }

  end(left?: Ticket): Promise<void> {
    // A hold that is lost as it is created ends its turn before `granted` does.
    if (this.#hasEnded) return soloTurn.end(left);
    this.#hasEnded = true;
    return this.#queue.end(this, left);
  }
}

/** Keeps one local queue per session and wait queue, for as long as it is in use. */
export class LocalQueues {
  readonly #queues = new WeakMap<Session, Map<string, LocalQueue>>();

  of(session: Session, linePrefix: string, wait: LocalWait = 'until released'): LocalQueue {
    const queues = this.#queues.get(session) ?? new Map<string, LocalQueue>();
    this.#queues.set(session, queues);
    const existing = queues.get(linePrefix);
    if (existing) return existing;
    const queue = new LocalQueue(wait, () => queues.delete(linePrefix));
    queues.set(linePrefix, queue);
    return queue;
  }
}
