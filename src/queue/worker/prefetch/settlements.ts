/** Lets the runners of a worker move on while a bounded number of their finished jobs are being settled. */
export class Settlements {
  readonly #max: number;
  /** The settlements in flight, oldest first. */
  readonly #pending = new Set<Promise<void>>();

  constructor(max: number) {
    this.#max = max;
  }

  /**
   * Runs a job, and resolves when its handler has finished and at most `max` settlements are in flight.
   *
   * @param handle runs and settles the job, and calls `onHandled` in between. It must not reject.
   */
  async overlap(handle: (onHandled: () => void) => Promise<void>): Promise<void> {
    const { promise: handled, resolve: onHandled }: PromiseWithResolvers<void> = Promise.withResolvers();
    const settled = handle(onHandled);
    void settled.then(onHandled); // the handler may never be called
    await handled;
    const pending: Promise<void> = settled.then(() => {
      this.#pending.delete(pending);
    });
    this.#pending.add(pending);
    for (const oldest of this.#pending) {
      if (this.#pending.size <= this.#max) return;
      await oldest;
    }
  }

  /** Resolves when the settlements that are in flight now have ended. */
  async drain(): Promise<void> {
    await Promise.all(this.#pending);
  }
}
