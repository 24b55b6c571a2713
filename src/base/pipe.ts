import { whenAborted } from './when-aborted.js';

/**
 * From callbacks to an async iterable, for one reader. Ends by throwing what `fail` was given, after everything pushed
 * before it; or the signal's reason, at once.
 */
export class Pipe<T extends object> implements AsyncIterable<T> {
  readonly #signal: AbortSignal | undefined;
  readonly #limit: number;
  #items: T[] = [];
  #failure: { readonly error: unknown } | undefined;
  #wake: (() => void) | undefined;

  /** @param limit how many items may wait: beyond that the oldest are dropped */
  constructor(signal: AbortSignal | undefined, limit: number = Infinity) {
    this.#signal = signal;
    this.#limit = limit;
  }

  /** How many items the reader has not taken yet. */
  get backlog(): number {
    return this.#items.length;
  }

  push(item: T): void {
    if (this.#failure) return;
    this.#items.push(item);
    if (this.#items.length > this.#limit) this.#items.shift();
    this.#wake?.();
  }

  fail(error: unknown): void {
    this.#failure ??= { error };
    this.#wake?.();
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<T, void, undefined> {
    const signal = this.#signal;
    const forget = signal && whenAborted(signal, () => this.fail(signal.reason));
    try {
      while (true) {
        // An abort does not wait for a slow reader.
        if (signal?.aborted) throw signal.reason;
        const item = this.#items.shift();
        if (item) {
          yield item;
        } else if (this.#failure) {
          throw this.#failure.error;
        } else {
          await new Promise<void>((resolve) => (this.#wake = resolve));
        }
      }
    } finally {
      forget?.();
    }
  }
}
