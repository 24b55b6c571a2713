import { equalBytes } from '../base/bytes.js';
import type { Signal } from '../base/cancellation.js';
import { CompactedError, type ConclaveError } from '../base/errors.js';
import type { Link } from '../base/linked-list.js';
import { whenAborted } from '../base/when-aborted.js';
import { get } from '../store/model/operations.js';
import type { KeyValue } from '../store/model/results.js';
import type { Watch, WatchListener } from '../store/watch/watch.js';
import type { Look, SlowLook, Watcher } from './resync.js';
import type { Ticket } from './ticket.js';

/** Identifies an observed ticket. The key alone is not enough, because a later ticket may reuse it. */
export type SeenTicket = Pick<KeyValue, 'key' | 'createRevision'>;

interface Waiting {
  /** The revision up to which the caller already knows the state. */
  readonly revision: bigint;
  readonly resolve: (newsAt: bigint) => void;
  readonly reject: (reason: unknown) => void;
}

/**
 * Watches the predecessors of a waiting ticket until they are removed. It keeps little state, because
 * thousands may exist at a time.
 */
export class Follower implements Watcher {
  readonly ticket: Ticket;
  readonly #slowLook: SlowLook;
  readonly #link: Link<Watcher>;
  #followed: readonly Followed[] = [];
  /** A revision at which the waiter must recheck, regardless of its predecessors. */
  #mustLookAt = 0n;
  #failure: { readonly reason: unknown } | undefined;
  #waiting: Waiting | undefined;

  /** @param signal must belong to one call; aborts the wait with its reason */
  constructor(ticket: Ticket, signal: Signal) {
    this.ticket = ticket;
    this.#slowLook = ticket.request.views.slowLook;
    this.#link = this.#slowLook.add(this);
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
    const before = this.#followed;
    this.#followed = tickets.map(
      (ticket) => before.find((each) => each.isOf(ticket)) ?? new Followed(this, ticket, revision),
    );
    for (const each of before) if (!this.#followed.includes(each)) each.end();
    return new Promise((resolve, reject) => {
      this.#waiting = { revision, resolve, reject };
      this.wake();
    });
  }

  /** Settles the pending wait if the watched tickets may have changed. */
  wake(): void {
    if (!this.#waiting) return;
    const { revision, resolve, reject } = this.#waiting;
    const news = this.#followed.map(({ newsAt }) => newsAt);
    if (this.#failure) reject(this.#failure.reason);
    else if (this.#mustLookAt > revision) resolve(this.#mustLookAt);
    else if (news.every((at) => at > revision))
      resolve(news.reduce((latest, at) => (at > latest ? at : latest)));
  }

  mustLook(revision: bigint): void {
    if (revision > this.#mustLookAt) this.#mustLookAt = revision;
    this.wake();
  }

  fail(reason: unknown): void {
    this.#failure ??= { reason };
    this.wake();
  }

  /**
   * Reads the watched tickets and also the waiter's own ticket, so that its removal is detected eventually.
   */
  look(): Look {
    const { createRevision, spots } = this.ticket;
    const followed = this.#followed; // the watched tickets may change before the response arrives
    const tickets = [
      ...spots.map(({ key }) => ({ key, createRevision })),
      ...followed.map(({ ticket }) => ticket),
    ];
    return {
      reads: tickets.map(({ key }) => get(key, { keysOnly: true })),
      keys: tickets.length,
      seen: (revision, results) => {
        const isThere = (ticket: { readonly createRevision: bigint }, i: number): boolean =>
          results[i]?.kvs[0]?.createRevision === ticket.createRevision;
        if (!tickets.every(isThere)) this.mustLook(revision);
        else for (const each of followed) each.passOver(revision);
      },
    };
  }

  end(): void {
    for (const each of this.#followed) each.end();
    this.#slowLook.remove(this.#link);
  }
}

class Followed implements WatchListener {
  readonly ticket: SeenTicket;
  readonly #follower: Follower;
  readonly #seenAt: bigint;
  #watch: Watch;
  /** The ticket may have been removed by this revision. */
  newsAt = 0n;

  /** @param seenAt a revision at which the ticket existed */
  constructor(follower: Follower, ticket: SeenTicket, seenAt: bigint) {
    this.ticket = ticket;
    this.#follower = follower;
    this.#seenAt = seenAt;
    this.#watch = this.#open();
  }

  isOf({ key, createRevision }: SeenTicket): boolean {
    return createRevision === this.ticket.createRevision && equalBytes(key, this.ticket.key);
  }

  /** Records that the ticket existed at `revision`, so a resumed watch need not request earlier events. */
  passOver(revision: bigint): void {
    this.#watch.passOver(revision);
  }

  end(): void {
    this.#watch.cancel();
  }

  created(revision: bigint): void {
    const { runtime } = this.#follower.ticket.session.options;
    runtime.probe('line.watching');
    if (revision > this.#seenAt) runtime.probe('line.filled');
    this.events(revision);
  }

  events(revision: bigint): void {
    this.newsAt = revision;
    this.#follower.wake();
  }

  ended(error: ConclaveError): void {
    if (!(error instanceof CompactedError)) return this.#follower.fail(error);
    this.#follower.ticket.session.options.runtime.probe('line.compacted');
    this.#watch = this.#open();
  }

  /**
   * Watches without a start revision, because etcd delays a watch that starts at or before the current
   * revision. A read has to cover the gap.
   */
  #open(): Watch {
    return this.#follower.ticket.session.store.listen(this.ticket, deletions, this);
  }
}

const deletions = { exclude: ['put'] } as const;
