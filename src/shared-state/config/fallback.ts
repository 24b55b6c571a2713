import type { Codec, ValidValue } from './codec.js';

/** The value that applies while none is stored. It is also validated by the schema. */
export class Fallback<T> {
  #state: { readonly valid?: ValidValue<T> | undefined; readonly validationError?: unknown } = {};
  #checking: Promise<unknown> | undefined;

  /**
   * @param value the fallback, or undefined if there is none
   * @throws TypeError, RangeError if JSON cannot represent the value
   */
  constructor(codec: Codec<T>, value: unknown) {
    if (value === undefined) return;
    const valid = codec.fallback(value);
    if (!(valid instanceof Promise)) {
      this.#state = { valid };
      return;
    }
    this.#checking = valid.then(
      (checked) => {
        this.#state = { valid: checked };
      },
      (validationError: unknown) => {
        this.#state = { validationError };
      },
    );
  }

  /**
   * The validated fallback, or undefined if there is none or validation is still running.
   *
   * @throws InvalidValueError if the schema rejected it
   */
  get now(): ValidValue<T> | undefined {
    if (this.#state.validationError) throw this.#state.validationError;
    return this.#state.valid;
  }

  /**
   * Waits for validation and returns the fallback, or undefined if there is none.
   *
   * @throws InvalidValueError if the schema rejected it
   */
  async settled(): Promise<ValidValue<T> | undefined> {
    await this.#checking;
    return this.now;
  }
}
