import { toText } from '../base/bytes.js';
import { invariant } from '../base/invariant.js';
import { handOverKey, sessionKey, ticketNameIn } from '../base/keys.js';
import { compare, type Op, put, txn } from '../store/model/operations.js';
import type { KeyValue } from '../store/model/results.js';
import type { Ticket } from '../core/wait-queue/ticket.js';

/** How many hand-overs can follow one check. The check reads that many tickets, and each notice lists the rest. */
export const maxSuccessors = 8;

/**
 * A watch can lag without limit, but a notice is never older than its ticket. Limiting the ticket's age
 * therefore limits the age of the evidence, as the request timeout does for a check.
 */
const maxTicketAgeMs = 1_000;

/**
 * A session that takes turns on more locks than this gains more from batching its checks and releases. Notices
 * would prevent that, because all notices to one session write the same key. They save 5% of the requests
 * on 8 locks, and would add 60% on 32.
 */
const maxTakingTurns = 8;

/** Checks whether a ticket may send or accept a hand-over notice. */
export function mayHandOver({ entries, messages, session }: Ticket): boolean {
  const ageMs = session.options.runtime.now() - messages.requestedAt;
  return entries.length === 1 && ageMs < maxTicketAgeMs && session.messages.takingTurns <= maxTakingTurns;
}

/** Identifies a ticket in a notice. The name alone is not enough, because it is reused. */
function idOf(key: string, createRevision: bigint): string {
  return `${ticketNameIn(key)}@${createRevision}`;
}

/** Captures the ticket name, the lease id with which the name starts, and the create revision. */
const idPattern = /^(([0-9a-f]{1,16})-\d+)@(\d{1,18})$/;

/** Returns the ids of consecutive tickets, up to the first that another kind of client created. */
export function successorsIn(tickets: readonly KeyValue[]): readonly string[] {
  const ids = tickets.map(({ key, createRevision }) => idOf(toText(key), createRevision));
  const foreign = ids.findIndex((id) => !idPattern.test(id));
  return foreign < 0 ? ids : ids.slice(0, foreign);
}

/** Makes the removal of a ticket that is first notify the next of its `successors`, the ids of the tickets behind it. */
export function handOverTo(ticket: Ticket, successors: readonly string[]): void {
  ticket.opsToHandOver = () => opsToHandOver(ticket, successors);
}

/**
 * Returns the operations that notify the next waiter, for the transaction that deletes an admitted ticket. The
 * notice proves what a check would: at one revision, the waiter's ticket existed and was first.
 *
 * Each session creates its own hand-over key, so this needs no permission for another session's lease, and
 * writes nothing to a client that would not read it.
 */
function opsToHandOver(ticket: Ticket, successors: readonly string[]): readonly Op[] {
  const { session } = ticket;
  if (successors.length === 0 || !mayHandOver(ticket)) return [];
  const [entry] = ticket.entries;
  const [, name, lease, createRevision] = idPattern.exec(successors[0] ?? '') ?? [];
  if (!entry || !name || !createRevision) return [];
  invariant?.(BigInt(createRevision) > ticket.createRevision, 'a ticket hands over only to a younger ticket');
  const ours = handOverKey(session.key);
  const theirs = handOverKey(sessionKey(session.options.namespace, BigInt(`0x${lease}`)));
  const isWaiting = compare.createRevision(entry.waitQueue.keyOf(name), '=', BigInt(createRevision));
  const readsNotices = compare.createRevision(theirs, '>', 0n);
  const notify = txn({
    if: [isWaiting, readsNotices],
    then: [put(theirs, JSON.stringify({ tickets: successors }), { ignoreLease: true })],
  });
  if (session.messages.hasHandOverKey || ours === theirs) return [notify]; // a key can be put only once
  return [notify, put(ours, '{}', { lease: session.leaseId })];
}

/**
 * Accepts a notice that is addressed to this ticket, which then takes over the remaining successors.
 *
 * @returns true if a notice admitted the ticket
 */
export async function acceptHandOver(ticket: Ticket): Promise<boolean> {
  const { messages, session, key, createRevision } = ticket;
  const { runtime } = session.options;
  // The deletion that woke the waiter and the notice are separate messages, which etcd sends in either order.
  if (runtime.afterThisTurn) await new Promise<void>((resume) => runtime.afterThisTurn?.(resume));
  const [addressee, ...successors] = messages.handOver ?? [];
  if (addressee !== idOf(key, createRevision) || messages.forced || !mayHandOver(ticket)) return false;
  handOverTo(ticket, successors);
  runtime.probe('hand-over.accepted');
  return true;
}
