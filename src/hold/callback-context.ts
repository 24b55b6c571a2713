import { callbackStorage } from '../base/outside-callbacks.js';
import type { Grant } from './grant.js';
import type { TicketSpec } from '../line/ticket-spec.js';

/** The grant behind a hold, and the spec with which it was acquired. */
export interface ContextGrant {
  readonly grant: Grant;
  /** Undefined if the hold cannot be reacquired in any mode. */
  readonly spec: TicketSpec | undefined;
}

/** Returns the value that a callback runs under, or undefined once that value no longer applies. */
type Current<T> = () => T | undefined;

/**
 * Tracks the values that enclosing callbacks run under. Code started by a callback can outlive that callback.
 */
export class CallbackContext<T> {
  readonly #storage = callbackStorage<readonly Current<T>[]>();

  /**
   * Runs `work` under `current`. Drops expired entries, because callbacks may start each other in an endless
   * chain.
   */
  run<R>(current: Current<T>, work: () => R): R {
    const around = this.#storage.getStore() ?? [];
    return this.#storage.run([...around.filter((outer) => outer() !== undefined), current], work);
  }

  /** Returns the values of all enclosing callbacks, outermost first. */
  around(): readonly T[] {
    return (this.#storage.getStore() ?? []).map((current) => current()).filter((each) => each !== undefined);
  }
}

/**
 * The holds of the enclosing `run` and `lead` callbacks. Acquiring one of them again would deadlock. Reading
 * this context checks each session's deadline.
 *
 * Holds from `acquire()` are not tracked, because there is no way to know which code runs under them.
 */
export const heldInContext: CallbackContext<ContextGrant> = new CallbackContext();
