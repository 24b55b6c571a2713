import { abortableWrites } from '../../base/abort-options.js';
import { raceSignal } from '../../base/wait.js';

const advice = 'Jobs may have been enqueued. Give them ids to make it safe to call again';

/**
 * The `signal` of one enqueue call. Calls share transactions, so an abort never interrupts a request. The call
 * rejects immediately, and its jobs are omitted from every transaction that is built afterward.
 */
export class EnqueueAbort {
  readonly signal: AbortSignal;
  /** The requests of this call so far, one for each of its transactions. */
  readonly requests: { readonly mayBeApplied?: boolean }[] = [];

  /** Settles like `enqueue`, unless the signal aborts first. */
  static run<T>(
    signal: AbortSignal | undefined,
    what: string,
    enqueue: (abort?: EnqueueAbort) => Promise<T>,
  ): Promise<T> {
    if (!signal) return enqueue();
    const abort = new EnqueueAbort(signal);
    return abortableWrites(
      { signal, what, advice },
      () => abort.requests.some(({ mayBeApplied }) => mayBeApplied),
      () => raceSignal(enqueue(abort), signal),
    );
  }

  private constructor(signal: AbortSignal) {
    this.signal = signal;
  }
}
