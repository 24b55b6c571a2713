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

/** A ticket as it was seen. Its key may be used again, by another one. */
export type SeenTicket = Pick<KeyValue, 'key' | 'createRevision'>;

interface Waiting {
  /** Up to where everything is known. */
  readonly revision: bigint;
  readonly resolve: (newsAt: bigint) => void;
  readonly reject: (reason: unknown) => void;
}

/** One who waits with a ticket until others have gone. Thousands may do so at a time: it keeps little. */
export class Follower implements Watcher {
  readonly ticket: Ticket;
  readonly #slowLook: SlowLook;
  readonly #link: Link<Watcher>;
  #followed: readonly Followed[] = [];
  /** It has to look at this revision, whoever stands before it. */
  #mustLookAt = 0n;
  #failure: { readonly reason: unknown } | undefined;
  #waiting: Waiting | undefined;

  /** @param signal that of one call: ends the waiting, with its reason */
  constructor(ticket: Ticket, signal: Signal) {
    this.ticket = ticket;
    this.#slowLook = ticket.request.views.slowLook;
    this.#link = this.#slowLook.add(this);
    whenAborted(signal, () => this.fail(signal.reason));
  }

  /**
   * Follows these and no others, from `revision` on, at which they stood. Resolves when it is time to look again: all of them may
   * have gone, or something is wrong with its own.
   *
   * @returns a revision that shows it
   * @throws AuthError, ClosedError: they cannot be followed any more; the signal's reason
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

  /** There may be news of those that it follows. */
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

  /** At its own ticket, too: should that be gone, it is news as well, though it comes late. */
  look(): Look {
    const { createRevision, spots } = this.ticket;
    const followed = this.#followed; // by the time of the answer it may follow others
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
  /** It may have gone by this revision. */
  newsAt = 0n;

  /** @param seenAt at which it stood */
  constructor(follower: Follower, ticket: SeenTicket, seenAt: bigint) {
    this.ticket = ticket;
    this.#follower = follower;
    this.#seenAt = seenAt;
    this.#watch = this.#open();
  }

  isOf({ key, createRevision }: SeenTicket): boolean {
    return createRevision === this.ticket.createRevision && equalBytes(key, this.ticket.key);
  }

  /** It stood then: what was before is not asked for again. */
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

  /** From now on, since etcd serves a watch late that begins at the present or before. What was before has to be looked at. */
  #open(): Watch {
    return this.#follower.ticket.session.store.listen(this.ticket, deletions, this);
  }
}

const deletions = { exclude: ['put'] } as const;
