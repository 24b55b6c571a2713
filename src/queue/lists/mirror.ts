/*
 * A *mirror* is a copy of a queue's `live/` keys and limits that only its watch updates.
 *
 * 1. Watch `live/`, and read it at the revision at which the watch started. Of `ready/` and `delayed/`, read only the
 *    first keys (window.ts).
 * 2. Apply the events of each revision together, so that the planner never sees a part of a transaction.
 * 3. Check that no event is missing, because some etcd versions drop events. Every transaction writes `arrivals` or
 *    `moves`, so their versions must have no gap, and their values count the other events of the revision. Only the
 *    expiry of a lease and the writes of other applications have no counter (`needsNoCounter`). A change of limits
 *    writes `arrivals`, but is not counted.
 * 4. Start again after a gap, a deleted or recreated counter, a compaction, or a reconnect, which may hide a restore.
 *
 * A gap shows only in the next write of the same counter, so a view can lack the latest enqueues or the latest moves,
 * but never one that a known one follows. The planner's transaction compares `turn`, and only a turn assigns further
 * jobs, so a plan from such a view cannot exceed a limit. If no later write comes, the periodic resync shows the gap.
 */
import { toBytes, toText } from '../../base/bytes.js';
import { isConclaveError } from '../../base/errors.js';
import type { Timer } from '../../base/runtime.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { sharedLength } from '../../store/model/key-text.js';
import { get, type KeyRange, prefix, prefixEnd } from '../../store/model/operations.js';
import type { GetResult, KeyValue, StoreEvent } from '../../store/model/results.js';
import { scanPage, type ScanPage, type ScanPosition } from '../../store/read/scan.js';
import { restartDelayMs } from '../../store/request/retry.js';
import { backgroundStore } from '../../store/traffic-classes.js';
import type { ResyncRead } from '../../store/watch/resync.js';
import type { Watch } from '../../store/watch/watch.js';
import { RevisionClock } from '../limits/revision-clock.js';
import { limitDeleted, type ListKeys } from './keys.js';
import { QueueView, type Waiting, waitingIn } from './view.js';
import { pageSize, type Window, windowsOf } from './window.js';

/** How long an event may take before it counts as dropped, beyond twice the time that the load took. */
const maxLagMs = 1_000;
/** The backoff grows while views fail within this time. It is also the longest backoff after a mere gap. */
const stableMs = 1_000;
const reloadBackoff = { minMs: 5, maxMs: 30_000, jitter: 'half' } as const;
const missedEvents = new Error('the watch may have missed events');

interface MirrorListener {
  /** Called after the view has changed, or has been loaded. */
  changed(view: QueueView): void;
  /** Called with each list with a due time that the watch reports. @returns the right due time, if that differs */
  correct(list: Waiting): number | undefined;
  /** Called with each error after which the mirror starts again. */
  failed(error: unknown): void;
}

export class Mirror {
  readonly #client: ClientContext;
  readonly #keys: ListKeys;
  readonly #listener: MirrorListener;
  #copy: Copy | undefined;
  /** Starts the next copy, or gives up on the current one. */
  #timer: Timer | undefined;
  #isExpected: ((view: QueueView) => boolean) | undefined;
  #failures = 0;
  /** Outlasts a view, unless etcd was restored. */
  #dates: { readonly clock: RevisionClock; readonly generation: number } | undefined;

  constructor(client: ClientContext, keys: ListKeys, listener: MirrorListener) {
    this.#client = client;
    this.#keys = keys;
    this.#listener = listener;
  }

  /** Undefined while it is being loaded. */
  get view(): QueueView | undefined {
    return this.#copy?.loadedAt === undefined ? undefined : this.#copy.view;
  }

  start(): void {
    const { runtime, store } = this.#client;
    const { generation } = store;
    if (this.#dates?.generation !== generation)
      this.#dates = { clock: new RevisionClock(runtime), generation };
    const copy = new Copy(
      this.#client,
      { keys: this.#keys, clock: this.#dates.clock },
      {
        changed: (view) => this.#onChange(view),
        correct: (list) => this.#listener.correct(list),
        failed: (error) => this.#onFailure(error),
      },
    );
    this.#copy = copy;
    copy.start();
  }

  stop(): void {
    this.#copy?.stop();
    this.#copy = undefined;
    this.#timer?.cancel();
    this.#isExpected = undefined;
  }

  /** Starts again, because the view is wrong. */
  reload(): void {
    if (this.view) this.#onFailure(missedEvents);
  }

  /** Starts again unless the view soon passes a test. It has no effect while an earlier test is pending. */
  expect(test: (view: QueueView) => boolean): void {
    const copy = this.#copy;
    if (copy?.loadedAt === undefined || this.#isExpected || test(copy.view)) return;
    const limitMs = maxLagMs + 2 * (copy.loadedAt - copy.startedAt); // a slow watch also slows the load
    const options = { background: true, isLimit: true };
    this.#isExpected = test;
    this.#timer = this.#client.runtime.setTimer(limitMs, () => this.reload(), options);
  }

  /** Reads what shows a gap that no later event has shown. The expiry of a worker's lease writes no `moves`. */
  resyncRead(): ResyncRead {
    const keys = this.#keys;
    const reads = [keys.moves, keys.arrivals, prefix(keys.workers)].map((each) =>
      get(each, { keysOnly: true }),
    );
    // The deletion of a limit is not counted.
    if (this.view?.limits.hasKeys)
      reads.push(
        ...[keys.layout.controls, prefix(keys.layout.groupLimits)].map((each) =>
          get(each, { countOnly: true }),
        ),
      );
    const onResult = (
      revision: bigint,
      [moves, arrivals, workers, ...counts]: readonly GetResult[],
    ): void => {
      const limitKeys = counts.length > 0 ? counts.reduce((sum, { count }) => sum + count, 0) : Infinity;
      const present = new Set(workers?.kvs.map(({ key }) => toText(key).slice(keys.workers.length)));
      this.expect(
        (view) =>
          (view.moves?.modRevision ?? 0n) >= (moves?.kvs[0]?.modRevision ?? 0n) &&
          (view.arrivals?.modRevision ?? 0n) >= (arrivals?.kvs[0]?.modRevision ?? 0n) &&
          (arrivals?.count !== 0 || !view.arrivals || view.arrivals.createRevision > revision) &&
          view.limits.countKeysUpTo(revision) <= limitKeys &&
          view.members
            .values()
            .every((each) => !each.entry || each.registeredAt > revision || present.has(each.name)),
      );
    };
    return { reads, keyCount: reads.length, onResult };
  }

  #onChange(view: QueueView): void {
    if (this.#isExpected?.(view)) {
      this.#isExpected = undefined;
      this.#timer?.cancel();
    }
    this.#listener.changed(view);
  }

  #onFailure(error: unknown): void {
    const { runtime } = this.#client;
    const isGap = error === missedEvents || isConclaveError(error, 'COMPACTED', 'FUTURE_REVISION');
    if (runtime.now() - (this.#copy?.loadedAt ?? Infinity) > stableMs) this.#failures = 0;
    const backoffMs = restartDelayMs(runtime, this.#failures, error, reloadBackoff);
    const delayMs = isGap ? Math.min(backoffMs, stableMs) : backoffMs;
    this.#failures++;
    this.stop();
    this.#timer = runtime.setTimer(delayMs, () => this.start(), { background: true });
    if (!isGap) this.#listener.failed(error);
  }
}

/** One view, from its first read to its first failure. */
class Copy {
  readonly view: QueueView;
  readonly startedAt: number;
  loadedAt: number | undefined;
  readonly #client: ClientContext;
  readonly #listener: MirrorListener;
  readonly #clock: RevisionClock;
  readonly #windows: readonly Window[];
  /** The events that arrive during the load. */
  readonly #early: (readonly [bigint, readonly StoreEvent[]])[] = [];
  readonly #stop = new AbortController();
  #watch: Watch | undefined;

  constructor(
    client: ClientContext,
    { keys, clock }: { keys: ListKeys; clock: RevisionClock },
    listener: MirrorListener,
  ) {
    this.view = new QueueView(keys, clock);
    this.#clock = clock;
    this.startedAt = client.runtime.now();
    this.#client = client;
    this.#listener = listener;
    this.#windows = windowsOf(this.view);
  }

  start(): void {
    this.#watch = this.#client.store.listen(
      this.view.keys.mirrored,
      {},
      {
        created: (revision) => this.#await(this.#load(revision)),
        resumed: () => this.#fail(missedEvents),
        events: (revision, events) => {
          if (this.loadedAt === undefined) this.#early.push([revision, events]);
          else this.#publish(() => this.#apply(revision, events));
        },
        ended: (error) => this.#fail(error),
      },
    );
  }

  stop(): void {
    this.#stop.abort();
    this.#watch?.cancel();
  }

  /** Reads `live/` in one request if it is small. It skips the rest of a window if a page ends in it. */
  async #load(revision: bigint): Promise<void> {
    const live = this.view.keys.mirrored;
    this.view.revision = revision;
    this.#clock.record(revision);
    for (let position: ScanPosition | undefined = { from: live.key }; position;) {
      const { kvs, next }: ScanPage = await this.#read(live, position);
      for (const kv of kvs) this.#set(toText(kv.key), kv);
      const window = next && this.#windowOf(toText(next.from));
      window?.endAt(next);
      position = window ? { from: prefixEnd(toBytes(window.prefix)) } : next;
    }
    for (const [at, events] of this.#early.splice(0)) this.#apply(at, events);
    this.loadedAt = this.#client.runtime.now();
  }

  async #read(keys: KeyRange, position: ScanPosition): Promise<ScanPage> {
    const options = { pageSize, revision: this.view.revision, signal: this.#stop.signal };
    const page = await scanPage(backgroundStore(this.#client.store), keys, position, options);
    const { next, kvs } = page;
    const middle = kvs[pageSize / 2];
    if (!next?.depth || !middle) return page;
    // A scan narrows its range by one byte per page, but lists share about twenty. Each of those pages would visit them all.
    return { ...page, next: { ...next, depth: Math.max(next.depth, sharedLength(middle.key, next.from)) } };
  }

  /** @throws `missedEvents` */
  #apply(revision: bigint, events: readonly StoreEvent[]): void {
    const { view } = this;
    const { keys } = view;
    let unseen = 0;
    for (const { type, kv } of events) {
      const key = toText(kv.key);
      const value = type === 'put' ? kv : undefined;
      if (key === keys.moves || key === keys.arrivals) {
        const previous = key === keys.moves ? view.moves : view.arrivals;
        if (kv.version !== (previous?.version ?? 0n) + 1n) throw missedEvents;
        // An earlier `arrivals` may have come and gone unseen, so a new one proves nothing.
        const expected = previous?.createRevision ?? (key === keys.moves && kv.createRevision);
        if (kv.createRevision !== expected) throw missedEvents;
        const count = toText(kv.value);
        if (count === limitDeleted && events.every((each) => each.type === 'put')) throw missedEvents;
        unseen += Number(count);
      } else if (!keys.isLimit(key)) unseen--;
      this.#set(key, value);
      if (!key.startsWith(keys.ready)) this.#checkDueTime(key, value);
    }
    if (unseen !== 0 && !events.every((each) => needsNoCounter(keys, each))) throw missedEvents;
    view.revision = revision;
  }

  #checkDueTime(key: string, kv: KeyValue | undefined): void {
    const { keys, skewed } = this.view;
    const before = skewed.get(key);
    skewed.delete(key);
    const mayBeDelayed = key.startsWith(keys.delayed) || key.startsWith(keys.grouped);
    const list = kv && mayBeDelayed ? waitingIn(keys, key, kv) : undefined;
    if (list?.content.dueAt === undefined) return;
    // An edit that keeps the due time omits the delay, which must not start again.
    const kept = before?.list.content.dueAt === list.content.dueAt ? before.dueAt : undefined;
    const dueAt = this.#listener.correct(list) ?? kept;
    if (dueAt !== undefined) skewed.set(key, { list, dueAt });
  }

  #set(key: string, kv: KeyValue | undefined): void {
    const window = this.#windowOf(key);
    if (window) window.set(key, kv);
    else this.view.set(key, kv, this.#client.runtime.now());
  }

  #windowOf(key: string): Window | undefined {
    return this.#windows.find((each) => key.startsWith(each.prefix));
  }

  /** Makes a change, moves the windows, and then notifies the listener. */
  #publish(change: () => void = () => {}): void {
    if (this.#stop.signal.aborted) return;
    try {
      change();
    } catch (error) {
      return this.#fail(error);
    }
    for (const window of this.#windows)
      this.#await(window.slide((position) => this.#read(prefix(window.prefix), position)));
    this.#listener.changed(this.view);
  }

  #await(reading: Promise<void> | undefined): void {
    reading?.then(
      () => this.#publish(),
      (error: unknown) => this.#fail(error),
    );
  }

  #fail(error: unknown): void {
    if (!this.#stop.signal.aborted) this.#listener.failed(error);
  }
}

/**
 * Checks whether an event can be a whole revision: the expiry of a lease, or the work of an operator or of another
 * application. The deletion of an offer could be all that is left of a claim, whose jobs would then count nowhere.
 */
function needsNoCounter(keys: ListKeys, { type, kv }: StoreEvent): boolean {
  const key = toText(kv.key);
  if (key === keys.moves || key === keys.arrivals) return false;
  return type === 'put' ? !toText(kv.value).startsWith('{"v":') : !key.startsWith(keys.assigned);
}
