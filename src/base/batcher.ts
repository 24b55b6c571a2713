import { detached } from './callback-context.js';
import { whenAborted } from './cancellation.js';
import type { Wait } from './wait.js';

/** A call that is waiting for its result. */
export interface Batched<Input, Output> {
  readonly input: Input;
  readonly resolve: (output: Output) => void;
  readonly reject: (error: unknown) => void;
  readonly wait: Wait;
}

/** Settles each call of a batch. If it rejects, the calls that are still pending reject with its error. */
type Serve<Input, Output> = (batch: readonly Batched<Input, Output>[]) => Promise<void>;

/** Serves one batch of calls at a time. The calls that arrive in the meantime form the next batch, in order. */
export class Batcher<Input, Output> {
  readonly #serve: Serve<Input, Output>;
  readonly #waiting = new Set<Batched<Input, Output>>();
  #isBusy = false;

  constructor(serve: Serve<Input, Output>) {
    this.#serve = serve;
  }

  /** @param wait rejects the call if it ends before the batch starts. After that, `serve` must observe it. */
  add(input: Input, wait: Wait): Promise<Output> {
    return new Promise<Output>((resolve, reject) => {
      const call = { input, resolve, reject, wait };
      this.#waiting.add(call);
      whenAborted(wait.ended, () => {
        if (this.#waiting.delete(call)) reject(wait.ended.reason);
      });
      if (!this.#isBusy) void detached(() => this.#drain());
    });
  }

  async #drain(): Promise<void> {
    this.#isBusy = true;
    await Promise.resolve(); // let other calls from this tick join the batch
    while (this.#waiting.size > 0) {
      const batch = [...this.#waiting];
      this.#waiting.clear();
      await this.#serve(batch).catch((error: unknown) => {
        for (const { reject } of batch) reject(error);
      });
    }
    this.#isBusy = false;
  }
}
