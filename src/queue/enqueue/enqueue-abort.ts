import { OutcomeUnknownError } from '../../base/errors.js';
import { raceSignal } from '../../base/wait.js';

/**
 * The `signal` of one enqueue call. Calls share transactions, so an abort never interrupts a request. The call
 * rejects immediately, and its jobs are omitted from every transaction that is built afterward.
 */
export class EnqueueAbort {
  readonly signal: AbortSignal;
  /** Whether a transaction with jobs of this call was sent, and is not known to have failed. */
  #isInFlight = false;
  /** Whether a transaction with jobs of this call was applied. */
  #hasCommitted = false;
  readonly #what: string;

  /** Settles like `enqueue`, unless the signal aborts first. */
  static run<T>(
    signal: AbortSignal | undefined,
    what: string,
    enqueue: (abort?: EnqueueAbort) => Promise<T>,
  ): Promise<T> {
    if (!signal) return enqueue();
    const abort = new EnqueueAbort(signal, what);
    return abort.#race(enqueue(abort));
  }

  private constructor(signal: AbortSignal, what: string) {
    this.signal = signal;
    this.#what = what;
  }

  onSend(): void {
    this.#isInFlight = true;
  }

  onResponse(isApplied: boolean): void {
    this.#isInFlight = false;
    this.#hasCommitted ||= isApplied;
  }

  async #race<T>(enqueueing: Promise<T>): Promise<T> {
    const { signal } = this;
    try {
      return await raceSignal(enqueueing, signal);
    } catch (error) {
      if (!signal.aborted || error !== signal.reason) throw error;
      if (!this.#isInFlight && !this.#hasCommitted) throw error;
      throw new OutcomeUnknownError(
        `${this.#what} was aborted after a request was sent, so jobs may have been enqueued. Give jobs an id to make it safe to call again.`,
        { cause: error },
      );
    }
  }
}
