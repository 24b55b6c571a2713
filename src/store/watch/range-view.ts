import { type Signal, whenAborted } from '../../base/cancellation.js';
import { CompactedError, type ConclaveError, FutureRevisionError } from '../../base/errors.js';
import type { Link } from '../../base/linked-list.js';
import type { Runtime, Timer } from '../../base/runtime.js';
import { get, type GetOptions, type KeyRange } from '../model/operations.js';
import type { KeyValue, StoreEvent } from '../model/results.js';
import { readAtLeast } from '../read/read-at-least.js';
import { unthrottledStore } from '../traffic-classes.js';
import { isUnreachable, retry } from '../request/retry.js';
import type { Store } from '../store.js';
import type { PeriodicResync, Resyncable, ResyncRead } from './resync.js';
import type { Watch } from './watch.js';

/** The keys that a view watches, and the form in which it keeps them. */
export interface ViewSource<State> {
  readonly range: KeyRange;
  /** Builds a snapshot from the keys in a response. Revision 0n stands for a range that has not been read. */
  stateOf(revision: bigint, kvs: readonly KeyValue[]): State;
  replicate(base: State): Replica<State>;
}

/** A mutable copy of a range. */
export interface Replica<State> {
  readonly revision: bigint;
  readonly keyCount: number;
  /** An immutable snapshot. It is the same object until the next call of `apply`. */
  readonly state: State;
  /** Applies the events of the next revision that changed the range. */
  apply(revision: bigint, events: readonly StoreEvent[]): void;
}

interface Waiter<State> {
  readonly predicate: (state: State) => boolean;
  readonly reject: (error: unknown) => void;
  /** The last state passed to the predicate. */
  seen?: State;
}

/** A range with at most this many keys is cheap enough for every waiter to list. */
export const maxSmallRangeKeys = 16;
/**
 * How long the view of a larger range outlives its last waiter. Waiters come in waves, and each wave would
 * otherwise list the range again.
 */
const lingerMs = 1_000;

/**
 * A local replica of a key range, shared by all of this client's waiters on it. It uses one watch, and no read
 * per change. Unlike `mirror`, it favors latency over reporting every state.
 *
 * The view is always exact at its revision. It starts from a read, or from a state that a waiter already has,
 * such as the response to the transaction that created its ticket. It then applies watch events.
 *
 * The watch is opened without a start revision. If a watch starts at or before the current revision, etcd
 * serves it from a catch-up loop that runs only every 100 ms. Instead, `created` reports the revision after
 * which the watch delivers every event, and events are applied only once the view has reached that revision.
 */
export class RangeView<State extends { readonly revision: bigint }> implements Resyncable {
  readonly #source: ViewSource<State>;
  readonly #store: Store;
  readonly #runtime: Runtime;
  readonly #resync: PeriodicResync;
  readonly #onIdle: () => void;
  readonly #waiters = new Set<Waiter<State>>();
  #replica: Replica<State>;
  #isNotifyPending = false;
  #lingerTimer: Timer | undefined;
  #watch: Watch | undefined;
  #link: Link<Resyncable> | undefined;
  /** The watch delivers every event after this revision. Undefined until the watch is created. */
  #completeAfter: bigint | undefined;
  /** Events that cannot be applied yet, because the view is older than `#completeAfter`. */
  #buffered: (readonly [revision: bigint, events: readonly StoreEvent[]])[] = [];

  constructor(store: Store, resync: PeriodicResync, source: ViewSource<State>, onIdle: () => void) {
    this.#store = unthrottledStore(store);
    this.#runtime = store.runtime;
    this.#resync = resync;
    this.#source = source;
    this.#onIdle = onIdle;
    this.#replica = source.replicate(source.stateOf(0n, []));
  }

  get state(): State {
    return this.#replica.state;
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
   * @param base the state of the range from a recent response, or a state with revision 0n
   */
  async until(base: State, predicate: (state: State) => boolean, signal: Signal): Promise<void> {
    let waiter: Waiter<State> | undefined;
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
        // Such a base would make the view ignore the new cluster until that has reached the same revision.
        if (!this.#store.context.highWater.isRolledBack(base.revision)) this.#replaceIfNewer(base);
        this.#notify(waiter);
        this.#watch ??= this.#open();
      });
    } finally {
      forget?.();
      if (waiter) this.#waiters.delete(waiter);
      if (this.#waiters.size === 0) this.#idle();
    }
  }

  /** Like `until`, but reports states until it rejects. */
  subscribe(base: State, onState: (state: State) => void, signal: Signal): Promise<void> {
    const report = (state: State): boolean => {
      onState(state);
      return false;
    };
    return this.until(base, report, signal);
  }

  /** Closes the view if it has no waiter, instead of letting it linger. */
  closeIfIdle(): void {
    if (this.#waiters.size === 0) this.#close();
  }

  #notify(waiter: Waiter<State>): void {
    const { state } = this.#replica;
    if (waiter.seen === state || state.revision === 0n) return;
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

  #replaceIfNewer(state: State): void {
    if (state.revision <= this.#revision) return;
    this.#replica = this.#source.replicate(state);
    this.#changed();
    this.#applyBuffered();
  }

  #open(): Watch {
    this.#completeAfter = undefined;
    this.#buffered = [];
    const watch: Watch = this.#store.listen(
      this.#source.range,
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
        shouldRetry: (error) => isCurrent() && isUnreachable(error),
      });
      if (!isCurrent()) return;
      this.#runtime.probe('line.filled');
      this.#replaceIfNewer(state);
    } catch (error) {
      if (isCurrent()) this.#fail(error);
    }
  }

  async #readAt(revision: bigint): Promise<State> {
    try {
      // A serializable read is enough. An etcd member either returns exactly this revision or rejects the
      // request.
      return await this.#read({ revision, serializable: true });
    } catch (error) {
      if (error instanceof FutureRevisionError) return this.#read({ revision });
      if (error instanceof CompactedError) return readAtLeast(revision, this.#read({}));
      throw error;
    }
  }

  async #read(options: GetOptions): Promise<State> {
    const { header, kvs } = await this.#store.get(this.#source.range, options);
    return this.#source.stateOf(options.revision ?? header.revision, kvs);
  }

  resyncRead(): ResyncRead {
    const watch = this.#watch;
    return {
      reads: [get(this.#source.range)],
      keyCount: Math.max(1, this.#replica.keyCount),
      onResult: (revision, [response]) => {
        if (!response || !watch || this.#watch !== watch) return;
        this.#replaceIfNewer(this.#source.stateOf(revision, response.kvs));
        watch.skipThrough(revision);
      },
    };
  }

  #onWatchEnded(error: ConclaveError): void {
    this.#watch = undefined;
    if (!(error instanceof CompactedError)) return this.#fail(error);
    // A compaction loses only intermediate changes, so restart the watch and read the range at its
    // starting revision. Reset the view's revision if necessary, because a replaced cluster may be at a lower
    // one.
    if (error.compactRevision <= this.#revision)
      this.#replica = this.#source.replicate(this.#source.stateOf(0n, []));
    this.#runtime.probe('line.compacted');
    this.#watch = this.#open();
  }

  #fail(error: unknown): void {
    this.#notifyAll();
    for (const waiter of [...this.#waiters]) waiter.reject(error);
    this.#close();
  }

  #idle(): void {
    if (!this.#watch || this.#replica.keyCount <= maxSmallRangeKeys) return this.#close();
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
