import { CallbackContext } from '../base/callback-context.js';
import type { TicketSpec } from '../line/ticket-spec.js';
import type { Grant } from './grant.js';

/** The grant behind a hold, and the spec with which it was acquired. */
export interface ContextGrant {
  readonly grant: Grant;
  /** Undefined if the hold cannot be reacquired in any mode. */
  readonly spec: TicketSpec | undefined;
}

/**
 * The holds of the enclosing `run` and `lead` callbacks. Acquiring one of them again would deadlock. Reading
 * this context checks each session's deadline.
 *
 * Holds from `acquire()` are not tracked, because there is no way to know which code runs under them.
 */
export const heldInContext: CallbackContext<ContextGrant> = new CallbackContext();
