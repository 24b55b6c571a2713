import { toText } from '../base/bytes.js';
import type { Signal } from '../base/cancellation.js';
import { ResourceExhaustedError } from '../base/errors.js';
import { type Runtime, sleep } from '../base/runtime.js';
import {
  compare,
  type Compare,
  get,
  type GetOp,
  type KeyRange,
  type Op,
  put,
  remove,
  txn,
  type TxnOp,
} from '../store/model/operations.js';
import type { KeyValue } from '../store/model/results.js';
import { isSpaceExceeded } from '../store/request/outcome.js';
import { isUnavailableOrUnknown, retry } from '../store/request/retry.js';
import type { Session } from '../core/session/session.js';
import type { DelayMarker } from '../core/wait-queue/wait-queue.js';
import type { LockDelayClock } from './lock-delay-clock.js';

/** An admitted ticket that still has to pass the lock delay. */
export interface AdmittedTicket {
  readonly session: Session;
  readonly key: string;
  readonly createRevision: bigint;
  /** The non-ticket keys read by the transaction that created the ticket. */
  readonly settings: readonly KeyValue[];
}

/**
 * Delays the next holder after a crash, but not after a normal release. It is meant for resources that cannot
 * check a fencing token, and gives the crashed holder's in-flight requests time to arrive. Modeled on
 * lock-delay in Chubby and Consul.
 *
 * Each holder writes a marker that contains its ticket's key and has no lease. A release removes the marker,
 * but a crash does not. If the lock is free, the marker is written together with the ticket. Otherwise, it
 * costs one more round trip.
 *
 * The delay starts when a contender finds the marker of a vanished ticket, and two timers measure it:
 *
 * - The contender's monotonic clock, after which it overwrites or deletes the marker.
 * - A lease that the contender attaches to the marker, for the case that no process lives long enough. The
 *   lease alone would not do, because every etcd election restarts it.
 *
 * Only contenders that configure a lock delay honor it.
 */
export class LockDelay implements DelayMarker {
  readonly key: string;
  readonly delayMs: number;
  readonly #runtime: Runtime;
  readonly #delayClock: LockDelayClock;

  constructor(runtime: Runtime, key: string, delayMs: number, delayClock: LockDelayClock) {
    this.#runtime = runtime;
    this.key = key;
    this.delayMs = delayMs;
    this.#delayClock = delayClock;
  }

  read(): GetOp {
    return get(this.key);
  }

  hasNoMarker(): Compare {
    return compare.createRevision(this.key, '=', 0n);
  }

  markerIn(settings: readonly KeyValue[]): KeyValue | undefined {
    return settings.find(({ key }) => toText(key) === this.key);
  }

  /**
   * Returns the operation that writes the marker when a ticket is created. It writes only if the wait queue
   * is empty and has no marker, because the new ticket is then the holder.
   */
  opToWriteMarker(tickets: KeyRange, ticketKey: Uint8Array): TxnOp {
    return txn({
      if: [compare.createRevision(tickets, '=', 0n), this.hasNoMarker()],
      then: [put(this.key, ticketKey)],
    });
  }

  /** Returns the part of a release that removes the marker if it belongs to this ticket. */
  opToRemoveMarker(ticketKey: string): TxnOp {
    return txn({ if: [compare.value(this.key, '=', ticketKey)], then: [remove(this.key)] });
  }

  /**
   * Resolves when the marker belongs to this ticket. The grant takes effect only then.
   *
   * @param onWaiting called with the wait reason
   * @throws the signal's reason; ConflictError if another client removed the ticket; ResourceExhaustedError
   */
  async pass(ticket: AdmittedTicket, signal: Signal, onWaiting: (reason: string) => void): Promise<void> {
    if (isMarkerOf(ticket, this.markerIn(ticket.settings))) return;
    let marker = await this.#tryWriteMarker(ticket, this.hasNoMarker(), signal);
    while (!isMarkerOf(ticket, marker)) {
      if (marker) await this.#waitOut(ticket.session, marker, signal, onWaiting);
      const unchanged = compare.modRevision(this.key, '=', marker?.modRevision ?? 0n);
      marker = await this.#tryWriteMarker(ticket, unchanged, signal);
    }
    this.#delayClock.forget(this.key);
  }

  /**
   * Deletes the marker if the delay has elapsed, and otherwise makes sure that the delay is running.
   *
   * @param settings the non-ticket keys, from a revision at which the wait queue was empty
   * @returns true if the marker is gone
   */
  async endIfElapsed(session: Session, settings: readonly KeyValue[]): Promise<boolean> {
    const marker = this.markerIn(settings);
    if (marker) {
      const remainingMs = this.#startOrReadClock(marker);
      if (remainingMs > 0) {
        await this.#attachLease(session, marker);
        return false;
      }
      const isRemoved = await this.#changeMarker(session, marker, remove(this.key));
      if (!isRemoved) return false;
    }
    this.#delayClock.forget(this.key);
    return true;
  }

  async #waitOut(
    session: Session,
    marker: KeyValue,
    signal: Signal,
    onWaiting: (reason: string) => void,
  ): Promise<void> {
    const crashed = toText(marker.value);
    this.#runtime.probe('delay.waiting');
    onWaiting(
      `the previous holder (${crashed}) did not release it, and the lock delay is ${this.delayMs} ms`,
    );
    const remainingMs = this.#startOrReadClock(marker);
    // `close` waits for background work, so the lease is attached even if the caller times out and exits.
    if (remainingMs > 0) session.runInBackground(this.#attachLease(session, marker));
    await sleep(this.#runtime, this.#startOrReadClock(marker), { signal });
  }

  /**
   * Returns the milliseconds that remain of the delay. Call it only for a marker whose ticket is known to be
   * gone, because the first call starts the clock.
   */
  #startOrReadClock(marker: KeyValue): number {
    const now = this.#runtime.now();
    const startedAt = this.#delayClock.startOnce(this.key, marker, now);
    return Math.max(0, startedAt + this.delayMs - now);
  }

  /** Makes etcd delete the marker after the delay. Never rejects, because the next contender tries again. */
  async #attachLease(session: Session, marker: KeyValue): Promise<void> {
    if (marker.lease !== 0n) return;
    const ttlSeconds = Math.ceil(this.delayMs / 1_000);
    const lease = await session.store.lease
      .grant({ ttlSeconds }, { timeoutMs: session.requestTimeoutMs })
      .catch(() => undefined);
    if (lease) await this.#changeMarker(session, marker, put(this.key, marker.value, { lease: lease.id }));
  }

  /**
   * Applies `change` unless the marker has been written since it was read. Never rejects.
   *
   * @returns true if the change is known to have been applied
   */
  async #changeMarker(session: Session, { modRevision }: KeyValue, change: Op): Promise<boolean> {
    const isAsRead = compare.modRevision(this.key, '=', modRevision);
    return session.store
      .commitAlone({ if: [isAsRead], then: [change] }, { timeoutMs: session.requestTimeoutMs })
      .then(
        ({ succeeded }) => succeeded,
        () => false,
      );
  }

  /**
   * Tries to write the marker, and returns the resulting marker. Delayed duplicates are harmless, because
   * they require the ticket to exist and write the same value.
   */
  async #tryWriteMarker(
    { session, key, createRevision }: AdmittedTicket,
    condition: Compare,
    signal: Signal,
  ): Promise<KeyValue | undefined> {
    const ticketExists = compare.createRevision(key, '=', createRevision);
    const reads = [get(this.key), get(key)] as const;
    const response = await retry(
      this.#runtime,
      () =>
        session.store.commitAlone(
          { if: [ticketExists, condition], then: [put(this.key, key), ...reads], else: reads },
          { timeoutMs: session.requestTimeoutMs },
        ),
      {
        signal,
        shouldRetry: (error) => {
          if (isSpaceExceeded(error)) throw new ResourceExhaustedError(overQuotaMessage, { cause: error });
          return !signal.aborted && isUnavailableOrUnknown(error);
        },
      },
    );
    const [marker, ticket] = response.responses.flatMap((each) => (each.kind === 'get' ? [each.kvs[0]] : []));
    if (ticket?.createRevision !== createRevision) {
      await session.confirm();
      throw session.messages.of(key).goneError(key);
    }
    return marker;
  }
}

function isMarkerOf({ key }: AdmittedTicket, marker: KeyValue | undefined): boolean {
  return marker !== undefined && toText(marker.value) === key;
}

const overQuotaMessage = 'etcd is over its space quota: cannot write the lock-delay marker';
