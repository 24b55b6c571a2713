import { ConflictError } from '../base/errors.js';
import { counterKey } from '../base/keys.js';
import { withStoreTimeout } from '../hold/with-store-timeout.js';
import type { Connection } from '../hold/client-context.js';
import { observe } from '../hold/observe.js';
import { checkInteger, isInRange, readNumber } from './number-value.js';
import { StoredNumber } from './stored-number.js';

/** The value of a counter at one revision of the store. */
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
 * A shared counter: all processes that use the same name can add to it. It starts at 0 and stays until somebody removes its
 * key.
 *
 * Guarantees:
 * - Each addition counts once, even if an answer, a session or a process is lost. `add` resolves with the value right after
 *   the addition: if all add 1, no two get the same value.
 * - Values are exact: bigints within signed 64 bits.
 *
 * While an addition of one object is under way, its next ones wait and share one transaction. Each gets a value of its own.
 */
export class Counter {
  readonly #connection: Connection;
  readonly #number: StoredNumber;
  #waiting: Addition[] = [];
  #isBusy = false;

  /** @internal No I/O. @throws TypeError, RangeError for a bad name */
  constructor(connection: Connection, name: string) {
    this.#connection = connection;
    const key = counterKey(connection.namespace, name);
    this.#number = new StoredNumber(connection, key, `counter ${JSON.stringify(name)}`);
  }

  /**
   * Adds to the counter. One round trip, and one more if another process has changed the counter since this one last did.
   *
   * @param amount may be negative @default 1
   * @returns the value after the addition
   * @throws UnavailableError: nothing was added; OutcomeUnknownError: the addition may have counted, or not
   * @throws ConflictError if the sum would not fit into 64 bits, or if the stored value is not a number; AuthError; ClosedError;
   * TypeError, RangeError for a bad amount
   */
  async add(amount: bigint | number = 1n): Promise<bigint> {
    const checked = checkInteger(amount, 'amount');
    return new Promise((resolve, reject) => {
      this.#waiting.push({ amount: checked, resolve, reject });
      if (!this.#isBusy) void this.#drain();
    });
  }

  /** One read. Needs no session. @throws ConflictError if the stored value is not a number; UnavailableError */
  async get(): Promise<CounterState> {
    return this.#number.read();
  }

  /**
   * Sets the counter to `value` if it is at `expected`.
   *
   * @returns whether it did
   * @throws as `add`
   */
  async compareAndSet(expected: bigint | number, value: bigint | number): Promise<boolean> {
    const [from, to] = [checkInteger(expected, 'expected'), checkInteger(value, 'value')];
    return withStoreTimeout(this.#connection, `${this.#number.title}: compareAndSet`, (wait) =>
      this.#number.replace((present) => (present === from ? to : undefined), wait),
    );
  }

  /** Sets the counter, whatever its value is. One round trip. @throws as `add` */
  async set(value: bigint | number): Promise<void> {
    const checked = checkInteger(value, 'value');
    const what = `${this.#number.title}: set`;
    return withStoreTimeout(this.#connection, what, (wait) => this.#number.overwrite(checked, wait));
  }

  /**
   * The current value, then each new one, in order. If the store compacts changes before they are reported, only the last of
   * them is. Goes on while the store is unreachable.
   *
   * @throws the signal's reason; ConflictError if the stored value is not a number; ClosedError; AuthError
   */
  async *observe(
    options: { readonly signal?: AbortSignal | undefined } = {},
  ): AsyncGenerator<CounterState, void, undefined> {
    const { key, title } = this.#number;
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
    await Promise.resolve(); // other additions of this turn join in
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

  /** Adds one after the other, in one transaction. Leaves out additions that would go beyond 64 bits. */
  async #addAll(additions: readonly Addition[]): Promise<void> {
    let sums: readonly (bigint | undefined)[] = [];
    const next = (value: bigint): bigint | undefined => {
      let sum = value;
      sums = additions.map(({ amount }) => (isInRange(sum + amount) ? (sum += amount) : undefined));
      return sums.every((each) => each === undefined) ? undefined : sum;
    };
    const { title } = this.#number;
    await withStoreTimeout(this.#connection, `${title}: add`, (wait) => this.#number.replace(next, wait));
    additions.forEach(({ amount, resolve, reject }, i) => {
      const sum = sums[i];
      if (sum !== undefined) resolve(sum);
      else
        reject(new ConflictError(`${title}: adding ${amount} would not fit into 64 bits; nothing was added`));
    });
  }
}
