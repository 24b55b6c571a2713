import { Pipe } from '../../base/pipe.js';

/**
 * Sends the same items to all readers, each of which reads at its own pace. A reader that falls far behind
 * misses old items, but never the latest one.
 */
export class Broadcast<T extends object> {
  /** The items that a new reader receives first. */
  initialItems: readonly T[] = [];
  readonly #limit: number;
  readonly #readers = new Set<Pipe<T>>();
  #end: { readonly reason: unknown } | undefined;

  /** @param limit the maximum number of items buffered per reader */
  constructor(limit: number) {
    this.#limit = limit;
  }

  /** @param initialItems the items that future readers receive first */
  send(item: T, initialItems: readonly T[] = [item]): void {
    this.initialItems = initialItems;
    for (const reader of this.#readers) reader.push(item);
  }

  /** Fails the current readers with this error, after they have read their buffered items. */
  fail(error: unknown): void {
    for (const reader of this.#readers) reader.fail(error);
  }

  /** Fails all current and future readers with this reason. */
  end(reason: unknown): void {
    this.#end ??= { reason };
    this.fail(reason);
  }

  /** @throws the signal's reason; the error passed to `fail` or `end` */
  async *read(signal: AbortSignal | undefined): AsyncGenerator<T, void, undefined> {
    if (this.#end) throw this.#end.reason;
    const reader = new Pipe<T>(signal, this.#limit);
    for (const item of this.initialItems) reader.push(item);
    this.#readers.add(reader);
    try {
      yield* reader;
    } finally {
      this.#readers.delete(reader);
    }
  }
}
