import { ConflictError } from '../base/errors.js';
import { idsKey } from '../base/keys.js';
import { checkWholeNumber } from '../base/numbers.js';
import { checkOptions } from '../base/wait.js';
import { withStoreTimeout } from '../hold/with-store-timeout.js';
import type { Connection } from '../hold/client-context.js';
import { largest } from './number-value.js';
import { StoredNumber } from './stored-number.js';

export interface IdsOptions {
  /** How many ids a process reserves at a time, 1 to 1,000,000. A crash loses the unused ones. @default 100 */
  readonly block?: number;
}

/** Reserved ids: from `next` up to, but not including, `end`. */
interface Block {
  next: bigint;
  readonly end: bigint;
}

interface Waiting {
  readonly count: number;
  readonly resolve: (ids: bigint[]) => void;
  readonly reject: (error: unknown) => void;
}

const maxAtOnce = 1_000_000;

/**
 * Unique numbers, from 1 up, for all processes that use the same name.
 *
 * Guarantees:
 * - An id is given out once, even if an answer, a session or a process is lost, as long as nobody removes the key.
 * - The ids from one object increase.
 *
 * Not guaranteed: an order between processes, since each reserves blocks of its own; that there are no gaps; anything across
 * a restore of the store from a snapshot: ids that were given out after the snapshot are given out again.
 *
 * One transaction per block. The next block is reserved when half of one has been given out, so `next` rarely waits.
 */
export class Ids {
  readonly #connection: Connection;
  readonly #block: number;
  readonly #number: StoredNumber;
  #blocks: Block[] = [];
  #waiting: Waiting[] = [];
  #isReserving = false;

  /** @internal No I/O. @throws TypeError, RangeError for a bad name or option */
  constructor(connection: Connection, name: string, options: IdsOptions = {}) {
    const title = `ids ${JSON.stringify(name)}`;
    const key = idsKey(connection.namespace, name);
    checkOptions(options, ['block'], title);
    this.#connection = connection;
    this.#block = checkWholeNumber(options.block ?? 100, 'block', { max: maxAtOnce });
    this.#number = new StoredNumber(connection, key, title);
  }

  /**
   * The next id. No round trip if one is in reserve.
   *
   * @throws UnavailableError if none is in reserve and the store does not answer; OutcomeUnknownError; ConflictError if the
   * stored value is not a number, or if all 64-bit numbers are used up; AuthError; ClosedError
   */
  async next(): Promise<bigint> {
    const [id] = await this.nextMany(1);
    return id ?? 0n; // one was asked for
  }

  /** The next `count` ids, in order. @param count 1 to 1,000,000 @throws as `next`; RangeError */
  async nextMany(count: number): Promise<bigint[]> {
    checkWholeNumber(count, 'count', { max: maxAtOnce });
    this.#connection.closing.throwIfAborted();
    return new Promise((resolve, reject) => {
      this.#waiting.push({ count, resolve, reject });
      this.#serve();
    });
  }

  /** Serves the waiting calls in their order. Reserves more ids in the background if few are left. */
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
    await Promise.resolve(); // other calls of this turn join in
    const asked = this.#waiting.reduce((sum, { count }) => sum + count, 0);
    const size = BigInt(Math.max(asked - this.#left(), this.#block));
    let first = 0n;
    const after = (value: bigint): bigint => {
      first = value < 1n ? 1n : value;
      if (first + size <= largest) return first + size;
      throw new ConflictError(`${this.#number.title}: all 64-bit numbers are used up`);
    };
    const { title } = this.#number;
    try {
      await withStoreTimeout(this.#connection, `${title}: reserve`, (wait) =>
        this.#number.replace(after, wait),
      );
      this.#blocks.push({ next: first, end: first + size });
    } catch (error) {
      // If nobody waits yet, nobody is told: the next call that finds none in reserve tries again.
      for (const { reject } of this.#waiting.splice(0)) reject(error);
    }
    this.#isReserving = false;
    if (this.#waiting.length > 0) this.#serve();
  }
}
