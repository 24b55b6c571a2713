import { ReadBatcher } from '../../store/read/read-batcher.js';
import type { Runtime } from '../../base/runtime.js';
import type { Store } from '../../store/store.js';
import { type KeySnapshot, keySource } from '../../store/watch/key-source.js';
import { RangeView, type ViewSource } from '../../store/watch/range-view.js';
import { ConcurrencyLimit } from './concurrency-limit.js';
import type { WaitQueue, WaitQueueState } from './wait-queue.js';
import { waitQueueSource } from './replica.js';
import { PeriodicResync, type PeriodicResyncOptions } from '../../store/watch/resync.js';

/**
 * Each ordered ticket needs its own request. Without a limit, the responses for 1,000 tickets arrive together
 * and block the event loop.
 */
const maxCreationsInFlight = 32;

/** The watches of one client on wait queues and single keys. A view stays open while it has a local waiter. */
export class WaitQueueViews {
  readonly resync: PeriodicResync;
  readonly reads: ReadBatcher;
  readonly runtime: Runtime;
  /** Limits the in-flight ticket creations, by the prefix of their wait queue. */
  readonly creations: ConcurrencyLimit = new ConcurrencyLimit(maxCreationsInFlight);
  readonly #store: Store;
  readonly #views = new Map<string, RangeView<WaitQueueState>>();
  readonly #keyViews = new Map<string, RangeView<KeySnapshot>>();
  /** The wait queues that an in-flight ticket creation is listing. */
  readonly #listing = new Set<string>();

  constructor(store: Store, runtime: Runtime, options: PeriodicResyncOptions = {}) {
    this.resync = new PeriodicResync(store, runtime, options);
    this.reads = new ReadBatcher(store, runtime);
    this.runtime = runtime;
    this.#store = store;
  }

  async readCurrent(
    waitQueue: WaitQueue,
    signal?: AbortSignal,
    store: Store = this.#store,
  ): Promise<WaitQueueState> {
    const { header, kvs } = await store.get(waitQueue.range, { signal });
    return waitQueue.stateOf(header.revision, kvs);
  }

  /** Checks whether this client has a view of the wait queue, or is listing it. */
  isKnown({ prefix }: WaitQueue): boolean {
    return this.#views.has(prefix) || this.#listing.has(prefix);
  }

  /** Records that a ticket creation is listing the wait queue, until `creating` settles. */
  trackListing({ prefix }: WaitQueue, creating: Promise<unknown>): void {
    const forget = (): void => {
      this.#listing.delete(prefix);
    };
    this.#listing.add(prefix);
    creating.then(forget, forget);
  }

  view(waitQueue: WaitQueue): RangeView<WaitQueueState> {
    const { prefix } = waitQueue;
    return this.#views.get(prefix) ?? this.#open(this.#views, prefix, waitQueueSource(waitQueue));
  }

  keyView(key: string): RangeView<KeySnapshot> {
    return this.#keyViews.get(key) ?? this.#open(this.#keyViews, key, keySource(key));
  }

  /** Returns what this client has seen of the wait queue, without opening a view. */
  peek({ prefix }: WaitQueue): WaitQueueState | undefined {
    return this.#views.get(prefix)?.state;
  }

  peekKey(key: string): KeySnapshot | undefined {
    return this.#keyViews.get(key)?.state;
  }

  #open<State extends { readonly revision: bigint }>(
    views: Map<string, RangeView<State>>,
    id: string,
    source: ViewSource<State>,
  ): RangeView<State> {
    const view = new RangeView(this.#store, this.resync, source, () => {
      // Two waiters that leave in the same tick both report the view as idle, and a newer view may have
      // replaced it by then.
      if (views.get(id) === view) views.delete(id);
    });
    views.set(id, view);
    return view;
  }
}
