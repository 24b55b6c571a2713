import { isConclaveError } from '../base/errors.js';
import { type Link, LinkedList } from '../base/linked-list.js';
import type { Runtime, Timer } from '../base/runtime.js';
import type { GetOp } from '../store/model/operations.js';
import { readTogether } from '../store/read/read-together.js';
import type { GetResult } from '../store/model/results.js';
import type { Store } from '../store/store.js';

/**
 * How often to re-read even without events. Some etcd versions drop watch events (3.4.23 does around
 * compactions).
 */
const lookMs = 15_000;
/**
 * etcd allows 128 operations per transaction, and a response with thousands of keys would block the event
 * loop.
 */
const keysPerLook = 120;

/** The reads that one watcher contributes to a resync. */
export interface Look {
  readonly reads: readonly GetOp[];
  /** The approximate number of keys that the reads return. */
  readonly keys: number;
  readonly seen: (revision: bigint, results: readonly GetResult[]) => void;
}

export interface Watcher {
  look(): Look;
}

export interface SlowLookOptions {
  /**
   * The delay between two batches. It caps the cost for any number of watchers, but each watcher is resynced
   * less often.
   *
   * @default 0
   */
  readonly restMs?: number;
}

/** Periodically re-reads the keys that a client watches, because some etcd versions drop watch events. */
export class SlowLook {
  readonly #store: Store;
  readonly #runtime: Runtime;
  readonly #restMs: number;
  readonly #watchers = new LinkedList<Watcher>();
  /** The watchers that remain in this round, in reverse order. */
  #due: Link<Watcher>[] = [];
  #timer: Timer | undefined;
  #isLooking = false;

  constructor(store: Store, runtime: Runtime, { restMs = 0 }: SlowLookOptions = {}) {
    this.#store = store;
    this.#runtime = runtime;
    this.#restMs = restMs;
  }

  /** Registers a watcher. @returns a handle to pass to `remove` */
  add(watcher: Watcher): Link<Watcher> {
    if (this.#watchers.isEmpty && !this.#isLooking) this.#lookLater();
    return this.#watchers.add(watcher);
  }

  /** Unregisters a watcher. Idempotent. */
  remove(watcher: Link<Watcher>): void {
    this.#watchers.remove(watcher);
    if (this.#watchers.isEmpty) this.#timer?.cancel();
  }

  #lookLater(): void {
    const pauseMs = this.#due.length > 0 ? this.#restMs : lookMs;
    this.#timer = this.#runtime.setTimer(pauseMs, () => void this.#look(), { background: true });
  }

  /** Sends the batches sequentially, so that thousands of watchers do not cause a burst. Never rejects. */
  async #look(): Promise<void> {
    this.#isLooking = true;
    if (this.#due.length === 0) this.#due = [...this.#watchers.links()].reverse();
    do await this.#read(this.#nextLooks());
    while (this.#due.length > 0 && this.#restMs === 0);
    this.#isLooking = false;
    if (!this.#watchers.isEmpty) this.#lookLater();
  }

  /** Collects as many reads as fit in one request. */
  #nextLooks(): readonly Look[] {
    const looks: Look[] = [];
    let count = 0;
    for (let link = this.#due.at(-1); link; link = this.#due.at(-1)) {
      const look = link.isLinked ? link.value.look() : undefined;
      if (looks.length > 0 && look && count + look.keys > keysPerLook) break;
      this.#due.pop();
      if (look) looks.push(look);
      count += look?.keys ?? 0;
    }
    return looks;
  }

  async #read(looks: readonly Look[]): Promise<void> {
    if (looks.length === 0) return;
    try {
      const { revision, results } = await readTogether(
        this.#store,
        looks.flatMap(({ reads }) => reads),
      );
      let next = 0;
      for (const { reads, seen } of looks) seen(revision, results.slice(next, (next += reads.length)));
    } catch (error) {
      // One watcher may have lost its permission, so retry each separately. Other errors are left to the next
      // resync.
      if (!isConclaveError(error, 'AUTH') || looks.length === 1) return;
      for (const look of looks) await this.#read([look]);
    }
  }
}
