import { outcome } from '../../lock/observe.js';

/** Collects the items of an async iterator in the background. */
export class Reader<T> {
  readonly seen: T[] = [];
  /** Resolves to the error that ended the iteration, or to undefined if it finished normally. */
  readonly ended: Promise<unknown>;
  readonly #stop = new AbortController();

  constructor(open: (options: { signal: AbortSignal }) => AsyncIterable<T>) {
    this.ended = outcome(this.#read(open({ signal: this.#stop.signal })));
  }

  get last(): T | undefined {
    return this.seen.at(-1);
  }

  async stop(): Promise<unknown> {
    this.#stop.abort('enough');
    return this.ended;
  }

  async #read(source: AsyncIterable<T>): Promise<void> {
    for await (const item of source) this.seen.push(item);
  }
}
