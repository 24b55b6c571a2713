/*
 * A *mirror* is a copy of a queue's `live/` keys that only its watch updates.
 *
 * 1. Watch `live/`, and read it at the revision at which the watch started. Of `ready/` and `delayed/`, read only the
 *    first keys (window.ts).
 * 2. Apply the events of each revision together, so that the view is always the state at one revision.
 * 3. Check that no event is missing, because some etcd versions drop events. Every transaction writes `arrivals` or
 *    `moves`, so their versions must have no gap, and `moves` says how many other events its revision has.
 * 4. Start again after a gap, a compaction or a reconnect, which may hide a restore.
 *
 * A gap shows only in a later event, so a view can be stale, but it never skips a part of history. The planner's
 * transaction compares `turn`, and nothing else adds to the offers and runs, so a stale view cannot exceed a limit.
 * If no later event comes, the owner's next write or the periodic resync shows the gap (`expect`).
 */
import { toBytes, toText } from '../../base/bytes.js';
import { isConclaveError } from '../../base/errors.js';
import type { Timer } from '../../base/runtime.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { get, type KeyRange, prefix, prefixEnd } from '../../store/model/operations.js';
import type { GetResult, KeyValue, StoreEvent } from '../../store/model/results.js';
import { scanPage, type ScanPage, type ScanPosition } from '../../store/read/scan.js';
import { restartDelayMs } from '../../store/request/retry.js';
import { backgroundStore } from '../../store/traffic-classes.js';
import type { ResyncRead } from '../../store/watch/resync.js';
import type { Watch } from '../../store/watch/watch.js';
import type { ListKeys } from './keys.js';
import { inOrder, type Ordered, revisionDigits } from './stretch.js';
import { QueueView, type Waiting, waitingIn } from './view.js';
import { pageSize, Window } from './window.js';

/** How long an event may take before it counts as dropped. Reloading because of a slow watch would not help. */
const maxLagMs = 1_000;
const reloadBackoff = { minMs: 20, maxMs: 30_000, jitter: 'half' } as const;

export interface MirrorListener {
  /** Called after the view has changed, or has been loaded. */
  changed(view: QueueView): void;
  /** Called with each list with a due time that the watch reports. @returns its right due time, if it has another */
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

  constructor(client: ClientContext, keys: ListKeys, listener: MirrorListener) {
    this.#client = client;
    this.#keys = keys;
    this.#listener = listener;
  }

  /** Undefined while it is being loaded. */
  get view(): QueueView | undefined {
    return this.#copy?.isLoaded ? this.#copy.view : undefined;
  }

  /** Starts, or starts again. */
  load(): void {
    this.stop();
    const copy = new Copy(this.#client, this.#keys, {
      changed: (view) => this.#onChange(view),
      correct: (list) => this.#listener.correct(list),
      failed: (error) => this.#onFailure(error),
    });
    this.#copy = copy;
    copy.start();
  }

  stop(): void {
    this.#copy?.stop();
    this.#copy = undefined;
    this.#timer?.cancel();
    this.#isExpected = undefined;
  }

  /** Starts again unless the view soon passes a test. It has no effect while an earlier test is pending. */
  expect(test: (view: QueueView) => boolean): void {
    const { view } = this;
    if (!view || this.#isExpected || test(view)) return;
    this.#isExpected = test;
    this.#timer = this.#client.runtime.setTimer(maxLagMs, () => this.load(), {
      background: true,
      isLimit: true,
    });
  }

  /** Reads what shows a gap that no later event has shown. The expiry of a worker's lease writes no `moves`. */
  resyncRead(): ResyncRead {
    const keys = this.#keys;
    const reads = [keys.moves, keys.arrivals, prefix(keys.workers)].map((each) =>
      get(each, { keysOnly: true }),
    );
    const before =
      this.view?.members
        .values()
        .filter(({ entry }) => entry)
        .map(({ name }) => name)
        .toArray() ?? [];
    const onResult = (_: bigint, [moves, arrivals, workers]: readonly GetResult[]): void => {
      const present = new Set(workers?.kvs.map(({ key }) => toText(key)));
      const gone = before.filter((name) => !present.has(keys.worker(name)));
      const written = [moves, arrivals].map((each) => each?.kvs[0]?.modRevision ?? 0n);
      this.expect(
        ({ revision, members }) =>
          written.every((each) => each <= revision) && !gone.some((name) => members.get(name)?.entry),
      );
      const [movesKv, arrivalsKv] = [moves?.kvs[0], arrivals?.kvs[0]];
      if (this.#copy?.hasSkipped(keys.moves, movesKv) || this.#copy?.hasSkipped(keys.arrivals, arrivalsKv))
        this.load();
    };
    return { reads, keyCount: reads.length, onResult };
  }

  #onChange(view: QueueView): void {
    this.#failures = 0;
    if (this.#isExpected?.(view)) {
      this.#isExpected = undefined;
      this.#timer?.cancel();
    }
    this.#listener.changed(view);
  }

  #onFailure(error: unknown): void {
    const { runtime } = this.#client;
    const isHarmless = error === missedEvents || isConclaveError(error, 'COMPACTED', 'FUTURE_REVISION');
    this.#failures++;
    if (isHarmless && this.#failures === 1) return this.load();
    this.stop();
    const delayMs = restartDelayMs(runtime, isHarmless ? 0 : this.#failures - 1, error, reloadBackoff);
    this.#timer = runtime.setTimer(delayMs, () => this.load(), { background: true });
    if (!isHarmless) this.#listener.failed(error);
  }
}

const missedEvents = new Error('the watch may have missed events');

/** One view, from its first read to its first failure. */
class Copy {
  readonly view: QueueView;
  isLoaded = false;
  readonly #client: ClientContext;
  readonly #listener: MirrorListener;
  readonly #windows: readonly Window[];
  /** The latest `arrivals` and `moves`, by key. */
  readonly #counters = new Map<string, KeyValue | undefined>();
  /** The events that arrive during the load. */
  readonly #early: (readonly [bigint, readonly StoreEvent[]])[] = [];
  readonly #stop = new AbortController();
  #watch: Watch | undefined;

  constructor(client: ClientContext, keys: ListKeys, listener: MirrorListener) {
    const view = new QueueView(keys);
    const set = (key: string, kv: KeyValue | undefined): void => view.set(key, kv, client.runtime.now());
    this.view = view;
    this.#client = client;
    this.#listener = listener;
    this.#windows = [
      new Window(keys.ready, {
        set,
        usableBefore: (end) => {
          const bound = boundAt(keys, end);
          return view.ready.countWhile(({ content }) => inOrder(content, bound) < 0);
        },
        onEnd: (end) => {
          view.readyBound = end === undefined ? undefined : boundAt(keys, end);
        },
      }),
      new Window(keys.delayed, {
        set,
        usableBefore: (end) => {
          const dueAt = Number.parseInt(end.slice(keys.delayed.length).slice(0, 16).padEnd(16, '0'), 16);
          return view.delayed.countWhile(({ content }) => (content.dueAt ?? 0) <= dueAt);
        },
        onEnd: (end) => {
          view.hasAllDelayed = end === undefined;
        },
      }),
    ];
  }

  start(): void {
    this.#watch = this.#client.store.listen(
      prefix(this.view.keys.live),
      {},
      {
        created: (revision) => this.#await(this.#load(revision)),
        resumed: () => this.#fail(missedEvents),
        events: (revision, events) => {
          if (this.isLoaded) this.#publish(() => this.#apply(revision, events));
          else this.#early.push([revision, events]);
        },
        ended: (error) => this.#fail(error),
      },
    );
  }

  stop(): void {
    this.#stop.abort();
    this.#watch?.cancel();
  }

  /** Checks whether the view has passed a write of a counter without seeing it. */
  hasSkipped(key: string, kv: KeyValue | undefined): boolean {
    if (!kv || !this.isLoaded) return false;
    return (
      (this.#counters.get(key)?.modRevision ?? 0n) < kv.modRevision && kv.modRevision <= this.view.revision
    );
  }

  /** Reads `live/` in one request if it is small. It skips the rest of a window if a page ends in it. */
  async #load(revision: bigint): Promise<void> {
    const live = prefix(this.view.keys.live);
    this.view.revision = revision;
    for (let position: ScanPosition | undefined = { from: live.key }; position;) {
      const { kvs, next }: ScanPage = await this.#read(live, position);
      for (const kv of kvs) this.#set(toText(kv.key), kv);
      const window = next && this.#windowOf(toText(next.from));
      window?.endAt(next);
      position = window ? { from: prefixEnd(toBytes(window.prefix)) } : next;
    }
    for (const [at, events] of this.#early.splice(0)) this.#apply(at, events);
    this.isLoaded = true;
  }

  #read(keys: KeyRange, position: ScanPosition): Promise<ScanPage> {
    const options = { pageSize, revision: this.view.revision, signal: this.#stop.signal };
    return scanPage(backgroundStore(this.#client.store), keys, position, options);
  }

  /** @throws `missedEvents` */
  #apply(revision: bigint, events: readonly StoreEvent[]): void {
    const { view } = this;
    const { keys } = view;
    let announced: number | undefined;
    let moved = 0;
    let hasMovedJobs = false;
    for (const { type, kv } of events) {
      const key = toText(kv.key);
      const value = type === 'put' ? kv : undefined;
      if (key === keys.moves || key === keys.arrivals) {
        if (kv.version !== (this.#counters.get(key)?.version ?? 0n) + 1n) throw missedEvents;
        if (key === keys.moves) announced = Number(toText(kv.value));
      } else if (!value || !isArrival(keys, key, value)) {
        moved++;
        hasMovedJobs ||= value !== undefined;
      }
      this.#set(key, value);
      view.skewed.delete(key);
      if (value && !key.startsWith(keys.ready)) this.#checkDueTime(key, value);
    }
    // Only deletes come without `moves`: those of an expired lease, and those of an etcd that is over quota.
    if (announced === undefined ? hasMovedJobs : moved < announced) throw missedEvents;
    view.revision = revision;
  }

  #checkDueTime(key: string, kv: KeyValue): void {
    const { keys, skewed } = this.view;
    const list =
      key.startsWith(keys.delayed) || key.startsWith(keys.grouped) ? waitingIn(keys, key, kv) : undefined;
    const dueAt = list?.content.dueAt === undefined ? undefined : this.#listener.correct(list);
    if (list && dueAt !== undefined) skewed.set(key, { list, dueAt });
  }

  #set(key: string, kv: KeyValue | undefined): void {
    const { keys } = this.view;
    const window = this.#windowOf(key);
    if (window) window.set(key, kv);
    else if (key === keys.moves || key === keys.arrivals) this.#counters.set(key, kv);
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

/** Checks whether a put is that of an enqueue. Only that leaves the create revision of the bodies to its key. */
function isArrival(keys: ListKeys, key: string, { value }: KeyValue): boolean {
  const isWaiting =
    key.startsWith(keys.ready) || key.startsWith(keys.grouped) || key.startsWith(keys.delayed);
  return isWaiting && !Buffer.from(value.buffer, value.byteOffset, value.length).includes('"born":');
}

/**
 * Returns a bound that no list at or after a key of `ready/` precedes. A list is ordered by a revision that is above
 * the revision in its key.
 */
function boundAt(keys: ListKeys, key: string): Ordered {
  const [lane = '', position = ''] = key.slice(keys.ready.length).split('/');
  const digits = /^[0-9a-f]*/.exec(position.slice(0, revisionDigits))?.[0] ?? '';
  const order = Number.parseInt(digits.padEnd(revisionDigits, '0'), 16) + 1;
  return { priority: 9 - (Number.parseInt(lane.charAt(0), 10) || 0), order, position: '' };
}
