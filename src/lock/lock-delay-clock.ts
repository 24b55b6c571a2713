import { weakMemo } from '../base/collections.js';
import type { KeyValue } from '../store/model/results.js';
import type { Store } from '../store/store.js';

/**
 * Remembers when this process first saw the marker of each crashed holder, so that a caller that gives up and
 * retries does not restart the lock delay. It has one entry for each wait queue whose holder crashed.
 */
export class LockDelayClock {
  readonly #seen = new Map<string, FirstSeen>();

  /** Starts the clock for this crash unless it is running, and returns the monotonic time of its start. */
  startOnce(key: string, marker: KeyValue, now: number): number {
    const crash = crashOf(marker);
    const earlier = this.#seen.get(key);
    if (earlier?.crash === crash) return earlier.at;
    this.#seen.set(key, { crash, at: now });
    return now;
  }

  /** Drops the entry after the marker has been overwritten or deleted. */
  forget(key: string): void {
    this.#seen.delete(key);
  }
}

/** Returns the clock of a client, which shares it with the clients derived from it. */
export const lockDelayClockOf: (store: Store) => LockDelayClock = weakMemo(() => new LockDelayClock());

interface FirstSeen {
  readonly crash: string;
  readonly at: number;
}

/**
 * Identifies the write with which the holder set the marker. A holder writes it without a lease, and the only
 * write that can follow before the next holder's is the one that attaches a lease.
 */
function crashOf({ createRevision, version, lease }: KeyValue): string {
  return `${createRevision} ${lease === 0n ? version : version - 1n}`;
}
