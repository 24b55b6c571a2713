import { countWhile } from '../../base/collections.js';

/**
 * A chunk is split when it exceeds this length, which balances the number of chunks against the cost of an
 * insertion.
 */
const maxChunkLength = 512;

interface Entry<Value> {
  readonly key: string;
  readonly value: Value;
}

/**
 * A map that can be iterated in key order from any key, implemented as a sorted array split into chunks. A
 * lookup costs two binary searches, an insertion moves at most one chunk's entries, and iterating k entries
 * is O(k). It is as fast as a balanced tree for 100,000 keys, with a third of the code and no randomness.
 */
export class SortedMap<Value> {
  /** No chunk is empty. */
  readonly #chunks: Entry<Value>[][] = [];

  get(key: string): Value | undefined {
    const chunk = this.#chunks[this.#chunkFor(key)];
    const entry = chunk?.[positionIn(chunk, key)];
    return entry?.key === key ? entry.value : undefined;
  }

  set(key: string, value: Value): void {
    // A key after the last one is appended to the last chunk.
    const index = Math.max(0, Math.min(this.#chunkFor(key), this.#chunks.length - 1));
    const chunk = this.#chunks[index];
    if (chunk === undefined) {
      this.#chunks.push([{ key, value }]);
      return;
    }
    const position = positionIn(chunk, key);
    chunk.splice(position, chunk[position]?.key === key ? 1 : 0, { key, value });
    if (chunk.length > maxChunkLength) this.#chunks.splice(index + 1, 0, chunk.splice(maxChunkLength / 2));
  }

  delete(key: string): void {
    const index = this.#chunkFor(key);
    const chunk = this.#chunks[index];
    if (chunk === undefined) return;
    const position = positionIn(chunk, key);
    if (chunk[position]?.key !== key) return;
    chunk.splice(position, 1);
    if (chunk.length === 0) this.#chunks.splice(index, 1);
  }

  /**
   * Yields the values of the keys from `first` (inclusive) to `end` (exclusive), in key order. The map must
   * not change during iteration.
   */
  *walk(first: string, end: string | undefined): Generator<Value> {
    const startChunk = this.#chunkFor(first);
    for (let index = startChunk; index < this.#chunks.length; index++) {
      const chunk = this.#chunks[index] ?? [];
      for (
        let position = index === startChunk ? positionIn(chunk, first) : 0;
        position < chunk.length;
        position++
      ) {
        const entry = chunk[position];
        if (entry === undefined || (end !== undefined && entry.key >= end)) return;
        yield entry.value;
      }
    }
  }

  /** Counts the keys from `first` (inclusive) to `end` (exclusive). */
  count(first: string, end: string | undefined): number {
    let count = 0;
    const startChunk = this.#chunkFor(first);
    for (let index = startChunk; index < this.#chunks.length; index++) {
      const chunk = this.#chunks[index] ?? [];
      const from = index === startChunk ? positionIn(chunk, first) : 0;
      const to = end === undefined ? chunk.length : positionIn(chunk, end);
      count += Math.max(0, to - from);
      if (to < chunk.length) break;
    }
    return count;
  }

  /**
   * Returns the index of the first chunk whose last key is not less than `key`. No other chunk can contain
   * the key.
   */
  #chunkFor(key: string): number {
    return countWhile(this.#chunks, (chunk) => (chunk.at(-1)?.key ?? '') < key);
  }
}

function positionIn(chunk: readonly Entry<unknown>[], key: string): number {
  return countWhile(chunk, (entry) => entry.key < key);
}
