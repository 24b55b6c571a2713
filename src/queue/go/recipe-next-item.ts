import { equalBytes } from '../../base/bytes.js';
import type { KeyRange } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import type { Store } from '../../store/store.js';

/** A queue of at least this many items is long: their order is remembered. */
const longLength = 50;
/** How many items are remembered. */
const maxRemembered = 500;

/** The item to take next, as of one revision. */
export interface NextItem {
  readonly revision: bigint;
  /** undefined: the queue is empty. */
  readonly item: KeyValue | undefined;
}

/**
 * Finds the item to take next, by priority or by age.
 *
 * To find the oldest item, the server has to sort all items: 10 ms for 10,000 (measured). So if there are many, the names of
 * the next ones are remembered. Their order stays right, since all items that are put later are younger.
 */
export class NextItemFinder {
  readonly #store: Store;
  readonly #range: KeyRange;
  readonly #order: 'age' | 'name';
  #isLong = false;
  /** The remembered items, oldest first, without their values. */
  #next: KeyValue[] = [];

  constructor(store: Store, range: KeyRange, order: 'age' | 'name') {
    this.#store = store;
    this.#range = range;
    this.#order = order;
  }

  /** Usually one request, sometimes two. */
  async find(signal: AbortSignal): Promise<NextItem> {
    if (this.#isLong && this.#next.length === 0) await this.#remember(signal);
    return (await this.#findRemembered(signal)) ?? this.#search(signal);
  }

  /** Call this when the item was taken. */
  forget({ key, modRevision }: KeyValue): void {
    const [next] = this.#next;
    if (next?.modRevision === modRevision && equalBytes(next.key, key)) this.#next.shift();
  }

  async #findRemembered(signal: AbortSignal): Promise<NextItem | undefined> {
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
    this.#isLong = this.#order === 'age' && count >= longLength;
    return { revision: header.revision, item: kvs[0] };
  }

  async #remember(signal: AbortSignal): Promise<void> {
    const names = { sort: ['mod', 'ascend'], limit: maxRemembered, keysOnly: true, signal } as const;
    const { kvs, count } = await this.#store.get(this.#range, names);
    this.#isLong = count >= longLength;
    this.#next = [...kvs];
  }
}
