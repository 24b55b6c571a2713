import type { Signal } from '../../base/cancellation.js';
import { kvsOf } from '../../store/model/results.js';
import { createIfAdmitted } from './create-ticket.js';
import type { Ticket, TicketRequest } from './ticket.js';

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
  if (ticket || !request.waitQueues.some(({ delay }) => delay)) return ticket;
  return (await endElapsedDelays(request)) ? createIfAdmitted(request, signal) : undefined;
}

/** @returns true if all wait queues are now free */
async function endElapsedDelays({ waitQueues, session }: TicketRequest): Promise<boolean> {
  const reads = waitQueues.flatMap((waitQueue) => [waitQueue.oldestQuery(), ...waitQueue.markerQueries()]);
  const { header, responses } = await session.store.txn({ then: reads });
  const kvs = kvsOf(responses);
  const areFree = await Promise.all(
    waitQueues.map(async (waitQueue) => {
      const { tickets, settings } = waitQueue.stateOf(header.revision, kvs);
      return tickets.length === 0 && (await waitQueue.delay?.endIfElapsed(session, settings)) !== false;
    }),
  );
  return areFree.every(Boolean);
}
