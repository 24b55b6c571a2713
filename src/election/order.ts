import { toText } from '../base/bytes.js';
import { contentOf } from '../line/ticket-value.js';
import type { KeyValue } from '../store/model/results.js';

// The oldest ticket always leads. Candidates establish any other order themselves, by yielding: a candidate
// that sees a better-ranked candidate behind it moves to the back of the wait queue.

/** Determines which of two candidates should lead first. Yielding does not change it. */
interface Rank {
  /** See `candidateId`. */
  readonly id: string;
  /** True if the leader has confirmed a transfer to this candidate. */
  readonly isSuccessor: boolean;
  readonly priority: number;
  /** The create revision of the candidate's first ticket. */
  readonly joined: bigint;
}

/** Returns the key of a candidate's first ticket, given the key of any of its tickets. */
export function candidateId(key: string): string {
  return key.replace(/\.\d+$/, '');
}

/** Returns the key of the ticket that replaces this one when its candidate yields. */
export function keyAfterYield(key: string): string {
  const id = candidateId(key);
  return `${id}.${Number(key.slice(id.length + 1)) + 1}`;
}

/** Caches ranks, because every change of the wait queue compares all of them. */
const ranks = new WeakMap<KeyValue, Rank>();

export function rankOf(ticket: KeyValue): Rank {
  const cached = ranks.get(ticket);
  if (cached) return cached;
  const { isSuccessor = false, priority = 0, joined = ticket.createRevision } = contentOf(ticket) ?? {};
  const rank = { id: candidateId(toText(ticket.key)), isSuccessor, priority, joined: BigInt(joined) };
  ranks.set(ticket, rank);
  return rank;
}

/** @param target the id of the candidate to which the leader is transferring leadership */
function precedes(a: Rank, b: Rank, target?: string): boolean {
  if (b.isSuccessor || b.id === target) return false;
  if (a.isSuccessor || a.id === target) return true;
  return a.priority === b.priority ? a.joined < b.joined : a.priority > b.priority;
}

/**
 * Returns the waiting ticket of a session that should yield now, if any.
 *
 * Candidates yield sequentially, best rank first, so that each yields only once. A candidate waits only for
 * its own session and for candidates ahead of it. If one of those has crashed, it would block the candidate
 * anyway.
 *
 * @param tickets the whole wait queue, starting with the leader
 */
export function nextToYield(tickets: readonly KeyValue[], leaseId: bigint): KeyValue | undefined {
  const transferTo = tickets[0] && contentOf(tickets[0])?.transferTo;
  const target = transferTo && candidateId(transferTo);
  let next: KeyValue | undefined;
  let best: Rank | undefined;
  for (const ticket of outranked(tickets, target)) {
    const rank = rankOf(ticket);
    if (best && !precedes(rank, best, target)) continue;
    best = rank;
    if (ticket.lease === leaseId) next = ticket;
  }
  return next;
}

/** Returns the waiting tickets that have a better-ranked ticket behind them, oldest first. */
function outranked(tickets: readonly KeyValue[], target: string | undefined): readonly KeyValue[] {
  const found: KeyValue[] = [];
  let best: Rank | undefined;
  for (const ticket of tickets.slice(1).reverse()) {
    const rank = rankOf(ticket);
    if (best && precedes(best, rank, target)) found.push(ticket);
    else best = rank;
  }
  return found.reverse();
}

/**
 * Checks whether the oldest ticket is first only because a better-ranked candidate that was ahead of it has
 * yielded. This happens if the leader leaves before all candidates have moved. The ticket then yields too,
 * instead of leading out of turn.
 */
export function isFirstOutOfTurn([first, ...others]: readonly KeyValue[]): boolean {
  if (!first) return false;
  const mine = rankOf(first);
  return others.some((ticket) => {
    const rank = rankOf(ticket);
    return rank.joined < first.createRevision && precedes(rank, mine);
  });
}
