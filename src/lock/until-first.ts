import type { Signal } from '../base/cancellation.js';
import { invariant } from '../base/invariant.js';
import { raceSignal } from '../base/wait.js';
import { get } from '../store/model/operations.js';
import type { KeyValue } from '../store/model/results.js';
import { readAtLeast } from '../store/read/read-at-least.js';
import { fastBackoff, isUnavailable, isUnreachable, retry } from '../store/request/retry.js';
import type { Blockers, OnBlocked, TicketEntry, Ticket } from '../core/wait-queue/ticket.js';
import type { WaitQueue } from '../core/wait-queue/wait-queue.js';
import { acceptHandOver, handOverTo, maxSuccessors, mayHandOver, successorsIn } from './hand-over.js';
import { type Predecessor, PredecessorWatch } from './predecessor-watch.js';

/**
 * The longest wait queue in which an admitted ticket keeps its watch. The next ticket then reads its
 * predecessor, and etcd sorts the wait queue for that while it blocks all other writes.
 */
const maxTicketsToSort = 64;

/**
 * Resolves when the ticket is first in all its wait queues.
 *
 * In each wait queue, this function watches the immediate predecessor. When that ticket is removed, it
 * sends a *check*, which re-reads the wait queues, because the predecessor may have given up while older
 * tickets remain. Only a check or a hand-over notice can admit the ticket, because both confirm at one revision
 * that the ticket still exists in all its wait queues.
 *
 * @throws the same errors as `untilAdmitted`
 */
export async function untilFirst(ticket: Ticket, signal: Signal, onBlocked: OnBlocked): Promise<'admitted'> {
  const { createRevision, messages, session } = ticket;
  let blocked: readonly TicketEntry[] = blockedEntriesOf(ticket);
  if (blocked.length === 0) return 'admitted';
  session.options.runtime.probe('ticket.waiting');
  const watch = new PredecessorWatch(ticket, signal);
  messages.onForced = (revision) => watch.recheck(revision);
  if (isTakingTurns(ticket)) session.messages.takingTurns++;
  try {
    let changedAt = createRevision;
    if (!messages.forced) {
      reportBlockersAtCreation(ticket, onBlocked);
      const initial = predecessorAtCreation(ticket);
      if (initial) changedAt = await watch.untilGone([initial], createRevision);
    }
    while (true) {
      await untilLoopTurns(ticket, signal);
      if (session.messages.hasHandOverKey && mayHandOver(ticket)) {
        const isAccepted = await acceptHandOver(ticket);
        if (isAccepted) {
          watch.keepWatches();
          return 'admitted';
        }
      }
      const check = await checkAhead(ticket, { blocked, atLeast: changedAt, onBlocked }, signal);
      if (!check || messages.forced) return await ticket.explainGone(signal);
      blocked = check.blocked;
      if (blocked.length === 0) {
        if (allowsTakingTurns(ticket, check)) {
          watch.keepWatches();
          handOverTo(ticket, check.successors);
        }
        return 'admitted';
      }
      await untilLoopTurns(ticket, signal);
      if (check.isReported) changedAt = await watch.untilGone(check.predecessors, check.revision);
      else changedAt = check.revision; // the next check reads the holder to report
    }
  } finally {
    if (isTakingTurns(ticket)) session.messages.takingTurns--;
    messages.onForced = undefined;
    watch.end();
  }
}

/**
 * Sends one check for a ticket that no task is waiting on. If a ticket that watches its predecessor is first,
 * `untilFirst` then admits it without a request.
 *
 * @returns false if the ticket is gone
 */
export async function confirmTicket(ticket: Ticket, signal: Signal, onBlocked: OnBlocked): Promise<boolean> {
  const blocked = mayHavePredecessor(ticket) ? blockedEntriesOf(ticket) : [];
  const check = await checkAhead(ticket, { blocked, atLeast: ticket.createRevision, onBlocked }, signal);
  if (!check || ticket.messages.forced) return false;
  if (blocked.length > 0 && check.blocked.length === 0) ticket.isConfirmedFirst = true;
  return true;
}

/** Checks whether a ticket watches its predecessor, and is not known to be first. */
export function mayHavePredecessor(ticket: Ticket): boolean {
  return ticket.request.spec.watches === 'predecessor' && blockedEntriesOf(ticket).length > 0;
}

/** Returns the entries that may have older tickets. */
function blockedEntriesOf({ entries, isConfirmedFirst }: Ticket): readonly TicketEntry[] {
  return isConfirmedFirst ? [] : entries.filter(({ isFirst }) => !isFirst);
}

/**
 * Postpones a waiter's next step if this event loop turn is already long. The responses for thousands of
 * waiters can arrive together.
 */
function untilLoopTurns({ session }: Ticket, signal: Signal): Promise<void> | undefined {
  const turning = session.options.runtime.untilLoopTurns?.();
  if (!turning) return undefined;
  return raceSignal(turning, signal);
}

/** Checks whether the client waited in the same short wait queue a moment ago. See `readStrategyOf`. */
function isTakingTurns({ entries: [entry] }: Ticket): boolean {
  return entry?.ahead !== undefined;
}

/** Checks whether the client's next ticket may take turns, which needs a single, short wait queue. */
function allowsTakingTurns({ entries }: Ticket, { ticketCount }: CheckResult): boolean {
  return entries.length === 1 && ticketCount <= maxTicketsToSort;
}

/** Reports the tickets ahead, if the transaction that created the ticket read them. */
function reportBlockersAtCreation({ entries: [entry] }: Ticket, onBlocked: OnBlocked): void {
  if (entry?.ahead) onBlocked(blockersOf(entry.ahead.predecessor, entry.ahead.oldest), entry.waitQueue);
}

/** Returns the predecessor, if the transaction that created the ticket read it. */
function predecessorAtCreation({ entries: [entry] }: Ticket): Predecessor | undefined {
  return entry?.ahead ? predecessorIn(entry.waitQueue, entry.ahead.predecessor) : undefined;
}

function blockersOf(predecessor: KeyValue, oldest: KeyValue): Blockers {
  return { oldest, others: oldest.createRevision === predecessor.createRevision ? 0 : undefined };
}

/** Copies the key, because a view into the response would keep the whole buffer in memory. */
function predecessorIn(waitQueue: WaitQueue, { key, createRevision }: KeyValue): Predecessor {
  return { waitQueue, key: key.slice(), createRevision };
}

interface CheckOptions {
  /** The entries that had, or may have had, older tickets at the last check. */
  readonly blocked: readonly TicketEntry[];
  /** The lowest revision that the check may read. */
  readonly atLeast: bigint;
  readonly onBlocked: OnBlocked;
}

/** What a check found. The waiter retains it, so it must not refer to the response. */
interface CheckResult {
  readonly revision: bigint;
  /** The entries that still have older tickets. */
  readonly blocked: readonly TicketEntry[];
  /** The immediate predecessor of each blocked entry. */
  readonly predecessors: readonly Predecessor[];
  /** The length of the first wait queue that was blocked before this check. */
  readonly ticketCount: number;
  /** The ids of the tickets directly behind this one, in order. */
  readonly successors: readonly string[];
  /**
   * False if a different wait queue has become the first blocked one, so its holder has yet to be read and
   * reported.
   */
  readonly isReported: boolean;
}

/** @returns undefined if the ticket is missing from one of its wait queues */
async function checkAhead(
  ticket: Ticket,
  { blocked, atLeast, onBlocked }: CheckOptions,
  signal: Signal,
): Promise<CheckResult | undefined> {
  const { createRevision, entries, session, request } = ticket;
  const successorCount = isTakingTurns(ticket) && mayHandOver(ticket) ? maxSuccessors : 0;
  const reads = [
    ...entries.map(({ key }) => get(key, { keysOnly: true })),
    ...blocked.map(({ waitQueue }) => waitQueue.predecessorQuery(createRevision)),
    ...blocked.slice(0, 1).map(({ waitQueue }) => waitQueue.oldestQuery(1 + successorCount)),
  ];
  const { revision, results } = await retry(
    session.options.runtime,
    () => readAtLeast(atLeast, raceSignal(request.views.reads.read(reads), signal)),
    // A candidate that waited for new credentials would block its role.
    { signal, backoff: fastBackoff, shouldRetry: request.roleLease ? isUnavailable : isUnreachable },
  );
  invariant?.(revision >= createRevision, 'a check reads a revision that is no older than its ticket');
  const found = results.map(({ kvs }) => kvs[0]);
  const ticketExists = entries.every((_, i) => found[i]?.createRevision === createRevision);
  if (!ticketExists) return undefined;
  const predecessors = found.slice(entries.length, -1); // undefined for an entry that is now first
  // The oldest tickets were read only for the first blocked entry.
  const [entry] = blocked;
  const [predecessor] = predecessors;
  const oldestResult = results.at(-1);
  const [oldest, ...younger] = oldestResult?.kvs ?? [];
  invariant?.(
    !entry || predecessor !== undefined || oldest?.createRevision === createRevision,
    'a ticket without a predecessor is the oldest in its wait queue',
  );
  const isReported = predecessor !== undefined && oldest !== undefined && entry !== undefined;
  if (isReported) onBlocked(blockersOf(predecessor, oldest), entry.waitQueue);
  return {
    revision,
    blocked: blocked.filter((_, i) => predecessors[i] !== undefined),
    predecessors: blocked.flatMap(({ waitQueue }, i) =>
      predecessors[i] ? [predecessorIn(waitQueue, predecessors[i])] : [],
    ),
    ticketCount: oldestResult?.count ?? 0,
    successors: predecessor ? [] : successorsIn(younger),
    isReported,
  };
}
