import { setMaxListeners } from 'node:events';
import { PublicAbortController } from './callback-context.js';
import { weakMemo } from './collections.js';
import { LinkedList } from './linked-list.js';

/** Reports whether an operation was aborted, and why. */
export type Signal = AbortSignal | Cancellation;

/**
 * A lightweight `AbortController` for internal use. The library completes thousands of calls per second and
 * rarely aborts one, and creating a real controller for each call would cost more than the request itself.
 * Subscribe with `whenAborted`.
 */
export class Cancellation {
  // These are fields instead of accessors, because every step of every call reads them.
  aborted = false;
  reason: unknown;
  /** Rarely holds more than one or two listeners. */
  #listeners: (() => void)[] | undefined;
  #controller: PublicAbortController | undefined;

  /** A real `AbortSignal` for users and Node APIs, created on first access. */
  get signal(): AbortSignal {
    if (!this.#controller) {
      this.#controller = new PublicAbortController();
      allowManyListeners(this.#controller.signal); // many listeners are expected and do not indicate a leak
      if (this.aborted) this.#controller.abort(this.reason);
    }
    return this.#controller.signal;
  }

  throwIfAborted(): void {
    if (this.aborted) throw this.reason;
  }

  /** Aborts with `reason`. Later calls have no effect. */
  abort(reason: unknown): void {
    if (this.aborted) return;
    this.aborted = true;
    this.reason = reason;
    // Dequeue one listener at a time, because a listener may unsubscribe another.
    for (let react = this.#listeners?.shift(); react; react = this.#listeners?.shift()) callListener(react);
    this.#controller?.abort(reason);
  }

  /**
   * Adds a listener. Used by the `whenAborted` function.
   *
   * @param react never called if this is already aborted
   * @returns a function that removes the listener
   */
  whenAborted(react: () => void): () => void {
    if (this.#listeners) this.#listeners.push(react);
    else this.#listeners = [react];
    return () => {
      const at = this.#listeners?.indexOf(react) ?? -1;
      if (at >= 0) this.#listeners?.splice(at, 1);
    };
  }
}

/** The library's listeners for one signal. Node sees them as a single listener. */
class AbortListeners extends LinkedList<() => void> {
  readonly onAbort = (): void => this.forEach(callListener);
}

const listenersOf = weakMemo<AbortSignal, AbortListeners>(() => new AbortListeners());

/**
 * Calls `listener` when `signal` aborts, or immediately if it is already aborted.
 *
 * Thousands of calls may share one signal, such as the session's signal or the application's shutdown signal.
 * Node scans all listeners of a signal whenever one is added or removed, so this function registers only one
 * Node listener per signal.
 *
 * @returns an idempotent function that removes the listener
 */
export function whenAborted(signal: Signal, listener: () => void): () => void {
  if (signal.aborted) {
    listener();
    return () => {};
  }
  if (signal instanceof Cancellation) return signal.whenAborted(listener);
  const listeners = listenersOf(signal);
  if (listeners.isEmpty) signal.addEventListener('abort', listeners.onAbort, { once: true });
  const link = listeners.add(listener);
  return () => {
    listeners.remove(link);
    if (listeners.isEmpty) signal.removeEventListener('abort', listeners.onAbort);
  };
}

/**
 * Aborts `target` with the reason of the first of `causes` that aborts.
 *
 * @returns a function that unsubscribes from the causes
 */
export function abortOn(target: Cancellation | AbortController, causes: readonly Signal[]): () => void {
  const subscriptions = causes.map((cause) => whenAborted(cause, () => target.abort(cause.reason)));
  return () => subscriptions.forEach((unsubscribe) => unsubscribe());
}

/**
 * Keeps the Node listener of one of the library's own long-lived signals. Sequential calls would otherwise add
 * and remove it every time.
 */
export function keepListening(signal: AbortSignal): AbortSignal {
  whenAborted(signal, () => {});
  return signal;
}

/** Lifts the limit of ten listeners, which Bun still sets on signals. */
export function allowManyListeners(...signals: readonly AbortSignal[]): void {
  try {
    setMaxListeners(0, ...signals);
  } catch {
    // Node rejects the signals of jsdom and happy-dom, which have no such limit.
  }
}

/** Resolves when `signal` aborts. */
export function untilAborted(signal: Signal): Promise<void> {
  return new Promise((resolve) => void whenAborted(signal, resolve));
}

/**
 * Calls one of several listeners. An exception is reported as an unhandled rejection, so that it neither
 * skips the remaining listeners nor interrupts the code that notifies them.
 */
export function callListener(listener: () => void): void {
  try {
    listener();
  } catch (error) {
    void Promise.reject(error);
  }
}
