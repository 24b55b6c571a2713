/** Applies the `LockDelay` of each wait queue to a ticket that may be in several. */
import type { Signal } from '../base/cancellation.js';
import { type Wait, withOwnSignal } from '../base/wait.js';
import { kvsOf } from '../store/model/results.js';
import { createIfAdmitted } from '../core/wait-queue/create-ticket.js';
import type { Ticket, TicketRequest } from '../core/wait-queue/ticket.js';
import type { WaitQueue } from '../core/wait-queue/wait-queue.js';
import { LockDelay } from './lock-delay.js';

/**
 * Resolves when the lock delay has passed in each of the ticket's wait queues. The delays run concurrently,
 * so the total is one lock delay no matter how many of the locks had a crashed holder.
 *
 * @throws the same errors as `LockDelay.pass`
 */
export async function untilLockDelaysPass(ticket: Ticket, wait: Wait, onDelayed: () => void): Promise<void> {
  const { session, createRevision, entries } = ticket;
  const onWaiting = (reason: string): void => {
    wait.setReason(reason);
    onDelayed();
  };
  await withOwnSignal(wait.signal, (childSignal) =>
    Promise.all(
      entries.map(async ({ waitQueue, key, initialState }) =>
        lockDelayOf(waitQueue)?.pass(
          { session, key, createRevision, settings: initialState.settings },
          childSignal,
          onWaiting,
        ),
      ),
    ),
  );
  ticket.hasPassedDelays = true;
  wait.clearReason();
}

/**
 * Creates a ticket like `createIfAdmitted`. If the marker of a crashed holder prevents that, it starts the lock
 * delay, or ends it if it has elapsed. Otherwise, a lock that no caller ever waits for would stay
 * unavailable.
 */
export async function createUnlessDelayed(
  request: TicketRequest,
  signal: Signal,
): Promise<Ticket | undefined> {
  const ticket = await createIfAdmitted(request, signal);
  if (ticket) return ticket;
  const hasDelay = request.waitQueues.some(({ delay }) => delay);
  if (!hasDelay) return undefined;
  const areFree = await endElapsedDelays(request);
  if (!areFree) return undefined;
  return createIfAdmitted(request, signal);
}

/** @returns true if all wait queues are now free */
async function endElapsedDelays({ waitQueues, session }: TicketRequest): Promise<boolean> {
  const reads = waitQueues.flatMap((waitQueue) => [waitQueue.oldestQuery(), ...waitQueue.markerQueries()]);
  const { header, responses } = await session.store.txn({ then: reads });
  const kvs = kvsOf(responses);
  const areFree = await Promise.all(
    waitQueues.map(async (waitQueue) => {
      const { tickets, settings } = waitQueue.stateOf(header.revision, kvs);
      if (tickets.length > 0) return false;
      const isMarkerGone = await lockDelayOf(waitQueue)?.endIfElapsed(session, settings);
      return isMarkerGone ?? true; // only a wait queue with a lock delay has a marker
    }),
  );
  return areFree.every(Boolean);
}

function lockDelayOf({ delay }: WaitQueue): LockDelay | undefined {
  return delay instanceof LockDelay ? delay : undefined;
}
