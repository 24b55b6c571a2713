import type { AsyncLocalStorage } from 'node:async_hooks';
import { callbackStorage } from '../../base/callback-context.js';
import type { Runtime } from '../../base/runtime.js';
import type { TicketSpec } from '../wait-queue/ticket-spec.js';
import type { WaitQueue } from '../wait-queue/wait-queue.js';

/**
 * Receives the application's lock requests, for the lock-order check of `World`. The activity channels do not
 * fit, because they publish outside the caller's async context, and identify neither the world nor the mode.
 */
export interface LockObserver {
  /** Called for a request that waits if the lock is held, whether or not it is held now. */
  mayWait(waitQueues: readonly WaitQueue[], spec: TicketSpec, requester: Runtime): void;
  /** Called for every request, before the caller gets the promise of its hold. */
  acquiring(waitQueues: readonly WaitQueue[], spec: TicketSpec, result: Promise<unknown>): void;
}

/** The observer of each simulated process. Empty in production. */
export const lockObservers: WeakMap<Runtime, LockObserver> = new WeakMap();

/** The holds of the current task, including those from `acquire()`. Only an observer fills it. @internal */
export const observedHolds: AsyncLocalStorage<readonly object[] | undefined> = callbackStorage();
