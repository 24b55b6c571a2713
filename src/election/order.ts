import { toText } from '../base/bytes.js';
import { weakMemo } from '../base/collections.js';
import { contentOf } from '../core/wait-queue/ticket-value.js';
import type { KeyValue } from '../store/model/results.js';

// The oldest ticket always leads. Candidates establish any other order themselves, by yielding: a candidate
// that sees a better-ranked candidate behind it moves to the back of the wait queue.

/** Determines which of two candidates should lead first. Yielding does not change it. */
interface Rank {
  readonly ticket: KeyValue;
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

/** Returns the rank of a ticket. Cached, because most changes of the wait queue compare all ranks. */
export const rankOf: (ticket: KeyValue) => Rank = weakMemo((ticket) => {
  const { isSuccessor = false, priority = 0, joined = ticket.createRevision } = contentOf(ticket) ?? {};
  return { ticket, id: candidateId(toText(ticket.key)), isSuccessor, priority, joined: BigInt(joined) };
});

/** @param target the id of the candidate to which the leader is transferring leadership */
function precedes(a: Rank, b: Rank, target?: string): boolean {
  if (b.isSuccessor || b.id === target) return false;
  if (a.isSuccessor || a.id === target) return true;
  return a.priority === b.priority ? a.joined < b.joined : a.priority > b.priority;
}

/** Which tickets of a wait queue are out of order. */
export interface Order {
  /** True if no ticket has to yield, and removing tickets cannot change that. */
  readonly isSettled: boolean;
  /**
   * True if the oldest ticket is first only because a better-ranked candidate that was ahead of it has
   * yielded. This happens if the leader leaves before all candidates have moved. Unless it already leads, the
   * ticket then yields too.
   */
  readonly isFirstOutOfOrder: boolean;
  /**
   * The waiting ticket of the session that should yield now. Candidates yield sequentially, best rank first,
   * so that each yields only once. A candidate waits only for its own session and for candidates ahead of it.
   * If one of those has crashed, it would block the candidate anyway.
   */
  readonly nextToYield: KeyValue | undefined;
}

/** @param tickets the whole wait queue, starting with the leader */
export function orderOf(tickets: readonly KeyValue[], leaseId: bigint): Order {
  const [first] = tickets;
  if (!first) return { isSettled: true, isFirstOutOfOrder: false, nextToYield: undefined };
  const transferTo = contentOf(first)?.transferTo;
  const target = transferTo && candidateId(transferTo);
  const waiting = tickets.slice(1).map(rankOf);
  const outranked = outrankedAmong(waiting, target);
  let nextToYield: KeyValue | undefined;
  let best: Rank | undefined;
  for (const rank of outranked) {
    if (best && !precedes(rank, best, target)) continue;
    best = rank;
    if (rank.ticket.lease === leaseId) nextToYield = rank.ticket;
  }
  const oldest = rankOf(first);
  const isFirstOutOfOrder = waiting.some(
    (rank) => rank.joined < first.createRevision && precedes(rank, oldest),
  );
  const isSettled = outranked.length === 0 && target === undefined && !isFirstOutOfOrder;
  return { isSettled, isFirstOutOfOrder, nextToYield };
}

/** Returns the ranks that have a better rank behind them, in their original order. */
function outrankedAmong(waiting: readonly Rank[], target: string | undefined): readonly Rank[] {
  const found: Rank[] = [];
  let best: Rank | undefined;
  for (const rank of waiting.toReversed()) {
    if (best && precedes(best, rank, target)) found.push(rank);
    else best = rank;
  }
  return found.reverse();
}
