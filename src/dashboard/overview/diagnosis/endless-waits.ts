/**
 * Finds the waits that remain if every holder that can finish does so. A cycle alone is no deadlock, because a
 * semaphore's waiter needs only enough of the holders to release.
 *
 * All waits start as suspects. A holder is stuck while its process has a suspect wait, and a wait stays a suspect
 * while stuck holders block it or a suspect ahead of it. That is repeated until nothing changes.
 */
import { statusOf } from '../../../client/ticket-status.js';
import { isAdmittedNow, readersShare } from '../../../core/wait-queue/rules.js';
import type { KeyValue } from '../../../store/model/results.js';
import { permitsOf } from '../resources/tickets.js';
import type { DecodedWaitQueue } from '../resources/wait-queues.js';

interface Wait {
  readonly waitQueue: DecodedWaitQueue;
  readonly waiter: KeyValue;
}

export interface EndlessWait extends Wait {
  /** The stuck holders of other processes or, if there are none, a multi-lock ahead that is stuck elsewhere. */
  readonly blockers: readonly KeyValue[];
}

/** Names the process of a ticket. */
type NodeOf = (ticket: KeyValue) => string;

export function endlessWaits(
  waitQueues: readonly DecodedWaitQueue[],
  nodeOf: NodeOf,
): readonly EndlessWait[] {
  const all = waitQueues
    .flatMap((waitQueue) => waitQueue.waiters.map((waiter) => ({ waitQueue, waiter })))
    .sort((a, b) => Number(a.waiter.createRevision - b.waiter.createRevision));
  const calls = [
    ...Map.groupBy(all, ({ waitQueue, waiter }) => statusOf(waitQueue, waiter).multiLock ?? waiter).values(),
  ];
  for (let suspects: readonly Wait[] = all; ;) {
    const remaining = blockedWaits(calls, stuckHolders(suspects, nodeOf), nodeOf);
    if (remaining.length === suspects.length) return remaining;
    suspects = remaining;
  }
}

function stuckHolders(
  suspects: readonly Wait[],
  nodeOf: NodeOf,
): ReadonlyMap<DecodedWaitQueue, readonly KeyValue[]> {
  const byNode = Map.groupBy(suspects, ({ waiter }) => nodeOf(waiter));
  const stuck = new Map<DecodedWaitQueue, readonly KeyValue[]>();
  for (const { waitQueue } of suspects) {
    // The tasks of a busy process routinely both hold and await the permits of one semaphore.
    const blocksHolder = (wait: Wait): boolean =>
      waitQueue.kind !== 'semaphore' || wait.waitQueue !== waitQueue;
    stuck.getOrInsertComputed(waitQueue, () =>
      waitQueue.holders.filter(
        (ticket) =>
          !statusOf(waitQueue, ticket).mayBeWaiting && byNode.get(nodeOf(ticket))?.some(blocksHolder),
      ),
    );
  }
  return stuck;
}

/** @param calls the waits of each acquisition, oldest first. A multi-lock has several */
function blockedWaits(
  calls: readonly (readonly Wait[])[],
  stuck: ReadonlyMap<DecodedWaitQueue, readonly KeyValue[]>,
  nodeOf: NodeOf,
): readonly EndlessWait[] {
  const blocked: EndlessWait[] = [];
  // No waiter overtakes another, so the first suspect of a wait queue blocks the rest. A multi-lock is a suspect in
  // all its wait queues if it is blocked in one.
  const firstBlocked = new Map<DecodedWaitQueue, Wait & { readonly isBlocked: boolean }>();
  for (const call of calls) {
    const waits = call.map(({ waitQueue, waiter }) => {
      // It is normal for one task of a process to wait for another.
      const holders = (stuck.get(waitQueue) ?? []).filter((ticket) => nodeOf(ticket) !== nodeOf(waiter));
      const ahead = firstBlocked.get(waitQueue);
      const isStuckElsewhere = ahead?.isBlocked === false;
      const blockers = holders.length === 0 && isStuckElsewhere ? [ahead.waiter] : holders;
      const isBlocked =
        blockers.length > 0 && (ahead !== undefined || !fitsBeside(holders, { waitQueue, waiter }));
      return { waitQueue, waiter, blockers, isBlocked };
    });
    if (!waits.some(({ isBlocked }) => isBlocked)) continue;
    for (const wait of waits) firstBlocked.getOrInsert(wait.waitQueue, wait);
    blocked.push(...waits);
  }
  return blocked;
}

function fitsBeside(holders: readonly KeyValue[], { waitQueue: { kind, limit = 0 }, waiter }: Wait): boolean {
  if (kind === 'semaphore') return permitsOf([...holders, waiter]) <= limit;
  return kind === 'rwLock' && isAdmittedNow(readersShare, holders, waiter, []);
}
