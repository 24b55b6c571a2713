import type { ConclaveError } from '../../base/errors.js';
import type { StoreEvent } from '../model/results.js';
import type { WatchRequest } from '../transport.js';

/** What to watch. */
export type WatchSpec = Omit<WatchRequest, 'kind' | 'watchId'>;

/** Called in order, never from inside `open`. Must not throw. */
export interface WatchListener {
  /** Once: everything after `revision` (or from `startRevision` on) will be delivered. */
  created(revision: bigint): void;
  /** All matching events of one revision. */
  events(revision: bigint, events: readonly StoreEvent[]): void;
  /** A sign of life. Before etcd 3.4.25 it may overtake events: conclude nothing about what was delivered. */
  progress?(revision: bigint): void;
  /** Once, and the last call: the watch cannot go on (compacted, forbidden, closed). */
  ended(error: ConclaveError): void;
}

/** One watch as its owner sees it; survives streams. */
export class Watch {
  id = 0n;
  /** Creations refused in a row. */
  refusals = 0;
  readonly spec: WatchSpec;
  readonly #listener: WatchListener;
  readonly #onCancel: (watch: Watch) => void;
  /** The first revision that may have events to be delivered. */
  #next: bigint;
  /** Where the store was when it created this watch on the present stream. */
  #createdAt: bigint | undefined;
  #announced = false;
  #over = false;

  constructor(request: WatchSpec, listener: WatchListener, onCancel: (watch: Watch) => void) {
    this.spec = request;
    this.#listener = listener;
    this.#onCancel = onCancel;
    this.#next = request.startRevision;
  }

  /** The revision to watch from in order to go on where this watch stopped; 0n before the store has answered. */
  get nextRevision(): bigint {
    return this.#next;
  }

  /** No listener call after this returns. Idempotent. */
  cancel(): void {
    if (this.#over) return;
    this.#over = true;
    this.#onCancel(this);
  }

  /** Creates this watch on a new stream. */
  createCommand(): WatchRequest {
    this.#createdAt = undefined;
    return { kind: 'create', watchId: this.id, ...this.spec, startRevision: this.#next };
  }

  created(revision: bigint): void {
    this.refusals = 0;
    this.#createdAt = revision;
    if (this.#next === 0n) this.#next = revision + 1n;
    if (this.#announced) return;
    this.#announced = true;
    this.#listener.created(revision);
  }

  receive(events: readonly StoreEvent[]): void {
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
   * The stream is at `revision`. @param isInOrder all events up to there have come, of the watches that it had when it said so: an
   * earlier revision than that of its creation may have been said before
   */
  progress(revision: bigint, isInOrder: boolean): void {
    if (isInOrder && this.#createdAt !== undefined && revision > this.#createdAt) this.passOver(revision);
    if (this.#announced && !this.#over) this.#listener.progress?.(revision);
  }

  /** What happened up to `revision` is known, also without this watch: it is not asked for again. */
  passOver(revision: bigint): void {
    if (this.#next !== 0n && revision >= this.#next) this.#next = revision + 1n;
  }

  end(error: ConclaveError): void {
    if (this.#over) return;
    this.#over = true;
    this.#listener.ended(error);
  }

  #deliver(revision: bigint, events: readonly StoreEvent[]): void {
    if (this.#over || revision < this.#next) return;
    this.#next = revision + 1n;
    this.#listener.events(revision, events);
  }
}
