import { toText } from '../../base/bytes.js';
import { isConclaveError, OutcomeUnknownError } from '../../base/errors.js';
import { Wait, type WaitOptions } from '../../base/wait.js';
import { compare, type KeyRange, prefix, remove } from '../../store/model/operations.js';
import { isSpaceExceeded } from '../../store/request/outcome.js';
import type { KeyValue } from '../../store/model/results.js';
import { isUnavailable, retry } from '../../store/request/retry.js';
import { withStoreTimeout } from '../../hold/with-store-timeout.js';
import type { ClientContext } from '../../hold/client-context.js';
import { type ExactlyOnceParts, commitExactlyOnceAcrossSessions } from '../../hold/exactly-once.js';
import { Arrivals } from './recipe-arrivals.js';
import { NextItemFinder } from './recipe-next-item.js';

export interface RecipeItemsOptions {
  /** The prefix of the keys of all items. */
  readonly prefix: string;
  /** The order in which items are taken. */
  readonly order: 'age' | 'name';
  /** For messages: `queue "/q"`. */
  readonly title: string;
}

/**
 * What Go's two queues have in common: items below a prefix. Each is put once, and the process that deletes it has taken it.
 */
export class RecipeItems {
  readonly title: string;
  readonly #connection: ClientContext;
  readonly #prefix: string;
  readonly #range: KeyRange;
  readonly #finder: NextItemFinder;

  constructor(connection: ClientContext, options: RecipeItemsOptions) {
    this.title = options.title;
    this.#connection = connection;
    this.#prefix = options.prefix;
    this.#range = prefix(options.prefix);
    this.#finder = new NextItemFinder(connection.store, this.#range, options.order);
  }

  /** Puts an item once. @param attempt tries one key, and resolves with false if that is taken: then it is called again */
  async add(attempt: (wait: Wait) => Promise<boolean>): Promise<void> {
    return withStoreTimeout(this.#connection, `${this.title}: enqueue`, (wait) =>
      this.#tryPlaces(attempt, wait),
    );
  }

  /** As `add`, but calls of this process with the same `place` run one after the other. */
  async addInTurn(place: string, attempt: (wait: Wait) => Promise<boolean>): Promise<void> {
    return withStoreTimeout(this.#connection, `${this.title}: enqueue`, (wait) =>
      this.#inTurn(place, wait, () => this.#tryPlaces(attempt, wait)),
    );
  }

  /** Removes the first item and returns its value; waits if there is none. */
  async take(options: WaitOptions): Promise<Uint8Array> {
    const wait = Wait.start(this.#connection.runtime, options, `${this.title}: dequeue`);
    wait.abortOn(this.#connection.closing);
    try {
      if (wait.immediate) return await this.#takeFirst(wait);
      return await this.#inTurn('take', wait, () => this.#takeFirst(wait));
    } finally {
      wait.end();
    }
  }

  /** Commits a transaction once, or not at all. @returns false if its conditions did not hold */
  async once(parts: ExactlyOnceParts, signal: AbortSignal): Promise<boolean> {
    const { isDone } = await commitExactlyOnceAcrossSessions(this.#connection, parts, signal);
    return isDone;
  }

  async #tryPlaces(attempt: (wait: Wait) => Promise<boolean>, wait: Wait): Promise<void> {
    const tryOnce = async (): Promise<void> => {
      if (!(await attempt(wait))) throw placeTaken;
    };
    const again = (error: unknown): boolean => error === placeTaken;
    return retry(this.#connection.runtime, tryOnce, { signal: wait.signal, shouldRetry: again });
  }

  /** Runs calls of this process one after the other, in their order, so that they do not race for the same key. */
  async #inTurn<T>(what: string, wait: Wait, work: () => Promise<T>): Promise<T> {
    const session = await this.#retryWhileWaiting(wait, () => wait.race(this.#connection.session()));
    if (this.#connection.isForOneSession) wait.abortOn(session.signal);
    const queue = this.#connection.queues.of(session, `${this.#prefix} ${what}`);
    if (queue.isBusy) wait.waitReason = '; other calls in this process are also waiting for the queue';
    const turn = await queue.enter(wait.signal);
    wait.waitReason = '';
    try {
      return await work();
    } finally {
      void turn.end();
    }
  }

  async #takeFirst(wait: Wait): Promise<Uint8Array> {
    const { store, runtime } = this.#connection;
    const arrivals = new Arrivals(store, runtime, this.#range);
    try {
      while (true) {
        const { revision, item } = await this.#retryWhileWaiting(wait, () => this.#finder.find(wait.signal));
        if (item) {
          const isOurs = await this.#retryWhileWaiting(wait, () => this.#claim(item, wait.signal));
          this.#finder.forget(item);
          if (isOurs) return item.value;
          continue;
        }
        wait.waitReason = '; the queue is empty';
        if (wait.immediate) throw wait.timeout();
        await arrivals.after(revision, wait.signal);
      }
    } finally {
      arrivals.close();
    }
  }

  /** @returns false if another process has taken the item */
  async #claim(item: KeyValue, signal: AbortSignal): Promise<boolean> {
    const isThere = compare.modRevision(item.key, '=', item.modRevision);
    const removal = { if: [isThere], then: [remove(item.key)] };
    try {
      return await this.once(removal, signal).catch((error: unknown) =>
        this.#claimWithoutSpace(removal, error),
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
   * Over its quota the store has no space for a receipt, so the item is removed without one. The refused request is settled
   * by its answer: if the item is still there, it was not taken.
   */
  async #claimWithoutSpace(removal: ExactlyOnceParts, error: unknown): Promise<true> {
    if (!isSpaceExceeded(error)) throw error;
    const { succeeded } = await this.#connection.store.txn(removal);
    if (!succeeded) throw error;
    return true;
  }

  /** Tries at least once, and again while the store is unreachable, until `wait` ends. */
  async #retryWhileWaiting<T>(wait: Wait, work: () => Promise<T>): Promise<T> {
    const result = await retry(this.#connection.runtime, work, {
      signal: wait.signal,
      shouldRetry: (error) => {
        wait.waitReason = `; ${String(error)}`;
        return !wait.immediate && !wait.signal.aborted && isUnavailable(error);
      },
    });
    wait.waitReason = '';
    return result;
  }
}

/** Thrown to try another key. */
const placeTaken = new Error('the key is already in use');
