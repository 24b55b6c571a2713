import { ConflictError } from '../../base/errors.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { withStoreTimeout } from '../../core/context/with-store-timeout.js';
import { maxInt64 } from './number-value.js';
import type { StoredNumber } from './stored-number.js';
import type { Plan } from './update.js';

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

/** Reserves blocks of IDs, and issues the IDs in increasing order. */
export class IdPool {
  readonly #client: ClientContext;
  readonly #stored: StoredNumber;
  readonly #block: number;
  readonly #blocks: Block[] = [];
  readonly #waiting: Waiting[] = [];
  /** The end of the latest block. The next block starts no lower, even if the key was deleted or lowered. */
  #floor = 1n;
  #isReserving = false;

  constructor(client: ClientContext, stored: StoredNumber, block: number) {
    this.#client = client;
    this.#stored = stored;
    this.#block = block;
  }

  take(count: number): Promise<bigint[]> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ count, resolve, reject });
      this.#serve();
    });
  }

  /** Serves waiting calls in order, and reserves more IDs in the background when few are left. */
  #serve(): void {
    while (this.#waiting[0] && this.#waiting[0].count <= this.#left()) {
      const { count, resolve } = this.#waiting.shift() as Waiting;
      resolve(this.#issue(count));
    }
    if (!this.#isReserving && (this.#waiting.length > 0 || this.#left() * 2 <= this.#block))
      void this.#reserve();
  }

  #left(): number {
    return this.#blocks.reduce((sum, { next, end }) => sum + Number(end - next), 0);
  }

  #issue(count: number): bigint[] {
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
    const [min, max] = [this.#floor, maxInt64 - size];
    const plan: Plan = (value) => {
      if (min > max || value > max) return undefined;
      return value < min
        ? { amount: min - value + size, min: value, max: value }
        : { amount: size, min, max };
    };
    const { title } = this.#stored;
    try {
      const before = await withStoreTimeout(this.#client, `${title}: reserve`, (wait) =>
        this.#stored.update(plan, wait),
      );
      const first = before < min ? min : before;
      if (first > max) throw new ConflictError(`${title}: the 64-bit ID range is exhausted`);
      this.#floor = first + size;
      this.#blocks.push({ next: first, end: first + size });
    } catch (error) {
      // If no call is waiting, the error is dropped. The next call that finds no reserved ID retries.
      for (const { reject } of this.#waiting.splice(0)) reject(error);
    }
    this.#isReserving = false;
    if (this.#waiting.length > 0) this.#serve();
  }
}
