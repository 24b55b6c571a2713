import { isoTime } from '../../../base/runtime.js';
import type { PolledQueue } from '../queues/queue-state.js';
import { resourceOf } from '../resource-id.js';
import { holderOf, sinceOf } from '../resources/tickets.js';
import type { Snapshot } from '../snapshot.js';
import type { Problem, QueueView, ResourceId } from '../views.js';

/** The number of holders, waiters, members or parties in a row of a list, and on the page of a resource. */
export const maxInRow = 5;
export const maxOnPage = 100;

/** Adds the most urgent problem of a resource to its view. */
export function withProblem<Row extends ResourceId>(
  { problemsOf }: Snapshot,
  row: Row,
): Row & { readonly problem?: Problem } {
  const [problem] = problemsOf(row);
  return problem ? { ...row, problem } : row;
}

export function queueView(queue: PolledQueue): QueueView {
  const { jobs, idleWorkers, activity, paused, oldestSince, perMinute } = queue;
  const [pausedBy, since] = paused ? [holderOf(paused), sinceOf(paused)] : [];
  return {
    ...{ ...resourceOf(queue), kind: 'queue', jobs, isPaused: paused !== undefined },
    ...{ workers: idleWorkers, claims: activity.claimCount },
    processes: Math.max(idleWorkers, activity.workers.length),
    ...(pausedBy && { pausedBy }),
    ...(since !== undefined && { pausedSince: isoTime(since) }),
    ...(oldestSince !== undefined && { oldestSince: isoTime(oldestSince) }),
    ...(perMinute && { perMinute }),
  };
}

/** Returns the view of a queue that has no keys. */
export function emptyQueueView(queue: ResourceId): QueueView {
  const jobs = { ready: 0, grouped: 0, delayed: 0, held: 0, running: 0, dead: 0 };
  return { ...resourceOf(queue), kind: 'queue', jobs, workers: 0, processes: 0, claims: 0, isPaused: false };
}
