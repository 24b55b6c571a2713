import { toText } from '../../base/bytes.js';
import { isConclaveError, OutcomeUnknownError } from '../../base/errors.js';
import { Wait, type WaitOptions } from '../../base/wait.js';
import { compare, type KeyRange, prefix, remove } from '../../store/model/operations.js';
import { isSpaceExceeded } from '../../store/request/outcome.js';
import type { KeyValue } from '../../store/model/results.js';
import { isUnavailable, retry, tryAgain } from '../../store/request/retry.js';
import { writeInOrder } from '../../core/commit/write-in-order.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { type ExactlyOnceParts, commitExactlyOnceAcrossSessions } from '../../core/commit/exactly-once.js';
import { observedReason } from '../../core/context/observed-reason.js';
import { Arrivals } from './recipe-arrivals.js';
import { NextItemFinder } from './recipe-next-item.js';
import { localQueueOf } from '../../lock/local-queue.js';

export interface RecipeItemsOptions {
  /** The key prefix of all items. */
  readonly prefix: string;
  /** The order in which items are dequeued. */
  readonly order: 'age' | 'name';
  /** The label used in messages, such as `queue "/q"`. */
  readonly title: string;
}

/**
 * The logic shared by the two Go-compatible queues. Items are keys under a prefix. Each item is written once,
 * and belongs to the process that deletes it.
 */
export class RecipeItems {
  readonly title: string;
  readonly #client: ClientContext;
  readonly #prefix: string;
  readonly #range: KeyRange;
  readonly #finder: NextItemFinder;

  constructor(client: ClientContext, options: RecipeItemsOptions) {
    this.title = options.title;
    this.#client = client;
    this.#prefix = options.prefix;
    this.#range = prefix(options.prefix);
    this.#finder = new NextItemFinder(client.store, this.#range, options.order);
  }

  /**
   * Enqueues an item exactly once.
   *
   * @param key the calls with the same key run in call order
   * @param attempt tries one key. If it resolves with false, the key was in use and it is called again.
   */
  add(key: string, attempt: (wait: Wait) => Promise<boolean>, signal?: AbortSignal): Promise<void> {
    const call = { key, what: `${this.title}: enqueue`, signal };
    return writeInOrder(this.#client, call, (wait) => this.#tryKeys(attempt, wait));
  }

  /** Removes the first item and returns its value. Waits while the queue is empty. */
  async dequeue(options: WaitOptions): Promise<Uint8Array> {
    const wait = Wait.start(this.#client.runtime, options, `${this.title}: dequeue`);
    wait.store = this.#client.store;
    wait.abortOn(this.#client.closing);
    try {
      if (wait.immediate) return await this.#dequeueFirst(wait);
      return await this.#dequeueInOrder(wait);
    } finally {
      wait.end();
    }
  }

  /** Commits a transaction at most once. @returns false if its comparisons failed */
  async commitOnce(parts: ExactlyOnceParts, signal: AbortSignal): Promise<boolean> {
    const { isDone } = await commitExactlyOnceAcrossSessions(this.#client, parts, signal);
    return isDone;
  }

  async #tryKeys(attempt: (wait: Wait) => Promise<boolean>, wait: Wait): Promise<void> {
    const tryOnce = async (): Promise<void> => {
      if (await attempt(wait)) return;
      wait.conflicts++;
      throw tryAgain;
    };
    return retry(this.#client.runtime, tryOnce, { signal: wait.signal });
  }

  /** Runs the calls in this process in call order, so that they do not compete for the same key. */
  async #dequeueInOrder(wait: Wait): Promise<Uint8Array> {
    const session = await this.#retryWhileWaiting(wait, () => wait.race(this.#client.session()));
    if (this.#client.isForOneSession) wait.abortOn(session.signal);
    const queue = localQueueOf(session, `${this.#prefix} dequeue`);
    if (queue.isBusy) wait.setReason('earlier calls in this process have not finished');
    const seat = await queue.enter(wait.signal);
    wait.clearReason();
    try {
      return await this.#dequeueFirst(wait);
    } finally {
      void seat.end();
    }
  }

  async #dequeueFirst(wait: Wait): Promise<Uint8Array> {
    const arrivals = new Arrivals(this.#client.store, this.#range);
    try {
      while (true) {
        const { revision, item } = await this.#retryWhileWaiting(wait, () => this.#finder.find(wait.signal));
        if (item) {
          const isClaimed = await this.#retryWhileWaiting(wait, () => this.#claim(item, wait.signal));
          this.#finder.forget(item);
          if (isClaimed) return item.value;
          wait.conflicts++;
          continue;
        }
        wait.setReason('the queue is empty');
        if (wait.immediate) throw wait.timeout();
        await arrivals.after(revision, wait.signal);
      }
    } finally {
      arrivals.close();
    }
  }

  /** Deletes an item. @returns false if another process dequeued it first */
  async #claim(item: KeyValue, signal: AbortSignal): Promise<boolean> {
    const isUnchanged = compare.modRevision(item.key, '=', item.modRevision);
    const removal = { if: [isUnchanged], then: [remove(item.key)] };
    try {
      return await this.commitOnce(removal, signal).catch((error: unknown) =>
        this.#claimOverQuota(removal, error),
      );
    } catch (error) {
      if (!isConclaveError(error, 'OUTCOME_UNKNOWN')) throw error;
      const key = JSON.stringify(toText(item.key));
      throw new OutcomeUnknownError(
        `${this.title}: this call may have dequeued ${key}. If the key no longer exists in etcd, the item may be lost.`,
        { cause: error },
      );
    }
  }

  /**
   * Deletes the item without a receipt, which cannot be written while etcd is over quota. The rejected
   * request got a response, so it is no longer in flight: if the item still exists, that request did not
   * delete it.
   */
  async #claimOverQuota(removal: ExactlyOnceParts, error: unknown): Promise<true> {
    if (!isSpaceExceeded(error)) throw error;
    const { succeeded } = await this.#client.store.txn(removal);
    if (!succeeded) throw error;
    return true;
  }

  /** Runs `work` at least once, and retries while etcd is unavailable until `wait` times out or aborts. */
  async #retryWhileWaiting<T>(wait: Wait, work: () => Promise<T>): Promise<T> {
    wait.setReason(observedReason(this.#client));
    const result = await retry(this.#client.runtime, work, {
      signal: wait.signal,
      shouldRetry: (error) => {
        wait.setReason(String(error));
        return !wait.immediate && !wait.signal.aborted && isUnavailable(error);
      },
    });
    wait.clearReason();
    return result;
  }
}
