import { ConflictError } from '../base/errors.js';
import { counterKey } from '../base/keys.js';
import { withStoreTimeout } from '../hold/with-store-timeout.js';
import type { ClientContext } from '../hold/client-context.js';
import { observe } from '../hold/observe.js';
import { toInt64, isInRange, readNumber } from './number-value.js';
import { StoredNumber } from './stored-number.js';

/** The value of a counter at one etcd revision. */
export interface CounterState {
  readonly value: bigint;
  readonly revision: bigint;
}

interface Addition {
  readonly amount: bigint;
  readonly resolve: (value: bigint) => void;
  readonly reject: (error: unknown) => void;
}

/**
 * A distributed counter, shared by every process that uses the same name. It starts at 0 and persists until
 * its key is deleted.
 *
 * Guarantees:
 *
 * - Each addition is applied exactly once, even if a response, a session or a process is lost. `add` resolves
 *   with the value immediately after that addition, so if every caller adds 1, no two callers get the same
 *   value.
 * - Values are exact signed 64-bit integers, represented as bigints.
 *
 * While an addition is in flight, further additions on the same object are batched into one transaction. Each
 * still gets its own result.
 */
export class Counter {
  readonly #connection: ClientContext;
  readonly #stored: StoredNumber;
  #waiting: Addition[] = [];
  #isBusy = false;

  /** @internal Performs no I/O. @throws TypeError, RangeError for an invalid name */
  constructor(connection: ClientContext, name: string) {
    this.#connection = connection;
    const key = counterKey(connection.namespace, name);
    this.#stored = new StoredNumber(connection, key, `counter ${JSON.stringify(name)}`);
  }

  /**
   * Adds to the counter. Takes one round trip, plus one if another process changed the counter since this
   * process last did.
   *
   * @param amount the amount to add, which may be negative @default 1
   * @returns the value after the addition
   * @throws UnavailableError, in which case nothing was added
   * @throws OutcomeUnknownError, in which case the addition may or may not have been applied
   * @throws ConflictError if the sum would overflow 64 bits, or if the stored value is not a number
   * @throws AuthError, ClosedError
   * @throws TypeError, RangeError for an invalid amount
   */
  async add(amount: bigint | number = 1n): Promise<bigint> {
    const checked = toInt64(amount, 'amount');
    return new Promise((resolve, reject) => {
      this.#waiting.push({ amount: checked, resolve, reject });
      if (!this.#isBusy) void this.#drain();
    });
  }

  /**
   * Returns the current value. Takes one read and needs no session.
   *
   * @throws ConflictError if the stored value is not a number
   * @throws UnavailableError if etcd is unreachable
   */
  async get(): Promise<CounterState> {
    return this.#stored.read();
  }

  /**
   * Sets the counter to `value` if it currently equals `expected`.
   *
   * @returns true if the counter was set
   * @throws the same errors as `add`
   */
  async compareAndSet(expected: bigint | number, value: bigint | number): Promise<boolean> {
    const [from, to] = [toInt64(expected, 'expected'), toInt64(value, 'value')];
    return withStoreTimeout(this.#connection, `${this.#stored.title}: compareAndSet`, (wait) =>
      this.#stored.replace((current) => (current === from ? to : undefined), wait),
    );
  }

  /**
   * Sets the counter unconditionally. Takes one round trip.
   *
   * @throws the same errors as `add`
   */
  async set(value: bigint | number): Promise<void> {
    const checked = toInt64(value, 'value');
    const what = `${this.#stored.title}: set`;
    return withStoreTimeout(this.#connection, what, (wait) => this.#stored.overwrite(checked, wait));
  }

  /**
   * Yields the current value, then each new value in order. If etcd compacts changes before they are
   * delivered, only the latest of them is yielded. The iterator keeps waiting while etcd is unreachable.
   *
   * @throws the signal's reason if it aborts
   * @throws ConflictError if the stored value is not a number
   * @throws ClosedError, AuthError
   */
  async *observe(
    options: { readonly signal?: AbortSignal | undefined } = {},
  ): AsyncGenerator<CounterState, void, undefined> {
    const { key, title } = this.#stored;
    let last: bigint | undefined;
    for await (const { kvs, revision } of observe(this.#connection, key, options, `${title}: observe`)) {
      const value = readNumber(kvs[0], title);
      if (value === last) continue;
      last = value;
      yield { value, revision };
    }
  }

  async #drain(): Promise<void> {
    this.#isBusy = true;
    await Promise.resolve(); // let other additions from this tick join the batch
    while (this.#waiting.length > 0) {
      const additions = this.#waiting.splice(0);
      try {
        await this.#addAll(additions);
      } catch (error) {
        for (const { reject } of additions) reject(error);
      }
    }
    this.#isBusy = false;
  }

  /** Applies the additions in order, in one transaction. Skips any that would overflow 64 bits. */
  async #addAll(additions: readonly Addition[]): Promise<void> {
    let sums: readonly (bigint | undefined)[] = [];
    const next = (value: bigint): bigint | undefined => {
      let sum = value;
      sums = additions.map(({ amount }) => (isInRange(sum + amount) ? (sum += amount) : undefined));
      return sums.every((each) => each === undefined) ? undefined : sum;
    };
    const { title } = this.#stored;
    await withStoreTimeout(this.#connection, `${title}: add`, (wait) => this.#stored.replace(next, wait));
    additions.forEach(({ amount, resolve, reject }, i) => {
      const sum = sums[i];
      if (sum !== undefined) resolve(sum);
      else reject(new ConflictError(`${title}: adding ${amount} would overflow 64 bits; nothing was added`));
    });
  }
}
