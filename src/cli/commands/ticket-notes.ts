import { type HoldBounds, overdueText } from '../../base/format.js';
import type { TicketInfo, TicketStatus, WaitReason } from '../../index.js';
import { formatHolder } from '../io/printing.js';

type Ticket = Pick<TicketInfo, 'holder' | 'owner'> & TicketStatus & HoldBounds;

interface Tickets {
  readonly holders: readonly Ticket[];
  readonly waiters: readonly Ticket[];
}

/** Explains what a table of holders cannot show. @param now the wall-clock time */
export function notesOn(
  name: string,
  { holders, waiters: [first] }: Tickets,
  now: number = Date.now(),
): string[] {
  const notes = first?.waitsFor ? [`has no holder: ${waitText(first, first.waitsFor)}`] : [];
  for (const ticket of holders) {
    const who = formatHolder(ticket.holder, ticket.owner);
    const overdue = overdueText(ticket, now);
    if (overdue) notes.push(`is still held by ${who}, which is overdue: ${overdue}`);
    if (ticket.mayBeWaiting) notes.push(`has a lowered limit, so ${who} may still be waiting`);
  }
  return notes.map((note) => `${JSON.stringify(name)} ${note}`);
}

export function multiLockNotes({ holders, waiters }: Tickets): string[] {
  return [...holders, ...waiters].flatMap(({ holder, multiLock }) =>
    multiLock ? [`the ticket of ${formatHolder(holder)} is a multi-lock of ${namesText(multiLock)}`] : [],
  );
}

/** Explains why the first ticket of a wait queue does not hold. */
export function waitText({ holder }: Ticket, { reason, names }: WaitReason): string {
  const who = formatHolder(holder);
  if (reason === 'yield') return `${who} is about to yield to a better candidate`;
  if (reason === 'lock-delay') return `${who} waits for the lock delay of ${namesText(names)}`;
  return `${who} waits for ${namesText(names)}, which its multi-lock also needs`;
}

export function namesText(names: readonly string[]): string {
  return names.map((name) => JSON.stringify(name)).join(', ');
}
