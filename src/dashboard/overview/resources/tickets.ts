import { toText } from '../../../base/bytes.js';
import { truncate } from '../../../base/format.js';
import { contentOf, readTicket, reservationInfo } from '../../../core/wait-queue/ticket-value.js';
import type { Holder } from '../../../core/session/holder.js';
import type { KeyValue } from '../../../store/model/results.js';
import type { ResourceKind, TicketView } from '../views.js';

// These functions accept any value, because other applications and newer versions also write tickets.

const maxValueLength = 200;

export function ticketView(kind: ResourceKind, ticket: KeyValue): TicketView {
  const content = contentOf(ticket);
  const info = content && readTicket(ticket);
  const reservation = reservationInfo(ticket);
  // A Go client stores only the value of the candidate.
  let value: string | undefined;
  if (kind === 'election') value = content ? content.value : toText(ticket.value);
  return {
    key: toText(ticket.key),
    fencingToken: String(ticket.createRevision),
    ...(info?.holder && { holder: info.holder }),
    ...(reservation.owner === undefined ? ticket.lease !== 0n && { lease: leaseOf(ticket) } : reservation),
    ...(info?.since !== undefined && { since: info.since }),
    ...(info?.heldSince !== undefined && { heldSince: info.heldSince }),
    ...(info?.maxHoldUntil !== undefined && { maxHoldUntil: info.maxHoldUntil }),
    ...(info?.mode && { mode: info.mode }),
    ...(info?.permits !== undefined && { permits: info.permits }),
    ...(value !== undefined && { value: truncate(value, maxValueLength, '') }),
    ...(content?.priority !== undefined && { priority: content.priority }),
  };
}

export function holderOf(ticket: KeyValue): Holder | undefined {
  return contentOf(ticket)?.holder;
}

/** Returns the known owners of the tickets. */
export function holdersOf(tickets: readonly KeyValue[]): readonly Holder[] {
  return tickets.flatMap((ticket) => holderOf(ticket) ?? []);
}

/** Returns the time at which the ticket was created, by its owner's wall clock. */
export function sinceOf(ticket: KeyValue): number | undefined {
  return contentOf(ticket)?.since;
}

/** Returns the time at which a hold started or, if that was not recorded, the time of the ticket. */
export function heldSinceOf(ticket: KeyValue): number | undefined {
  const content = contentOf(ticket);
  return content?.heldSince ?? content?.since;
}

/** Returns the total number of permits or tokens. */
export function permitsOf(tickets: readonly KeyValue[]): number {
  return tickets.reduce((sum, ticket) => sum + (contentOf(ticket)?.weight ?? 1), 0);
}

/** Formats the lease as in the key of its session. */
export function leaseOf({ lease }: KeyValue): string {
  return BigInt.asUintN(64, lease).toString(16).padStart(16, '0');
}
