import { CallbackContext } from '../../base/callback-context.js';
import type { TicketSpec } from '../wait-queue/ticket-spec.js';
import type { Grant } from './grant.js';
import { observedHolds } from './lock-observer.js';

/** The grant behind a hold, and the spec with which it was acquired. */
export interface ContextGrant {
  readonly grant: Grant;
  /** Undefined if the hold cannot be reacquired in any mode. */
  readonly spec: TicketSpec | undefined;
  /** Set if the hold exceeded `maxHoldMs`. A nested call must not acquire the lock again, without that limit. */
  readonly loss?: Error | undefined;
}

/**
 * The holds of the enclosing `run` and `lead` callbacks. Acquiring one of them again would deadlock. Reading
 * this context checks each session's deadline.
 *
 * Holds from `acquire()` are not tracked, because there is no way to know which code runs under them.
 */
export const heldInContext: CallbackContext<ContextGrant> = new CallbackContext();

/**
 * Calls `work` as an independent task, and returns its result. A lock that `work` acquires waits for the holds
 * of enclosing callbacks like any other contender, instead of reentering them or throwing `AlreadyHeldError`.
 *
 * Use it for code that only inherited the async context of a callback, such as a task of a shared `p-queue`,
 * or background work that the callback does not await. If the callback does await it, the two deadlock.
 *
 * @throws TypeError if `work` is not a function
 */
export function ignoreEnclosingHolds<T>(work: () => T): T {
  if (typeof work !== 'function')
    throw new TypeError(
      `ignoreEnclosingHolds requires a function, such as () => mutex.run(work), got ${typeof work}`,
    );
  return observedHolds.run(undefined, () => heldInContext.exit(work));
}
