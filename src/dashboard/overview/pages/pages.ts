import { fromIsoTime } from '../../../base/runtime.js';
import type { WaitQueueKind } from '../../../core/wait-queue/kinds.js';
import type { KeyValue } from '../../../store/model/results.js';
import type { Histories } from '../history.js';
import { isSameResource, resourceOf } from '../resource-id.js';
import { barrierView } from '../resources/barriers.js';
import { rateLimiterView } from '../resources/rate-limiters.js';
import { lockView, type DecodedWaitQueue } from '../resources/wait-queues.js';
import type { Snapshot } from '../snapshot.js';
import type { ResourceId, View, ViewRequest } from '../views.js';
import { listPage, topRows } from './lists.js';
import { processDetails } from './processes.js';
import type { QueuePages } from './queue-pages.js';
import { maxInRow, maxOnPage, withProblem } from './rows.js';

const maxRelatedLocks = 20;

/** The data of views that is not in the snapshot. */
export interface Sources {
  readonly queuePages: QueuePages;
  readonly histories: Histories;
}

/** Builds the view for a valid request. */
export async function viewOf(
  snapshot: Snapshot,
  request: ViewRequest,
  { queuePages, histories }: Sources,
): Promise<View> {
  const { summary } = snapshot;
  const historyOf = (queues: readonly ResourceId[]): Pick<View & { view: 'home' }, 'history'> =>
    'history' in request && request.history
      ? { history: histories.sum(queues, fromIsoTime(summary.at)) }
      : {};
  switch (request.view) {
    case 'home': {
      const { namespace, search } = request;
      return {
        view: 'home',
        summary,
        circles: snapshot.cycles,
        first: topRows(snapshot, request),
        ...(search !== undefined && (await queuePages.search(snapshot, request))),
        ...historyOf(
          snapshot.queues.filter((queue) => namespace === undefined || queue.namespace === namespace),
        ),
      };
    }
    case 'queue':
      return { ...(await queuePages.queue(snapshot, request)), ...historyOf([request.thing]) };
    case 'job':
      return queuePages.job(snapshot, request.thing, request.id);
    case 'line':
      return lockPage(snapshot, request.thing);
    case 'group': {
      const { members = [], ...group } = find(snapshot.groups, request.thing) ?? { memberCount: 0 };
      const view = {
        ...resourceOf(request.thing),
        ...group,
        kind: 'group',
        members: members.slice(0, maxOnPage),
      } as const;
      return { view: 'group', summary, group: withProblem(snapshot, view) };
    }
    case 'barrier': {
      const found = find(snapshot.barriers, request.thing);
      return {
        view: 'barrier',
        summary,
        ...(found && { barrier: withProblem(snapshot, barrierView(found, maxOnPage)) }),
      };
    }
    case 'rateLimiter': {
      const found = find(snapshot.rateLimiters, request.thing);
      const rateLimiter = found && withProblem(snapshot, rateLimiterView(found, maxOnPage));
      return { view: 'rateLimiter', summary, ...(rateLimiter && { rateLimiter }) };
    }
    case 'process':
      return { view: 'process', summary, process: processDetails(snapshot, request.process) };
    case 'locks':
    case 'elections':
    case 'queues':
    case 'groups':
    case 'gates':
    case 'barriers':
    case 'rateLimiters':
    case 'processes':
      // The compiler cannot relate the name of a list to its row type across a union.
      return { view: request.view, summary, page: listPage(snapshot, request.view, request) } as View;
  }
}

/** Returns a lock or an election, with the locks for which its holders wait and those that its waiters hold. */
function lockPage(snapshot: Snapshot, resource: ResourceId): View {
  const { summary, cycles, waitQueues } = snapshot;
  const waitQueue: DecodedWaitQueue = find(waitQueues, resource) ?? {
    ...resourceOf(resource),
    kind: resource.kind as WaitQueueKind,
    holders: [],
    waiters: [],
    limit: undefined,
  };
  const sessionsOf = (tickets: readonly KeyValue[]): ReadonlySet<bigint> =>
    new Set(tickets.map(({ lease }) => lease).filter((lease) => lease !== 0n));
  const holding = sessionsOf(waitQueue.holders);
  const waiting = sessionsOf(waitQueue.waiters);
  const locks = waitQueues.filter((other) => other !== waitQueue && other.kind !== 'election');
  const wanted = locks.filter(({ waiters }) => waiters.some(({ lease }) => holding.has(lease)));
  const held = locks.filter(({ holders }) => holders.some(({ lease }) => waiting.has(lease)));
  const related = [...new Set([...wanted, ...held])]; // in this order, because a waiter may hold thousands
  const shown = [...waitQueue.holders.slice(0, maxOnPage), ...waitQueue.waiters.slice(0, maxOnPage)];
  const leases = shown.map(({ lease }) => lease);
  return {
    view: 'line',
    summary,
    line: withProblem(snapshot, lockView(waitQueue, maxOnPage)),
    blockedBy: related.slice(0, maxRelatedLocks).map((other) => lockView(other, maxInRow, leases)),
    circles: cycles.filter(({ links }) => links.some((link) => isSameResource(link.thing, resource))),
  };
}

function find<Row extends ResourceId>(rows: readonly Row[], resource: ResourceId): Row | undefined {
  return rows.find((row) => isSameResource(row, resource));
}
