import { setMaxListeners } from 'node:events';
import { callListener } from './call-listener.js';
import { PublicAbortController } from './outside-callbacks.js';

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
      setMaxListeners(0, this.#controller.signal); // many listeners are expected and do not indicate a leak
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
