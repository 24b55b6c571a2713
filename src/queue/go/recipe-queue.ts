import { type Bytes, toBytes } from '../../base/bytes.js';
import type { WaitOptions } from '../../base/wait.js';
import type { Connection } from '../../hold/client-context.js';
import { compare, put } from '../../store/model/operations.js';
import { RecipeItems } from './recipe-items.js';
import { itemName, itemPrefix } from './recipe-keys.js';

/**
 * The queue of etcd's Go client (`recipes.Queue`), on the same keys, for programs in Go and with Conclave that share a
 * queue. Use it only for that: an item that is taken is gone, so a process that crashes before it has worked on the item
 * loses it.
 *
 * Guarantees:
 * - `enqueue` puts its item once, even if the answer is lost.
 * - At most one `dequeue` takes an item, here or in Go. A lost answer does not lose the item: a receipt tells whether it was
 *   taken, also after the session has ended.
 * - First in, first out, in the order in which the store got the items.
 *
 * Not guaranteed: that an item is worked on. It is lost if the process ends between its removal and its use. It may be lost
 * if a call ends with `OutcomeUnknownError`.
 *
 * Within a process, the first `dequeue` gets the first item, unless another process is faster. There is no order between
 * processes: the layout has no place for a line of them. For each new item, each waiting process reads once and tries to
 * take it once.
 *
 * To find the oldest item, the server sorts all items. While there are many, this object remembers the next 500, so keep it
 * instead of making one for each call. Items are at `<path>/<number>`. Put nothing else below `<path>/`, not even another
 * queue: every key there counts as an item. A queue in Go takes every key that *begins* with its name: the one called `q`
 * also empties `q1`.
 */
export class RecipeQueue {
  readonly #connection: Connection;
  readonly #prefix: string;
  readonly #items: RecipeItems;

  /** @internal No I/O. @throws TypeError for a bad path */
  constructor(connection: Connection, path: string) {
    this.#connection = connection;
    this.#prefix = itemPrefix(path);
    const title = `queue ${JSON.stringify(path)}`;
    this.#items = new RecipeItems(connection, { prefix: this.#prefix, order: 'age', title });
  }

  /**
   * Puts an item at the end. One round trip. Text is stored as UTF-8.
   *
   * @throws UnavailableError if the store does not answer within `dialTimeoutMs`: nothing was put; OutcomeUnknownError if
   * nobody can tell whether the item was put, or if the store is over its quota; AuthError; ClosedError
   * @throws TypeError for a value that is neither text nor bytes, before any I/O
   */
  async enqueue(value: Bytes): Promise<void> {
    const bytes = toBytes(value);
    const { runtime } = this.#connection;
    return this.#items.add(async ({ signal }) => {
      const key = this.#prefix + itemName(runtime.wallNow(), runtime.random());
      const isFree = compare.createRevision(key, '=', 0n);
      return this.#items.once({ if: [isFree], then: [put(key, bytes)] }, signal);
    });
  }

  /**
   * Takes the oldest item; waits if the queue is empty, also while the store is unreachable. Two round trips if there is an
   * item. `toText` converts it to text.
   *
   * While an item is being removed, `timeoutMs`, `signal` and `close` take effect only when the answer has come, or after
   * some seconds: otherwise the item would be lost. Unless this rejects with `OutcomeUnknownError`, a rejection means that
   * no item was taken.
   *
   * A store that is over its quota has no space for the receipt: then a lost answer loses the item, as in Go.
   *
   * @throws WaitTimeoutError; the signal's reason; ClosedError; AuthError
   * @throws OutcomeUnknownError if it is not known in time whether an item was taken; the message names its key
   */
  async dequeue(options: WaitOptions = {}): Promise<Uint8Array> {
    return this.#items.take(options);
  }
}
