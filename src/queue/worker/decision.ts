import { Cancellation } from '../../base/cancellation.js';
import type { JobVerdict } from './disposition.js';
import type { Processing } from './tracing.js';

export type SettleMethod = 'ack' | 'retry' | 'fail' | 'postpone' | 'cancel' | 'release' | 'timeoutMs';

/** Records how a delivery is to be settled. The first call decides. */
export class SettleDecision {
  /** A delivery that ends without a decision returns its job to the queue. */
  verdict: JobVerdict = { kind: 'returned' };
  /** The trace activity of the attempt, once it has started. */
  processing: Processing | undefined;
  /** Called synchronously by the call that decides. It is set once the attempt has started. */
  onMade: ((verdict: JobVerdict) => void) | undefined;
  /** Aborts when the settlement starts. */
  readonly over: Cancellation = new Cancellation();
  #method: SettleMethod | undefined;
  #pending: Promise<unknown> | undefined;

  get isMade(): boolean {
    return this.#method !== undefined;
  }

  get isByHandler(): boolean {
    return this.isMade && this.#method !== 'cancel' && this.#method !== 'timeoutMs';
  }

  /** The validation that an earlier call must finish before it can decide. Later calls wait for it. */
  get pending(): Promise<unknown> | undefined {
    return this.#pending;
  }

  /** @returns the method of the first call */
  decide(method: SettleMethod, verdict: JobVerdict = this.verdict): SettleMethod {
    if (this.#method === undefined) {
      this.#method = method;
      this.verdict = verdict;
      this.onMade?.(verdict);
    }
    return this.#method;
  }

  /** Keeps a call's position in the order of decisions until `deciding` settles. */
  reserve<T>(deciding: Promise<T>): Promise<T> {
    const pending = deciding.finally(() => {
      if (this.#pending === pending) this.#pending = undefined;
    });
    this.#pending = pending;
    return pending;
  }
}
