import type { Signal } from '../base/cancellation.js';
import { toText } from '../base/bytes.js';
import { ResourceExhaustedError } from '../base/errors.js';
import { type Runtime, sleep } from '../base/runtime.js';
import {
  compare,
  type Compare,
  get,
  type GetOp,
  type KeyRange,
  put,
  remove,
  txn,
  type TxnOp,
} from '../store/model/operations.js';
import type { KeyValue } from '../store/model/results.js';
import { isSpaceExceeded } from '../store/request/outcome.js';
import { isUnavailableOrUnknown, retry } from '../store/request/retry.js';
import type { LockDelayClock } from './lock-delay-clock.js';
import type { Session } from '../session/session.js';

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
 * but a crash does not. A successor that finds the marker of a vanished ticket waits for the delay and then
 * overwrites the marker. The delay is measured on the successor's clock, from when its process first saw the
 * marker. If the lock is free, the marker is written together with the ticket. Otherwise, it costs one more
 * round trip.
 *
 * Only contenders that configure a lock delay honor it.
 */
export class LockDelay {
  readonly key: string;
  readonly delayMs: number;
  readonly #runtime: Runtime;
  readonly #delayClock: LockDelayClock;

  constructor(runtime: Runtime, key: string, delayMs: number, seen: LockDelayClock) {
    this.#runtime = runtime;
    this.key = key;
    this.delayMs = delayMs;
    this.#delayClock = seen;
  }

  read(): GetOp {
    return get(this.key);
  }

  isUnmarked(): Compare {
    return compare.createRevision(this.key, '=', 0n);
  }

  isMarkedIn(settings: readonly KeyValue[]): boolean {
    return this.#markerIn(settings) !== undefined;
  }

  /**
   * Returns the operation that writes the marker when a ticket is created. It writes only if the wait queue
   * is empty and has no marker, because the new ticket is then the holder.
   */
  mark(tickets: KeyRange, ticketKey: Uint8Array): TxnOp {
    return txn({
      if: [compare.createRevision(tickets, '=', 0n), this.isUnmarked()],
      then: [put(this.key, ticketKey)],
    });
  }

  /** Returns the part of a release that removes the marker if it belongs to this ticket. */
  unmark(ticketKey: string): TxnOp {
    return txn({ if: [compare.value(this.key, '=', ticketKey)], then: [remove(this.key)] });
  }

  /**
   * Resolves when the marker belongs to this ticket. The grant takes effect only then.
   *
   * @param onWaiting called with the wait reason
   * @throws the signal's reason; ConflictError if another client removed the ticket; ResourceExhaustedError
   */
  async pass(ticket: AdmittedTicket, signal: Signal, onWaiting: (what: string) => void): Promise<void> {
    if (isMarkerOf(ticket, this.#markerIn(ticket.settings))) return;
    let marker = await this.#tryMark(ticket, this.isUnmarked(), signal);
    while (!isMarkerOf(ticket, marker)) {
      const crashed = marker ? toText(marker.value) : 'unknown';
      this.#runtime.probe('delay.waiting');
      onWaiting(
        `; the previous holder (${crashed}) did not release it, and the lock delay is ${this.delayMs} ms`,
      );
      const modRevision = marker?.modRevision ?? 0n;
      const now = this.#runtime.now();
      const waitedMs = now - this.#delayClock.since(this.key, modRevision, now);
      await sleep(this.#runtime, Math.max(0, this.delayMs - waitedMs), { signal });
      marker = await this.#tryMark(ticket, compare.modRevision(this.key, '=', modRevision), signal);
    }
    this.#delayClock.forget(this.key);
  }

  /**
   * Tries to write the marker, and returns the resulting marker. Delayed duplicates are harmless, because
   * they require the ticket to exist and write the same value.
   */
  async #tryMark(
    { session, key, createRevision }: AdmittedTicket,
    condition: Compare,
    signal: Signal,
  ): Promise<KeyValue | undefined> {
    const mine = compare.createRevision(key, '=', createRevision);
    const reads = [get(this.key), get(key)] as const;
    const response = await retry(
      this.#runtime,
      () =>
        session.store.commitAlone(
          { if: [mine, condition], then: [put(this.key, key), ...reads], else: reads },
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

  #markerIn(settings: readonly KeyValue[]): KeyValue | undefined {
    return settings.find(({ key }) => toText(key) === this.key);
  }
}

function isMarkerOf({ key }: AdmittedTicket, marker: KeyValue | undefined): boolean {
  return marker !== undefined && toText(marker.value) === key;
}

const overQuotaMessage = 'etcd is over its space quota: cannot write the lock-delay marker';
