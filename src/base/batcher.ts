import { whenAborted } from './when-aborted.js';

/** A call that is waiting for its result. */
export interface Batched<Input, Output> {
  readonly input: Input;
  readonly resolve: (output: Output) => void;
  readonly reject: (error: unknown) => void;
  readonly signal: AbortSignal | undefined;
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

  /** @param signal rejects the call while it waits for its batch. After that, `serve` must observe it. */
  add(input: Input, signal?: AbortSignal): Promise<Output> {
    let forget: (() => void) | undefined;
    const output = new Promise<Output>((resolve, reject) => {
      const call = { input, resolve, reject, signal };
      this.#waiting.push(call);
      forget = signal && whenAborted(signal, () => this.#withdraw(call));
      if (!this.#isBusy) void this.#drain();
    });
    if (forget) output.then(forget, forget);
    return output;
  }

  #withdraw(call: Batched<Input, Output>): void {
    const index = this.#waiting.indexOf(call);
    if (index === -1) return;
    this.#waiting.splice(index, 1);
    call.reject(call.signal?.reason);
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
