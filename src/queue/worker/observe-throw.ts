/**
 * Makes `signal.throwIfAborted()` call `onThrow` before it throws, and returns the signal. `isLastAttempt` has to
 * know of that throw in the handler's `catch` block, before the worker gets the error.
 */
export function observeThrow(signal: AbortSignal, onThrow: () => void): AbortSignal {
  const value = (): void => {
    if (!signal.aborted) return;
    onThrow();
    throw signal.reason;
  };
  return Object.defineProperty(signal, 'throwIfAborted', { value, configurable: true, writable: true });
}
