import { Pipe } from '../base/pipe.js';

/** Sends the same items to all readers, each at its own pace. A reader that is far behind misses old items, never the latest. */
export class Broadcast<T extends object> {
  /** The items that a new reader gets first. */
  present: readonly T[] = [];
  readonly #limit: number;
  readonly #readers = new Set<Pipe<T>>();
  #end: { readonly reason: unknown } | undefined;

  /** @param limit how many items may wait for one reader */
  constructor(limit: number) {
    this.#limit = limit;
  }

  /** @param present the items that later readers get first */
  send(item: T, present: readonly T[] = [item]): void {
    this.present = present;
    for (const reader of this.#readers) reader.push(item);
  }

  /** Ends the current readers with this error, after the items that wait for them. */
  fail(error: unknown): void {
    for (const reader of this.#readers) reader.fail(error);
  }

  /** Ends the current readers and all later ones with this reason. */
  end(reason: unknown): void {
    this.#end ??= { reason };
    this.fail(reason);
  }

  /** @throws the signal's reason; the error given to `fail` or `end` */
  async *read(signal: AbortSignal | undefined): AsyncGenerator<T, void, undefined> {
    if (this.#end) throw this.#end.reason;
    const reader = new Pipe<T>(signal, this.#limit);
    for (const item of this.present) reader.push(item);
    this.#readers.add(reader);
    try {
      yield* reader;
    } finally {
      this.#readers.delete(reader);
    }
  }
}
