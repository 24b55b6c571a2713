/**
 * Remembers when this process first saw the marker of each crashed holder, so that a caller that gives up and
 * retries does not restart the lock delay. It has one entry for each wait queue whose holder crashed.
 */
export class LockDelayClock {
  readonly #seen = new Map<string, FirstSeen>();

  /** Returns the monotonic time at which this marker was first seen. */
  since(key: string, modRevision: bigint, now: number): number {
    const earlier = this.#seen.get(key);
    if (earlier?.modRevision === modRevision) return earlier.at;
    this.#seen.set(key, { modRevision, at: now });
    return now;
  }

  /** Drops the entry after the marker has been overwritten. */
  forget(key: string): void {
    this.#seen.delete(key);
  }
}

interface FirstSeen {
  /** Uniquely identifies the marker. */
  readonly modRevision: bigint;
  readonly at: number;
}
