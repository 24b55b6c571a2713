import { whenAborted } from './cancellation.js';

/**
 * Adapts callbacks to an async iterable with a single reader. Iteration ends by throwing the error passed to
 * `fail`, after all items pushed before it. If the signal aborts, iteration throws its reason immediately.
 */
export class Pipe<T extends object> implements AsyncIterable<T> {
  readonly #signal: AbortSignal | undefined;
  readonly #limit: number;
  #items: T[] = [];
  #failure: { readonly error: unknown } | undefined;
  #wake: (() => void) | undefined;

  /** @param limit the maximum number of buffered items; beyond it, the oldest are dropped */
  constructor(signal: AbortSignal | undefined, limit: number = Infinity) {
    this.#signal = signal;
    this.#limit = limit;
  }

  /** The number of items that the reader has not consumed yet. */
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
        // An abort takes priority over buffered items.
        if (signal?.aborted) throw signal.reason;
        const item = this.#items.shift();
        if (item) {
          yield item;
        } else if (this.#failure) {
          throw this.#failure.error;
        } else {
          await new Promise<void>((resolve) => {
            this.#wake = resolve;
          });
        }
      }
    } finally {
      forget?.();
    }
  }
}
