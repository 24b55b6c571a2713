import { type KeyRange, range } from '../../store/model/operations.js';
import type { QueueLayout } from '../model/keys.js';

/** The average number of keys in a slice. It is prime, so that jobs with alternating delays are all sampled. */
export const keysPerSlice = 127;
/** Enough for two million jobs, in about 2 MB. */
const maxBoundaries = 16_384;
/** How long etcd is expected to keep a deleted key before a compaction removes it. */
const historyMs = 3_600_000;

/**
 * Divides ranges of `delayed` into slices with few keys, because etcd applies no write while it visits one range.
 * That visit includes deleted keys, which no response counts, so the boundaries are a sample of the keys that
 * this process has seen. They affect the cost of a read, but not its result.
 */
export class DelayedSlices {
  /** In key order. */
  readonly #boundaries: string[] = [];
  readonly #layout: QueueLayout;
  #sampled = 0;

  constructor(layout: QueueLayout) {
    this.#layout = layout;
  }

  /** Must be called once for each key. */
  sample(key: string): void {
    this.#sampled++;
    if (this.#sampled % keysPerSlice === 0) this.splitAt(key);
  }

  splitAt(key: string): void {
    const index = this.#countUpTo(key);
    if (this.#boundaries[index - 1] !== key) this.#boundaries.splice(index, 0, key);
    if (this.#boundaries.length > maxBoundaries) this.#boundaries.shift();
  }

  forgetCompacted(now: number): void {
    this.#boundaries.splice(0, this.#countUpTo(this.#layout.delayedBefore(now - historyMs)));
  }

  /** Returns consecutive ranges that cover the keys from `start` to `end`, which is excluded. */
  of(start: string, end: string): readonly KeyRange[] {
    const starts = [start, ...this.#boundaries.slice(this.#countUpTo(start), this.#countUpTo(end))];
    return starts.map((key, i) => range(key, starts[i + 1] ?? end));
  }

  /** Returns the end of the first of those ranges. */
  endOfFirst(start: string, end: string): string {
    const next = this.#boundaries[this.#countUpTo(start)] ?? end;
    return next < end ? next : end;
  }

  #countUpTo(key: string): number {
    let low = 0;
    for (let high = this.#boundaries.length; low < high;) {
      const middle = (low + high) >>> 1;
      if ((this.#boundaries[middle] ?? key) <= key) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
