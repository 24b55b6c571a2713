import { Cancellation, type Signal } from './cancellation.js';
import { LinkedList } from './linked-list.js';

/** The library's listeners for one signal. Node sees them as a single listener. */
class Reactions extends LinkedList<() => void> {
  readonly onAbort = (): void => this.forEach((react) => react());
}

const reactionsTo = new WeakMap<AbortSignal, Reactions>();

/**
 * Calls `listener` when `signal` aborts, or immediately if it is already aborted.
 *
 * Thousands of calls may share one signal, such as the session's signal or the application's shutdown signal.
 * Node scans all listeners of a signal whenever one is added or removed, and warns about a leak when there
 * are more than ten.
 *
 * @param listener must not throw, or the remaining listeners are skipped
 * @returns an idempotent function that removes the listener
 */
export function whenAborted(signal: Signal, react: () => void): () => void {
  if (signal.aborted) {
    react();
    return () => {};
  }
  if (signal instanceof Cancellation) return signal.whenAborted(react);
  const reactions = reactionsTo.get(signal) ?? new Reactions();
  reactionsTo.set(signal, reactions);
  if (reactions.isEmpty) signal.addEventListener('abort', reactions.onAbort, { once: true });
  const link = reactions.add(react);
  return () => {
    reactions.remove(link);
    if (reactions.isEmpty) signal.removeEventListener('abort', reactions.onAbort);
  };
}
