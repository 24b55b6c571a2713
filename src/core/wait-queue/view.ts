import type { Signal } from '../../base/cancellation.js';
import { CompactedError, type ConclaveError, FutureRevisionError } from '../../base/errors.js';
import { readAtLeast } from '../../store/read/read-at-least.js';
import { ReadBatcher } from '../../store/read/read-batcher.js';
import { isUnavailable, retry } from '../../store/request/retry.js';
import type { Link } from '../../base/linked-list.js';
import type { Runtime, Timer } from '../../base/runtime.js';
import { whenAborted } from '../../base/when-aborted.js';
import { keyText } from '../../store/model/key-text.js';
import { get } from '../../store/model/operations.js';
import type { StoreEvent } from '../../store/model/results.js';
import type { Store } from '../../store/store.js';
import type { Watch } from '../../store/watch/watch.js';
import { ConcurrencyLimit } from './concurrency-limit.js';
import { IdleWatches } from './idle-watches.js';
import { type WaitQueue, type WaitQueueState, maxShortQueueKeys, unread } from './wait-queue.js';
import { WaitQueueReplica } from './replica.js';
import {
  type ResyncRead,
  PeriodicResync,
  type PeriodicResyncOptions,
  type Resyncable,
} from '../../store/watch/resync.js';

interface Waiter {
  readonly predicate: (state: WaitQueueState) => boolean;
  readonly reject: (error: unknown) => void;
  /** The last state passed to the predicate. */
  seen?: WaitQueueState;
}

/**
 * How long the view of a long wait queue outlives its last waiter. Tickets come in waves, and each wave would
 * otherwise list the wait queue again.
 */
const lingerMs = 1_000;

/**
 * A local replica of one wait queue, shared by all of this client's waiters in it. It uses one watch, and no
 * read per change.
 *
 * The view is always exact at its revision. It starts from a read, or from the response to the transaction
 * that created a ticket, which also lists the wait queue. It then applies watch events.
 *
 * The watch is opened without a start revision. If a watch starts at or before the current revision, etcd
 * serves it from a catch-up loop that runs only every 100 ms. Instead, `created` reports the revision after
 * which the watch delivers every event, and events are applied only once the view has reached that revision.
 */
export class WaitQueueView implements Resyncable {
  readonly #waitQueue: WaitQueue;
  readonly #store: Store;
  readonly #runtime: Runtime;
  readonly #resync: PeriodicResync;
  readonly #onIdle: () => void;
  readonly #waiters = new Set<Waiter>();
  #replica: WaitQueueReplica;
  #isNotifyPending = false;
  #lingerTimer: Timer | undefined;
  #watch: Watch | undefined;
  #link: Link<Resyncable> | undefined;
  /** The watch delivers every event after this revision. Undefined until the watch is created. */
  #completeAfter: bigint | undefined;
  /** Events that cannot be applied yet, because the view is older than `#completeAfter`. */
  #buffered: (readonly [revision: bigint, events: readonly StoreEvent[]])[] = [];

  constructor(store: Store, resync: PeriodicResync, waitQueue: WaitQueue, onIdle: () => void) {
    this.#store = store;
    this.#runtime = store.runtime;
    this.#resync = resync;
    this.#waitQueue = waitQueue;
    this.#onIdle = onIdle;
    this.#replica = new WaitQueueReplica(waitQueue, unread);
  }

  get #revision(): bigint {
    return this.#replica.revision;
  }

  /**
   * Resolves once `predicate` returns true. The predicate receives the current state and then later states,
   * in order and without duplicates. States may be skipped: events that arrive together are reported once,
   * and a read may overtake the watch. Rejects with the signal's reason, or if the watch fails permanently
   * (revoked permission or closed store).
   *
   * @param base the state of the wait queue from a recent response, or `unread`
   */
  async until(
    base: WaitQueueState,
    predicate: (state: WaitQueueState) => boolean,
    signal: Signal,
  ): Promise<void> {
    let waiter: Waiter | undefined;
    let forget: (() => void) | undefined;
    try {
      await new Promise<void>((resolve, reject) => {
        signal.throwIfAborted();
        waiter = {
          reject,
          predicate: (state) => {
            const isDone = predicate(state);
            if (isDone) resolve();
            return isDone;
          },
        };
        this.#waiters.add(waiter);
        forget = whenAborted(signal, () => reject(signal.reason));
        this.#lingerTimer?.cancel();
        this.#replaceIfNewer(base);
        this.#notify(waiter);
        this.#watch ??= this.#open();
      });
    } finally {
      forget?.();
      if (waiter) this.#waiters.delete(waiter);
      if (this.#waiters.size === 0) this.#idle();
    }
  }

  /** Closes the view if it has no waiter, instead of letting it linger. */
  closeIfIdle(): void {
    if (this.#waiters.size === 0) this.#close();
  }

  #notify(waiter: Waiter): void {
    const { state } = this.#replica;
    if (waiter.seen === state || state.revision === unread.revision) return;
    waiter.seen = state;
    if (waiter.predicate(state)) this.#waiters.delete(waiter);
  }

  #notifyAll(): void {
    this.#isNotifyPending = false;
    for (const waiter of [...this.#waiters]) this.#notify(waiter);
  }

  /** Notifies the waiters once for all changes that have already arrived. */
  #changed(): void {
    if (!this.#runtime.afterArrivals) return this.#notifyAll();
    if (!this.#isNotifyPending) this.#runtime.afterArrivals(() => this.#notifyAll());
    this.#isNotifyPending = true;
  }

  #replaceIfNewer(state: WaitQueueState): void {
    if (state.revision <= this.#revision) return;
    this.#replica = new WaitQueueReplica(this.#waitQueue, state);
    this.#changed();
    this.#applyBuffered();
  }

  #open(): Watch {
    this.#completeAfter = undefined;
    this.#buffered = [];
    const watch: Watch = this.#store.listen(
      this.#waitQueue.range,
      {},
      {
        created: (revision) => {
          this.#completeAfter = revision;
          this.#runtime.probe('line.watching');
          if (this.#revision < revision) void this.#fillGap(watch, revision);
          else this.#applyBuffered();
        },
        events: (revision, events) => {
          this.#buffered.push([revision, events]);
          this.#applyBuffered();
        },
        ended: (error) => this.#onWatchEnded(error),
      },
    );
    this.#link ??= this.#resync.add(this);
    return watch;
  }

  #applyBuffered(): void {
    if (this.#completeAfter === undefined || this.#revision < this.#completeAfter) return;
    for (const [revision, events] of this.#buffered.splice(0)) {
      if (revision <= this.#revision) continue;
      this.#replica.apply(revision, events);
      this.#changed();
    }
  }

  /** Closes the gap between the view and the start of its watch by reading at exactly that revision. */
  async #fillGap(watch: Watch, revision: bigint): Promise<void> {
    const isCurrent = (): boolean => this.#watch === watch;
    try {
      const state = await retry(this.#runtime, () => this.#readAt(revision), {
        shouldRetry: (error) => isCurrent() && isUnavailable(error),
      });
      if (!isCurrent()) return;
      this.#runtime.probe('line.filled');
      this.#replaceIfNewer(state);
    } catch (error) {
      if (isCurrent()) this.#fail(error);
    }
  }

  async #readAt(revision: bigint): Promise<WaitQueueState> {
    try {
      // A serializable read is enough. An etcd member either returns exactly this revision or rejects the
      // request.
      return await this.#read({ revision, serializable: true });
    } catch (error) {
      if (error instanceof FutureRevisionError) return this.#read({ revision });
      if (error instanceof CompactedError) return readAtLeast(revision, this.#read());
      throw error;
    }
  }

  async #read(options: { revision?: bigint; serializable?: boolean } = {}): Promise<WaitQueueState> {
    const { header, kvs } = await this.#store.get(this.#waitQueue.range, options);
    return this.#waitQueue.stateOf(options.revision ?? header.revision, kvs);
  }

  resyncRead(): ResyncRead {
    const watch = this.#watch;
    return {
      reads: [get(this.#waitQueue.range)],
      keyCount: Math.max(1, this.#replica.keyCount),
      onResult: (revision, [response]) => {
        if (!response || !watch || this.#watch !== watch) return;
        this.#replaceIfNewer(this.#waitQueue.stateOf(revision, response.kvs));
        watch.skipThrough(revision);
      },
    };
  }

  #onWatchEnded(error: ConclaveError): void {
    this.#watch = undefined;
    if (!(error instanceof CompactedError)) return this.#fail(error);
    // A compaction loses only intermediate changes, so restart the watch and read the wait queue at its
    // starting revision. Reset the view's revision if necessary, because a replaced cluster may be at a lower
    // one.
    if (error.compactRevision <= this.#revision)
      this.#replica = new WaitQueueReplica(this.#waitQueue, unread);
    this.#runtime.probe('line.compacted');
    this.#watch = this.#open();
  }

  #fail(error: unknown): void {
    this.#notifyAll();
    for (const waiter of [...this.#waiters]) waiter.reject(error);
    this.#close();
  }

  #idle(): void {
    if (!this.#watch || this.#replica.keyCount <= maxShortQueueKeys) return this.#close();
    this.#lingerTimer?.cancel();
    this.#lingerTimer = this.#runtime.setTimer(lingerMs, () => this.#close(), { background: true });
  }

  #close(): void {
    this.#lingerTimer?.cancel();
    if (this.#link) this.#resync.remove(this.#link);
    this.#link = undefined;
    this.#watch?.cancel();
    this.#watch = undefined;
    this.#onIdle();
  }
}

/**
 * Each ordered ticket needs its own request. Without a limit, the responses for 1,000 tickets arrive together
 * and block the event loop.
 */
const maxCreationsInFlight = 32;

/**
 * The watches of one client: on single tickets, and on whole wait queues for as long as they have a local
 * waiter.
 */
export class WaitQueueViews {
  readonly resync: PeriodicResync;
  readonly reads: ReadBatcher;
  readonly idleWatches: IdleWatches;
  /** Limits the in-flight ticket creations, by the prefix of their wait queue. */
  readonly creations: ConcurrencyLimit = new ConcurrencyLimit(maxCreationsInFlight);
  readonly #store: Store;
  readonly #views = new Map<string, WaitQueueView>();
  /** The wait queues that an in-flight ticket creation is listing. */
  readonly #listing = new Set<string>();

  constructor(store: Store, runtime: Runtime, options: PeriodicResyncOptions = {}) {
    this.resync = new PeriodicResync(store, runtime, options);
    this.reads = new ReadBatcher(store, runtime);
    this.idleWatches = new IdleWatches(runtime);
    this.#store = store;
  }

  async readCurrent(waitQueue: WaitQueue): Promise<WaitQueueState> {
    const { header, kvs } = await this.#store.get(waitQueue.range);
    return waitQueue.stateOf(header.revision, kvs);
  }

  /** Checks whether this client has a view of the wait queue, or is listing it. */
  isKnown(waitQueue: WaitQueue): boolean {
    const id = idOf(waitQueue);
    return this.#views.has(id) || this.#listing.has(id);
  }

  /** Records that a ticket creation is listing the wait queue, until `creating` settles. */
  markListing(waitQueue: WaitQueue, creating: Promise<unknown>): void {
    const id = idOf(waitQueue);
    const unmark = (): boolean => this.#listing.delete(id);
    this.#listing.add(id);
    creating.then(unmark, unmark);
  }

  view(waitQueue: WaitQueue): WaitQueueView {
    const id = idOf(waitQueue);
    const existing = this.#views.get(id);
    if (existing) return existing;
    const view = new WaitQueueView(this.#store, this.resync, waitQueue, () => {
      // Two waiters that leave in the same tick both report the view as idle, and a newer view may have
      // replaced it by then.
      if (this.#views.get(id) === view) this.#views.delete(id);
    });
    this.#views.set(id, view);
    return view;
  }
}

function idOf({ range }: WaitQueue): string {
  return `${keyText(range.key)} ${keyText(range.end ?? new Uint8Array())}`;
}
