import { equalBytes } from '../base/bytes.js';
import { type Signal, whenAborted } from '../base/cancellation.js';
import { invariant } from '../base/invariant.js';
import type { Link } from '../base/linked-list.js';
import { get } from '../store/model/operations.js';
import type { ResyncRead, PeriodicResync, Resyncable } from '../store/watch/resync.js';
import type { Ticket } from '../core/wait-queue/ticket.js';
import type { WaitQueue } from '../core/wait-queue/wait-queue.js';
import { type DeletionListener, DeletionWatch } from './deletion-watch.js';
import { idleWatchesOf } from './idle-watches.js';

/** Identifies the ticket ahead. The key alone is not enough, because a later ticket may reuse it. */
export interface Predecessor {
  readonly waitQueue: WaitQueue;
  readonly key: Uint8Array;
  readonly createRevision: bigint;
}

interface Watched {
  readonly predecessor: Predecessor;
  readonly watch: DeletionWatch;
}

interface PendingWait {
  /** The revision up to which the caller already knows the state. */
  readonly revision: bigint;
  readonly resolve: (changedAt: bigint) => void;
  readonly reject: (reason: unknown) => void;
}

/**
 * Watches the predecessors of a waiting ticket until they are removed. It keeps little state, because
 * thousands may exist at a time.
 */
export class PredecessorWatch implements Resyncable, DeletionListener {
  readonly ticket: Ticket;
  readonly #resync: PeriodicResync;
  readonly #link: Link<Resyncable>;
  #watches: readonly Watched[] = [];
  /** A revision at which the waiter must recheck, regardless of its predecessors. */
  #recheckAt = 0n;
  #failure: { readonly reason: unknown } | undefined;
  #pendingWait: PendingWait | undefined;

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
  untilGone(predecessors: readonly Predecessor[], revision: bigint): Promise<bigint> {
    invariant?.(
      predecessors.every(({ createRevision }) => createRevision < this.ticket.createRevision),
      'a predecessor is older than its waiter',
    );
    this.#watchOnly(predecessors, revision);
    return new Promise((resolve, reject) => {
      this.#pendingWait = { revision, resolve, reject };
      this.wake();
    });
  }

  #watchOnly(predecessors: readonly Predecessor[], seenAt: bigint): void {
    const previous = this.#watches;
    this.#watches = predecessors.map((predecessor) => {
      const existing = previous.find((each) => isSame(each.predecessor, predecessor));
      if (existing) return existing;
      return { predecessor, watch: this.#reuseOrOpenWatch(predecessor, seenAt) };
    });
    for (const each of previous) {
      if (!this.#watches.includes(each)) each.watch.end();
    }
  }

  #reuseOrOpenWatch({ waitQueue, key }: Predecessor, seenAt: bigint): DeletionWatch {
    const { request, session } = this.ticket;
    const idle = idleWatchesOf(request.views).take(waitQueue, key);
    if (!idle) return new DeletionWatch(session.store, key, seenAt, this);
    idle.listener = this;
    return idle;
  }

  /** Settles the pending wait if the watched tickets may have changed. */
  wake(): void {
    if (!this.#pendingWait) return;
    const { revision, resolve, reject } = this.#pendingWait;
    const changes = this.#watches.map(({ watch }) => watch.changedAt);
    const mayAllBeGone = changes.every((at) => at > revision);
    if (this.#failure) reject(this.#failure.reason);
    else if (this.#recheckAt > revision) resolve(this.#recheckAt);
    else if (mayAllBeGone) resolve(changes.reduce((latest, at) => (at > latest ? at : latest)));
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
      ...watches.map(({ predecessor }) => predecessor),
    ];
    return {
      reads: tickets.map(({ key }) => get(key, { keysOnly: true })),
      keyCount: tickets.length,
      // Rejected candidates that stayed until they were first would each block the role for a TTL.
      onRejected: this.ticket.request.roleLease ? (error) => this.fail(error) : undefined,
      onResult: (revision, results) => {
        const exists = (ticket: { readonly createRevision: bigint }, i: number): boolean =>
          results[i]?.kvs[0]?.createRevision === ticket.createRevision;
        if (tickets.every(exists)) {
          for (const { watch } of watches) watch.confirmExistsAt(revision);
        } else {
          this.recheck(revision);
        }
      },
    };
  }

  /**
   * Leaves the watches open for this client's next ticket. Call it only once the ticket is admitted. The
   * events that `confirmExistsAt` skipped are then about tickets that no later ticket can wait for.
   */
  keepWatches(): void {
    const idleWatches = idleWatchesOf(this.ticket.request.views);
    for (const { predecessor, watch } of this.#watches) idleWatches.keep(predecessor.waitQueue, watch);
    this.#watches = [];
  }

  end(): void {
    for (const { watch } of this.#watches) watch.end();
    this.#resync.remove(this.#link);
  }
}

function isSame(a: Predecessor, b: Predecessor): boolean {
  return a.createRevision === b.createRevision && equalBytes(a.key, b.key);
}
