import type { ConclaveError } from '../../base/errors.js';
import { includesKey } from '../model/key-text.js';
import type { StoreEvent } from '../model/results.js';
import type { WatchRequest } from '../transport.js';

/** The id in a message that refers to no watch, or to a watch whose creation was rejected. */
export const noWatchId = -1n;

/** The range and options of a watch. */
export type WatchSpec = Omit<WatchRequest, 'kind' | 'watchId'>;

/**
 * The callbacks of a watch. They are called in order, never synchronously from `open`, and must not throw.
 */
export interface WatchListener {
  /** Called once. All events after `revision` (or from `startRevision` on) will be delivered. */
  created(revision: bigint): void;
  /** Called when the watch continues on a new stream, perhaps after a restore that this client cannot detect. */
  resumed?(revision: bigint): void;
  /** Called with all matching events of one revision. */
  events(revision: bigint, events: readonly StoreEvent[]): void;
  /**
   * Called for a progress notification. Before etcd 3.4.25 it may overtake events, so it does not prove that
   * they were delivered.
   */
  progress?(revision: bigint): void;
  /**
   * Called once, as the last callback, when the watch cannot continue (compacted, permission denied or
   * closed).
   */
  ended(error: ConclaveError): void;
}

/** The owner's handle to a watch. It persists across stream reconnects. */
export class Watch {
  id = 0n;
  /** The number of consecutive rejected creations. */
  rejections = 0;
  readonly spec: WatchSpec;
  readonly #listener: WatchListener;
  readonly #onCancel: (watch: Watch) => void;
  /** The first revision that may have undelivered events. */
  #next: bigint;
  /** The cluster's revision when this watch was created on the current stream. */
  #createdAt: bigint | undefined;
  #announced = false;
  #isDone = false;

  constructor(request: WatchSpec, listener: WatchListener, onCancel: (watch: Watch) => void) {
    this.spec = request;
    this.#listener = listener;
    this.#onCancel = onCancel;
    this.#next = request.startRevision;
  }

  /**
   * The revision from which to resume this watch. For a watch without a start revision, it is 0n until etcd
   * responds.
   */
  get nextRevision(): bigint {
    return this.#next;
  }

  /** Cancels the watch. The listener is not called after this returns. Idempotent. */
  cancel(): void {
    if (this.#isDone) return;
    this.#isDone = true;
    this.#onCancel(this);
  }

  /** Returns the command that creates this watch on a new stream. */
  createCommand(): WatchRequest {
    this.#createdAt = undefined;
    return { kind: 'create', watchId: this.id, ...this.spec, startRevision: this.#next };
  }

  created(revision: bigint): void {
    this.rejections = 0;
    this.#createdAt = revision;
    if (this.#next === 0n) this.#next = revision + 1n;
    if (this.#announced) return this.#listener.resumed?.(revision);
    this.#announced = true;
    this.#listener.created(revision);
  }

  /** Delivers the events that are in the watched range. Only a faulty server or proxy sends others. */
  receive(received: readonly StoreEvent[]): void {
    const events = received.filter(({ kv }) => includesKey(this.spec.range, kv.key));
    let from = 0;
    while (from < events.length) {
      const revision = events[from]?.kv.modRevision ?? 0n;
      let to = from + 1;
      while (events[to]?.kv.modRevision === revision) to++;
      this.#deliver(revision, events.slice(from, to));
      from = to;
    }
  }

  /**
   * Handles a progress notification for `revision`.
   *
   * @param isInOrder whether all events up to `revision` have been received. That guarantee covers only the
   *   watches that existed when etcd sent the notification, so this watch advances only if `revision` is
   *   later than the revision at which the watch was created.
   */
  progress(revision: bigint, isInOrder: boolean): void {
    if (isInOrder && this.#createdAt !== undefined && revision > this.#createdAt) this.skipThrough(revision);
    if (this.#announced && !this.#isDone) this.#listener.progress?.(revision);
  }

  /**
   * Skips the revisions up to and including `revision`, whose changes are already known, so that a reconnect
   * does not request them again.
   */
  skipThrough(revision: bigint): void {
    if (this.#next !== 0n && revision >= this.#next) this.#next = revision + 1n;
  }

  end(error: ConclaveError): void {
    if (this.#isDone) return;
    this.#isDone = true;
    this.#listener.ended(error);
  }

  #deliver(revision: bigint, events: readonly StoreEvent[]): void {
    if (this.#isDone || revision < this.#next) return;
    this.#next = revision + 1n;
    this.#listener.events(revision, events);
  }
}
