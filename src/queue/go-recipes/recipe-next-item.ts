import { equalBytes } from '../../base/bytes.js';
import type { KeyRange } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import type { Store } from '../../store/store.js';

/** The queue length from which the order of the items is cached. */
const minLengthToCache = 50;
/** The maximum number of cached items. */
const maxCached = 500;

/** The next item to dequeue, as of one revision. */
export interface NextItem {
  readonly revision: bigint;
  /** Undefined if the queue is empty. */
  readonly item: KeyValue | undefined;
}

/**
 * Finds the next item to dequeue, by priority or by age.
 *
 * To find the oldest item, etcd sorts all items, which takes 10 ms for 10,000 (measured). For a long queue,
 * the keys of the next items are therefore cached. The cached order stays valid, because any item that is
 * enqueued later is newer.
 */
export class NextItemFinder {
  readonly #store: Store;
  readonly #range: KeyRange;
  readonly #order: 'age' | 'name';
  #isLong = false;
  /** The cached items, oldest first, without their values. */
  #next: KeyValue[] = [];

  constructor(store: Store, range: KeyRange, order: 'age' | 'name') {
    this.#store = store;
    this.#range = range;
    this.#order = order;
  }

  /** Finds the next item, usually with one request and sometimes with two. */
  async find(signal: AbortSignal): Promise<NextItem> {
    if (this.#isLong && this.#next.length === 0) await this.#fillCache(signal);
    return (await this.#findCached(signal)) ?? this.#search(signal);
  }

  /** Removes a dequeued item from the cache. */
  forget({ key, modRevision }: KeyValue): void {
    const [next] = this.#next;
    if (next?.modRevision === modRevision && equalBytes(next.key, key)) this.#next.shift();
  }

  async #findCached(signal: AbortSignal): Promise<NextItem | undefined> {
    for (let [next] = this.#next; next; [next] = this.#next) {
      const { header, kvs } = await this.#store.get(next.key, { signal });
      const [item] = kvs;
      if (item?.modRevision === next.modRevision) return { revision: header.revision, item };
      this.forget(next);
    }
    return undefined;
  }

  async #search(signal: AbortSignal): Promise<NextItem> {
    const target = this.#order === 'age' ? 'mod' : 'key';
    const sort = [target, 'ascend'] as const;
    const { header, kvs, count } = await this.#store.get(this.#range, { sort, limit: 1, signal });
    this.#isLong = this.#order === 'age' && count >= minLengthToCache;
    return { revision: header.revision, item: kvs[0] };
  }

  async #fillCache(signal: AbortSignal): Promise<void> {
    const options = { sort: ['mod', 'ascend'], limit: maxCached, keysOnly: true, signal } as const;
    const { kvs, count } = await this.#store.get(this.#range, options);
    this.#isLong = count >= minLengthToCache;
    this.#next = [...kvs];
  }
}
