import { isoTime } from '../base/runtime.js';
import { describeTicket } from '../core/wait-queue/ticket-value.js';
import type { Blockers } from '../core/wait-queue/ticket.js';

/** Describes the tickets ahead of a waiter. */
export function describeBlockers({ oldest, others }: Blockers, wallNow: number): string {
  const held = `held by ${describeTicket(oldest)}`;
  if (others === 0) return held;
  // Waiters are not notified of changes further ahead, so this information may be stale.
  if (others === undefined) return `${held} (seen at ${isoTime(wallNow)}), with other waiters ahead`;
  return `${held}, with ${others} more ahead`;
}

/**
 * Returns the advice for an `AlreadyHeldError`. `reentrant` helps only if the names and the mode are the
 * same.
 */
export function hintFor(request: {
  readonly mayBeReentrant: boolean;
  readonly isSameRequest: boolean;
}): string {
  if (!request.mayBeReentrant) return 'Reuse that hold.';
  if (request.isSameRequest) return 'Reuse that hold, or create the lock with { reentrant: true }.';
  return 'That hold was acquired with different names or in a different mode.';
}

/** The advice for an `AlreadyHeldError` whose caller is not really part of the callback. */
export const inheritedContextHint =
  "If this call only inherited that callback's async context, for example through a shared task queue, wrap the task in AsyncResource.bind() when you submit it, or wrap this call in ignoreEnclosingHolds().";
