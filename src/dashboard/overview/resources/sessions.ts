import { extendedLeaseIn } from '../../../core/session/open-lease.js';
import type { Holder } from '../../../core/session/holder.js';
import type { KeyValue } from '../../../store/model/results.js';
import type { NamespaceCache } from '../cache/namespace-cache.js';
import { decodeEntries } from './decode-entries.js';
import type { DecodedWaitQueue } from './wait-queues.js';
import { holderOf } from './tickets.js';

interface SessionLease {
  readonly lease: bigint;
  readonly holder: Holder | undefined;
  /** The lease of the session that this lease extends. */
  readonly extended: bigint | undefined;
}

/** The sessions of a namespace. An extension (see `Session.extend`) counts as the session that it extends. */
export class Sessions {
  readonly count: number;
  /** The owner of each lease. */
  readonly holders: ReadonlyMap<bigint, Holder>;
  readonly #extended: ReadonlyMap<bigint, bigint>;

  constructor(cache: NamespaceCache) {
    const leases = decodeEntries(cache, 'session', (_, kvs) => leaseIn(kvs));
    this.holders = new Map(leases.flatMap(({ lease, holder }) => (holder ? [[lease, holder]] : [])));
    this.#extended = new Map(
      leases.flatMap(({ lease, extended }) => (extended === undefined ? [] : [[lease, extended]])),
    );
    this.count = leases.length - this.#extended.size;
  }

  /** Returns the wait queue with each ticket's lease replaced by the lease of its session. */
  attribute(waitQueue: DecodedWaitQueue): DecodedWaitQueue {
    if (this.#extended.size === 0) return waitQueue;
    const toSession = (ticket: KeyValue): KeyValue => {
      const lease = this.#extended.get(ticket.lease);
      return lease === undefined ? ticket : { ...ticket, lease };
    };
    return {
      ...waitQueue,
      holders: waitQueue.holders.map(toSession),
      waiters: waitQueue.waiters.map(toSession),
    };
  }
}

/** The session key is the shortest. The others are release requests, notices and receipts. */
function leaseIn(kvs: readonly KeyValue[]): SessionLease | undefined {
  const [session] = kvs.toSorted((a, b) => a.key.length - b.key.length);
  return session && { lease: session.lease, holder: holderOf(session), extended: extendedLeaseIn(session) };
}
