/** A call that is waiting for its result. */
export interface Batched<Input, Output> {
  readonly input: Input;
  readonly resolve: (output: Output) => void;
  readonly reject: (error: unknown) => void;
}

/** Settles each call of a batch. If it rejects, the calls that are still pending reject with its error. */
type Serve<Input, Output> = (batch: readonly Batched<Input, Output>[]) => Promise<void>;

/** Serves one batch of calls at a time. The calls that arrive in the meantime form the next batch, in order. */
export class Batcher<Input, Output> {
  readonly #serve: Serve<Input, Output>;
  readonly #waiting: Batched<Input, Output>[] = [];
  #isBusy = false;

  constructor(serve: Serve<Input, Output>) {
    this.#serve = serve;
  }

  add(input: Input): Promise<Output> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ input, resolve, reject });
      if (!this.#isBusy) void this.#drain();
    });
  }

  async #drain(): Promise<void> {
    this.#isBusy = true;
    await Promise.resolve(); // let other calls from this tick join the batch
    while (this.#waiting.length > 0) {
      const batch = this.#waiting.splice(0);
      await this.#serve(batch).catch((error: unknown) => {
        for (const { reject } of batch) reject(error);
      });
    }
    this.#isBusy = false;
  }
}
