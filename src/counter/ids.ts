import { ConflictError } from '../base/errors.js';
import { idsKey } from '../base/keys.js';
import { checkIntegerRange } from '../base/numbers.js';
import { checkOptions } from '../base/wait.js';
import { withStoreTimeout } from '../hold/with-store-timeout.js';
import type { ClientContext } from '../hold/client-context.js';
import { maxInt64 } from './number-value.js';
import { StoredNumber } from './stored-number.js';

export interface IdsOptions {
  /**
   * How many IDs a process reserves at a time, from 1 to 1,000,000. Unused IDs are lost if the process
   * crashes.
   *
   * @default 100
   */
  readonly block?: number;
}

/** A range of reserved IDs, from `next` (inclusive) to `end` (exclusive). */
interface Block {
  next: bigint;
  readonly end: bigint;
}

interface Waiting {
  readonly count: number;
  readonly resolve: (ids: bigint[]) => void;
  readonly reject: (error: unknown) => void;
}

const maxBatchSize = 1_000_000;

/**
 * A generator of unique integer IDs, starting at 1 and shared by every process that uses the same name.
 *
 * Guarantees:
 *
 * - Each ID is issued at most once, even if a response, a session or a process is lost, provided that the key
 *   is not deleted.
 * - The IDs from one `Ids` object are increasing.
 *
 * Not guaranteed:
 *
 * - Ordering across processes, because each process reserves its own blocks.
 * - A sequence without gaps.
 * - Uniqueness after etcd is restored from a snapshot. IDs issued after the snapshot are issued again.
 *
 * Each block costs one transaction. The next block is reserved when half of the current block is used, so
 * `next` rarely waits.
 */
export class Ids {
  readonly #connection: ClientContext;
  readonly #block: number;
  readonly #stored: StoredNumber;
  #blocks: Block[] = [];
  #waiting: Waiting[] = [];
  #isReserving = false;

  /** @internal Performs no I/O. @throws TypeError, RangeError for an invalid name or option */
  constructor(connection: ClientContext, name: string, options: IdsOptions = {}) {
    const title = `ids ${JSON.stringify(name)}`;
    const key = idsKey(connection.namespace, name);
    checkOptions(options, ['block'], title);
    this.#connection = connection;
    this.#block = checkIntegerRange(options.block ?? 100, 'block', { max: maxBatchSize });
    this.#stored = new StoredNumber(connection, key, title);
  }

  /**
   * Returns the next ID. Needs no round trip if a reserved ID is available.
   *
   * @throws UnavailableError if no reserved ID is left and etcd does not respond
   * @throws ConflictError if the stored value is not a number, or if the 64-bit range is exhausted
   * @throws OutcomeUnknownError, AuthError, ClosedError
   */
  async next(): Promise<bigint> {
    const [id] = await this.nextMany(1);
    return id ?? 0n; // `nextMany(1)` always returns one ID
  }

  /**
   * Returns the next `count` IDs in increasing order.
   *
   * @param count from 1 to 1,000,000
   * @throws RangeError for an invalid count, and the same errors as `next`
   */
  async nextMany(count: number): Promise<bigint[]> {
    checkIntegerRange(count, 'count', { max: maxBatchSize });
    this.#connection.closing.throwIfAborted();
    return new Promise((resolve, reject) => {
      this.#waiting.push({ count, resolve, reject });
      this.#serve();
    });
  }

  /** Serves waiting calls in order, and reserves more IDs in the background when few are left. */
  #serve(): void {
    while (this.#waiting[0] && this.#waiting[0].count <= this.#left()) {
      const { count, resolve } = this.#waiting.shift() as Waiting;
      resolve(this.#take(count));
    }
    if (!this.#isReserving && (this.#waiting.length > 0 || this.#left() * 2 <= this.#block))
      void this.#reserve();
  }

  #left(): number {
    return this.#blocks.reduce((sum, { next, end }) => sum + Number(end - next), 0);
  }

  #take(count: number): bigint[] {
    const ids: bigint[] = [];
    while (ids.length < count) {
      const [block] = this.#blocks;
      if (!block) break;
      ids.push(block.next++);
      if (block.next === block.end) this.#blocks.shift();
    }
    return ids;
  }

  async #reserve(): Promise<void> {
    this.#isReserving = true;
    await Promise.resolve(); // let other calls from this tick join the batch
    const requested = this.#waiting.reduce((sum, { count }) => sum + count, 0);
    const size = BigInt(Math.max(requested - this.#left(), this.#block));
    let first = 0n;
    const reserveFrom = (value: bigint): bigint => {
      first = value < 1n ? 1n : value;
      if (first + size <= maxInt64) return first + size;
      throw new ConflictError(`${this.#stored.title}: the 64-bit ID range is exhausted`);
    };
    const { title } = this.#stored;
    try {
      await withStoreTimeout(this.#connection, `${title}: reserve`, (wait) =>
        this.#stored.replace(reserveFrom, wait),
      );
      this.#blocks.push({ next: first, end: first + size });
    } catch (error) {
      // If no call is waiting, the error is dropped. The next call that finds no reserved ID retries.
      for (const { reject } of this.#waiting.splice(0)) reject(error);
    }
    this.#isReserving = false;
    if (this.#waiting.length > 0) this.#serve();
  }
}
