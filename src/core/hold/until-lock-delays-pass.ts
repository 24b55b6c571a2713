import { type Wait, withOwnSignal } from '../../base/wait.js';
import type { Ticket } from '../wait-queue/ticket.js';

/**
 * Resolves when the lock delay has passed in each of the ticket's wait queues. The delays run concurrently,
 * so the total is one lock delay no matter how many of the locks had a crashed holder.
 *
 * @throws the same errors as `LockDelay.pass`
 */
export async function untilLockDelaysPass(ticket: Ticket, wait: Wait, onDelayed: () => void): Promise<void> {
  const { session, createRevision, entries } = ticket;
  const onWaiting = (what: string): void => {
    wait.waitReason = what;
    onDelayed();
  };
  await withOwnSignal(wait.signal, (childSignal) =>
    Promise.all(
      entries.map(async ({ waitQueue, key, initialState }) =>
        waitQueue.delay?.pass(
          { session, key, createRevision, settings: initialState.settings },
          childSignal,
          onWaiting,
        ),
      ),
    ),
  );
  wait.waitReason = '';
}
