import type { Signal } from '../../base/cancellation.js';
import { kvsOf } from '../../store/model/results.js';
import { takeIfAdmitted } from './create-ticket.js';
import type { Ticket, TicketRequest } from './ticket.js';

/**
 * Creates a ticket like `takeIfAdmitted`. If the marker of a crashed holder prevents that, it starts the lock
 * delay, or ends it if it has elapsed. Otherwise, a lock that no caller ever waits for would stay
 * unavailable.
 */
export async function takeUnlessDelayed(request: TicketRequest, signal: Signal): Promise<Ticket | undefined> {
  const ticket = await takeIfAdmitted(request, signal);
  if (ticket || !request.lines.some(({ delay }) => delay)) return ticket;
  return (await endElapsedDelays(request)) ? takeIfAdmitted(request, signal) : undefined;
}

/** @returns true if all wait queues are now free */
async function endElapsedDelays({ lines, session }: TicketRequest): Promise<boolean> {
  const reads = lines.flatMap((line) => [line.findsOldest(), ...(line.delay ? [line.delay.read()] : [])]);
  const { header, responses } = await session.store.txn({ then: reads });
  const kvs = kvsOf(responses);
  const areFree = await Promise.all(
    lines.map(async (line) => {
      const { tickets, settings } = line.stateOf(header.revision, kvs);
      return tickets.length === 0 && (await line.delay?.endIfElapsed(session, settings)) !== false;
    }),
  );
  return areFree.every(Boolean);
}
