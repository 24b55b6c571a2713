import { fromIsoTime } from '../../../base/runtime.js';
import type { Histories } from '../queues/history.js';
import { isSameResource, resourceOf } from '../resource-id.js';
import { barrierView } from '../resources/barriers.js';
import { rateLimiterView } from '../resources/rate-limiters.js';
import type { Snapshot } from '../snapshot.js';
import type { ResourceId, View, ViewRequest } from '../views.js';
import { listPage, topRows } from './lists.js';
import { lockPage } from './lock-page.js';
import { processDetails } from './processes.js';
import type { QueuePages } from './queue-pages.js';
import { maxOnPage, withProblem } from './rows.js';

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
        ...{ view: 'home', summary, circles: snapshot.cycles, first: topRows(snapshot, request) },
        ...(search !== undefined && { jobs: await queuePages.search(snapshot, request) }),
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

function find<Row extends ResourceId>(rows: readonly Row[], resource: ResourceId): Row | undefined {
  return rows.find((row) => isSameResource(row, resource));
}
