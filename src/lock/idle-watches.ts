import { equalBytes } from '../base/bytes.js';
import { weakMemo } from '../base/collections.js';
import type { Runtime, Timer } from '../base/runtime.js';
import type { WaitQueueViews } from '../core/wait-queue/view.js';
import type { WaitQueue } from '../core/wait-queue/wait-queue.js';
import type { DeletionWatch } from './deletion-watch.js';

/** How long a watch is kept after its waiter was admitted. */
const idleMs = 1_000;
/** The most watches to keep for one wait queue. Each one costs an event whenever its key is deleted. */
const maxPerWaitQueue = 8;
/** The most wait queues to keep watches for. Thousands of waiters may be admitted together. */
const maxWaitQueues = 256;

interface Idle {
  readonly watch: DeletionWatch;
  readonly timer: Timer;
}

/**
 * Keeps the watches on recent predecessors open. Processes that alternate on a lock reuse their ticket
 * names, so the next ticket usually waits behind one of the same keys. A watch that is already open has no
 * gap, so it saves the read that a new watch needs.
 */
export class IdleWatches {
  readonly #runtime: Runtime;
  /** The watches by the prefix of their wait queue, oldest first. No list is empty. */
  readonly #waitQueues = new Map<string, Idle[]>();

  constructor(runtime: Runtime) {
    this.#runtime = runtime;
  }

  /** Checks whether a watch is kept for this wait queue, which shows that it is contended. */
  has({ prefix }: WaitQueue): boolean {
    return this.#waitQueues.has(prefix);
  }

  /** Takes ownership of a watch, and ends it unless `take` returns it in time. */
  keep(waitQueue: WaitQueue, watch: DeletionWatch): void {
    const kept = this.#waitQueues.get(waitQueue.prefix) ?? [];
    const hasRoom = kept.length > 0 || this.#waitQueues.size < maxWaitQueues;
    if (watch.hasFailed || !hasRoom) {
      watch.end();
      return;
    }
    const end = (): void => {
      const removed = this.#remove(waitQueue, (each) => each === watch);
      removed?.end();
    };
    watch.listener = { wake: () => {}, fail: end };
    kept.push({ watch, timer: this.#runtime.setTimer(idleMs, end, { background: true }) });
    this.#waitQueues.set(waitQueue.prefix, kept);
    if (kept.length > maxPerWaitQueue) {
      const oldest = this.#remove(waitQueue, () => true);
      oldest?.end();
    }
  }

  /** Returns the watch on this key, if one is kept. The caller then owns it. */
  take(waitQueue: WaitQueue, key: Uint8Array): DeletionWatch | undefined {
    return this.#remove(waitQueue, (watch) => equalBytes(watch.key, key));
  }

  /** Removes the oldest watch that matches. */
  #remove({ prefix }: WaitQueue, matches: (watch: DeletionWatch) => boolean): DeletionWatch | undefined {
    const kept = this.#waitQueues.get(prefix) ?? [];
    const index = kept.findIndex(({ watch }) => matches(watch));
    if (index < 0) return undefined;
    const [idle] = kept.splice(index, 1);
    if (kept.length === 0) this.#waitQueues.delete(prefix);
    idle?.timer.cancel();
    return idle?.watch;
  }
}

export const idleWatchesOf: (views: WaitQueueViews) => IdleWatches = weakMemo(
  (views: WaitQueueViews) => new IdleWatches(views.runtime),
);
