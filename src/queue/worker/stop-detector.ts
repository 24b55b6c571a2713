import type { Signal } from '../../base/cancellation.js';

/**
 * Detects whether a handler's `stopping` signal has interrupted it, in which case its job is about to return to
 * the queue. `isLastAttempt` has to know that in the handler's `catch` block, before the worker gets the error.
 *
 * That error is the signal's reason, or has it as its cause, so the evidence is that the reason was obtained.
 * Reading the `stopping` property is no evidence, because loggers and spreads do that too.
 */
export class StopDetector {
  /** Each `stopping` signal that the handler has, with the `signal` that belongs to it. */
  readonly #signals = new Map<AbortSignal, Signal>();
  #hasObtainedReason = false;

  get isInterrupted(): boolean {
    const mayHavePassedOn = (stopping: AbortSignal): boolean =>
      this.#isAsking(stopping) && hasDependents(stopping);
    return this.#hasObtainedReason || [...this.#signals.keys()].some(mayHavePassedOn);
  }

  /** Starts to observe `stopping`, and returns it. Idempotent. */
  observe(stopping: AbortSignal, signal: Signal): AbortSignal {
    if (this.#signals.has(stopping)) return stopping;
    this.#signals.set(stopping, signal);
    const prototype = Object.getPrototypeOf(stopping) as AbortSignal;
    const reason = (): unknown => {
      this.#hasObtainedReason ||= this.#isAsking(stopping);
      return Reflect.get(prototype, 'reason', stopping);
    };
    const throwIfAborted = (): void => {
      if (stopping.aborted) throw reason();
    };
    return Object.defineProperties(stopping, {
      reason: { get: reason, configurable: true },
      throwIfAborted: { value: throwIfAborted, configurable: true, writable: true },
    });
  }

  /** The cancel or loss of one job also aborts its `stopping`, but does not concern the rest of its batch. */
  #isAsking(stopping: AbortSignal): boolean {
    return stopping.aborted && this.#signals.get(stopping)?.aborted === false;
  }
}

/** `AbortSignal.any` copies the reason without reading it. Node has no API for its links, so this finds their field. */
function hasDependents(signal: AbortSignal): boolean {
  const field = Object.getOwnPropertySymbols(signal).find(
    ({ description }) => description === 'kDependantSignals',
  );
  return field !== undefined && Reflect.get(signal, field) !== undefined;
}
