import { equalBytes } from '../base/bytes.js';
import type { Signal } from '../base/cancellation.js';
import { CompactedError, type ConclaveError } from '../base/errors.js';
import type { Link } from '../base/linked-list.js';
import { whenAborted } from '../base/when-aborted.js';
import { get } from '../store/model/operations.js';
import type { KeyValue } from '../store/model/results.js';
import type { Watch, WatchListener } from '../store/watch/watch.js';
import type { ResyncRead, PeriodicResync, Resyncable } from './resync.js';
import type { Ticket } from './ticket.js';

/** Identifies an observed ticket. The key alone is not enough, because a later ticket may reuse it. */
export type SeenTicket = Pick<KeyValue, 'key' | 'createRevision'>;

interface Waiting {
  /** The revision up to which the caller already knows the state. */
  readonly revision: bigint;
  readonly resolve: (changedAt: bigint) => void;
  readonly reject: (reason: unknown) => void;
}

/**
 * Watches the predecessors of a waiting ticket until they are removed. It keeps little state, because
 * thousands may exist at a time.
 */
export class PredecessorWatch implements Resyncable {
  readonly ticket: Ticket;
  readonly #resync: PeriodicResync;
  readonly #link: Link<Resyncable>;
  #watches: readonly TicketWatch[] = [];
  /** A revision at which the waiter must recheck, regardless of its predecessors. */
  #recheckAt = 0n;
  #failure: { readonly reason: unknown } | undefined;
  #waiting: Waiting | undefined;

  /** @param signal must belong to one call; aborts the wait with its reason */
  constructor(ticket: Ticket, signal: Signal) {
    this.ticket = ticket;
    this.#resync = ticket.request.views.resync;
    this.#link = this.#resync.add(this);
    whenAborted(signal, () => this.fail(signal.reason));
  }

  /**
   * Watches exactly these tickets, which existed at `revision`. Resolves when the caller should recheck,
   * because all of them may be gone or because its own ticket may be gone.
   *
   * @returns a revision that reflects the change
   * @throws AuthError or ClosedError if the watch fails permanently; the signal's reason
   */
  untilGone(tickets: readonly SeenTicket[], revision: bigint): Promise<bigint> {
    const before = this.#watches;
    this.#watches = tickets.map(
      (ticket) => before.find((each) => each.isOf(ticket)) ?? new TicketWatch(this, ticket, revision),
    );
    for (const each of before) if (!this.#watches.includes(each)) each.end();
    return new Promise((resolve, reject) => {
      this.#waiting = { revision, resolve, reject };
      this.wake();
    });
  }

  /** Settles the pending wait if the watched tickets may have changed. */
  wake(): void {
    if (!this.#waiting) return;
    const { revision, resolve, reject } = this.#waiting;
    const changes = this.#watches.map(({ changedAt }) => changedAt);
    if (this.#failure) reject(this.#failure.reason);
    else if (this.#recheckAt > revision) resolve(this.#recheckAt);
    else if (changes.every((at) => at > revision))
      resolve(changes.reduce((latest, at) => (at > latest ? at : latest)));
  }

  recheck(revision: bigint): void {
    if (revision > this.#recheckAt) this.#recheckAt = revision;
    this.wake();
  }

  fail(reason: unknown): void {
    this.#failure ??= { reason };
    this.wake();
  }

  /**
   * Reads the watched tickets and also the waiter's own ticket, so that its removal is detected eventually.
   */
  resyncRead(): ResyncRead {
    const { createRevision, entries } = this.ticket;
    const watches = this.#watches; // the watched tickets may change before the response arrives
    const tickets = [
      ...entries.map(({ key }) => ({ key, createRevision })),
      ...watches.map(({ ticket }) => ticket),
    ];
    return {
      reads: tickets.map(({ key }) => get(key, { keysOnly: true })),
      keyCount: tickets.length,
      onResult: (revision, results) => {
        const exists = (ticket: { readonly createRevision: bigint }, i: number): boolean =>
          results[i]?.kvs[0]?.createRevision === ticket.createRevision;
        if (!tickets.every(exists)) this.recheck(revision);
        else for (const each of watches) each.confirmExistsAt(revision);
      },
    };
  }

  end(): void {
    for (const each of this.#watches) each.end();
    this.#resync.remove(this.#link);
  }
}

class TicketWatch implements WatchListener {
  readonly ticket: SeenTicket;
  readonly #owner: PredecessorWatch;
  readonly #seenAt: bigint;
  #watch: Watch;
  /** The ticket may have been removed by this revision. */
  changedAt = 0n;

  /** @param seenAt a revision at which the ticket existed */
  constructor(owner: PredecessorWatch, ticket: SeenTicket, seenAt: bigint) {
    this.ticket = ticket;
    this.#owner = owner;
    this.#seenAt = seenAt;
    this.#watch = this.#open();
  }

  isOf({ key, createRevision }: SeenTicket): boolean {
    return createRevision === this.ticket.createRevision && equalBytes(key, this.ticket.key);
  }

  /** Records that the ticket existed at `revision`, so a resumed watch need not request earlier events. */
  confirmExistsAt(revision: bigint): void {
    this.#watch.skipThrough(revision);
  }

  end(): void {
    this.#watch.cancel();
  }

  created(revision: bigint): void {
    const { runtime } = this.#owner.ticket.session.options;
    runtime.probe('line.watching');
    if (revision > this.#seenAt) runtime.probe('line.filled');
    this.events(revision);
  }

  events(revision: bigint): void {
    this.changedAt = revision;
    this.#owner.wake();
  }

  ended(error: ConclaveError): void {
    if (!(error instanceof CompactedError)) return this.#owner.fail(error);
    this.#owner.ticket.session.options.runtime.probe('line.compacted');
    this.#watch = this.#open();
  }

  /**
   * Watches without a start revision, because etcd delays a watch that starts at or before the current
   * revision. The waiter must therefore re-read to detect a deletion that happened before the watch started.
   */
  #open(): Watch {
    return this.#owner.ticket.session.store.listen(this.ticket, deletions, this);
  }
}

const deletions = { exclude: ['put'] } as const;
