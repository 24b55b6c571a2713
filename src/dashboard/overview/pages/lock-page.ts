import type { LineKind } from '../../../core/wait-queue/kinds.js';
import type { KeyValue } from '../../../store/model/results.js';
import { isSameResource, resourceOf } from '../resource-id.js';
import { lockView, type DecodedWaitQueue } from '../resources/wait-queues.js';
import type { Snapshot } from '../snapshot.js';
import type { ResourceId, View } from '../views.js';
import { maxInRow, maxOnPage, withProblem } from './rows.js';

const maxRelatedLocks = 20;

/** Returns a lock or an election, with the locks for which its holders wait and those that its waiters hold. */
export function lockPage(snapshot: Snapshot, resource: ResourceId): View {
  const { summary, cycles, waitQueues } = snapshot;
  const waitQueue: DecodedWaitQueue = waitQueues.find((each) => isSameResource(each, resource)) ?? {
    ...{ ...resourceOf(resource), kind: resource.kind as LineKind },
    ...{ holders: [], waiters: [], limit: undefined },
  };
  const sessionsOf = (tickets: readonly KeyValue[]): ReadonlySet<bigint> =>
    new Set(tickets.map(({ lease }) => lease).filter((lease) => lease !== 0n));
  const [holding, waiting] = [sessionsOf(waitQueue.holders), sessionsOf(waitQueue.waiters)];
  const locks = waitQueues.filter((other) => other !== waitQueue && other.kind !== 'election');
  const wanted = locks.filter(({ waiters }) => waiters.some(({ lease }) => holding.has(lease)));
  const held = locks.filter(({ holders }) => holders.some(({ lease }) => waiting.has(lease)));
  const related = [...new Set([...wanted, ...held])]; // in this order, because a waiter may hold thousands
  const shown = [...waitQueue.holders.slice(0, maxOnPage), ...waitQueue.waiters.slice(0, maxOnPage)];
  const leases = shown.map(({ lease }) => lease);
  return {
    ...{ view: 'line', summary, line: withProblem(snapshot, lockView(waitQueue, maxOnPage)) },
    blockedBy: related.slice(0, maxRelatedLocks).map((other) => lockView(other, maxInRow, leases)),
    circles: cycles.filter(({ links }) => links.some((link) => isSameResource(link.thing, resource))),
  };
}
