import { type Bytes, toBytes, toText } from '../../base/bytes.js';
import { ConflictError } from '../../base/errors.js';
import { checkWholeNumber } from '../../base/numbers.js';
import type { WaitOptions } from '../../base/wait.js';
import type { Connection } from '../../hold/client-context.js';
import { compare, put } from '../../store/model/operations.js';
import { RecipeItems } from './recipe-items.js';
import { itemPrefix, nextItemName, priorityKeys, type PriorityKeys } from './recipe-keys.js';

const maxPriority = 65_535;

/**
 * The priority queue of etcd's Go client (`recipes.PriorityQueue`), on the same keys. The lowest number first; within a
 * priority first in, first out.
 *
 * It has the guarantees of `RecipeQueue`, and no more: an item that is taken is gone. A waiting `dequeue` takes the first
 * item by priority when it wakes up; one in Go takes the item that came first. Items are at `<path>/<priority>/<number>`.
 * Those of one priority are put one at a time, by means of a key outside of `<path>/`, `__<path>/<priority>`, which is never
 * deleted.
 */
export class RecipePriorityQueue {
  readonly #connection: Connection;
  readonly #path: string;
  readonly #items: RecipeItems;

  /** @internal No I/O. @throws TypeError for a bad path */
  constructor(connection: Connection, path: string) {
    this.#connection = connection;
    this.#path = path;
    const title = `priority queue ${JSON.stringify(path)}`;
    this.#items = new RecipeItems(connection, { prefix: itemPrefix(path), order: 'name', title });
  }

  /**
   * Puts an item behind those of its priority. Two round trips; more if other processes put items of the same priority
   * meanwhile.
   *
   * @param priority 0 to 65535, 0 is the first
   * @throws as `RecipeQueue.enqueue`; ConflictError if there is a key below this priority that is no item
   * @throws TypeError, RangeError for a bad value or priority, before any I/O
   */
  async enqueue(value: Bytes, priority: number): Promise<void> {
    const bytes = toBytes(value);
    const keys = priorityKeys(
      this.#path,
      checkWholeNumber(priority, 'priority', { min: 0, max: maxPriority }),
    );
    return this.#items.addInTurn(keys.guard, async ({ signal }) => {
      const { revision, name } = await this.#nextPlace(keys, signal);
      const key = keys.start + name;
      // Another process may have put an item of this name, and a third one may have taken it: only the guard shows that.
      const isLast = compare.modRevision(keys.guard, '<', revision + 1n);
      const isFree = compare.createRevision(key, '=', 0n);
      const item = { if: [isLast, isFree], then: [put(keys.guard, ''), put(key, bytes)] };
      return this.#items.once(item, signal);
    });
  }

  /** Takes the first item of the lowest number; waits if the queue is empty. @throws as `RecipeQueue.dequeue` */
  async dequeue(options: WaitOptions = {}): Promise<Uint8Array> {
    return this.#items.take(options);
  }

  async #nextPlace(
    { range, start }: PriorityKeys,
    signal: AbortSignal,
  ): Promise<{ readonly revision: bigint; readonly name: string }> {
    const { store } = this.#connection;
    const last = { sort: ['key', 'descend'], limit: 1, keysOnly: true, signal } as const;
    const { header, kvs } = await store.get(range, last);
    const key = kvs[0] && toText(kvs[0].key);
    const name = nextItemName(key?.slice(start.length));
    if (name !== undefined) return { revision: header.revision, name };
    throw new ConflictError(
      `${this.#items.title}: ${JSON.stringify(key)} was not put by a priority queue, so no item can follow it: delete that key`,
    );
  }
}
