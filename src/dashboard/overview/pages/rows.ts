import { without } from '../../../base/collections.js';
import { isoTime } from '../../../base/runtime.js';
import {
  type JobGroup,
  limitingFactor,
  limitsOfGroup,
  limitsOfQueue,
  type QueueSample,
  unpausedVersion,
  type VersionedPause,
} from '../../../queue/read/index.js';
import { resourceOf } from '../resource-id.js';
import type { Snapshot } from '../snapshot.js';
import type { GroupPauseView, JobGroupView, PauseView, Problem, QueueView, ResourceId } from '../views.js';
import { timeField } from './job-views.js';

/** The number of holders, waiters, members or parties in a row of a list, and on the page of a resource. */
export const maxInRow = 5;
export const maxOnPage = 100;
const maxPausedInRow = 3;

/** Adds the most urgent problem of a resource to its view. */
export function withProblem<Row extends ResourceId>(
  { problemsOf }: Snapshot,
  row: Row,
): Row & { readonly problem?: Problem } {
  const [problem] = problemsOf(row);
  return problem ? { ...row, problem } : row;
}

export function queueView(queue: QueueSample): QueueView {
  const { jobs, idleWorkers, activity, paused, oldestSince, perMinute, pausedGroups, due = Infinity } = queue;
  const group = queue.groups.longest.find((each) => !each.paused || each.paused.until);
  const limits = limitsOfQueue(queue);
  const names = pausedGroups.slice(0, maxPausedInRow).map(({ name }) => name);
  return {
    ...resourceOf(queue),
    kind: 'queue',
    jobs,
    ...pauseView(paused),
    workers: idleWorkers,
    claims: activity.claimCount,
    processes: Math.max(idleWorkers, activity.workers.length),
    ...(Object.keys(limits).length > 0 && { limits }),
    ...(group && { oldestGroupedSince: isoTime(group.since) }),
    ...(oldestSince !== undefined && { oldestSince: isoTime(oldestSince) }),
    ...(due < queue.countedAt && { overdueSince: isoTime(due) }),
    ...(perMinute && { perMinute: without(perMinute, 'processed') }),
    ...(names.length > 0 && { pausedGroups: { names, count: pausedGroups.length } }),
    ...pauseNote(queue),
  };
}

function pauseNote({ paused, groups }: QueueSample): Pick<QueueView, 'note'> {
  if (paused) return { note: 'Paused' };
  const [first, second] = groups.longest.filter((group) => group.paused);
  return first ? { note: `Group ${first.name}${second ? ' and others' : ''} paused` } : {};
}

export function jobGroupView(queue: QueueSample, group: JobGroup): JobGroupView {
  const { name, grouped, paused } = group;
  const since = queue.groups.longest.find((each) => each.name === name)?.since;
  return {
    name,
    grouped,
    limits: limitsOfGroup(queue, group),
    ...pauseView(paused),
    ...(grouped > 0 && { limitedBy: limitingFactor(queue, group) }),
    ...(grouped > 0 && since !== undefined && { oldestSince: isoTime(since) }),
  };
}

export function pausedGroupViews({ pausedGroups }: QueueSample): readonly GroupPauseView[] {
  return pausedGroups.slice(0, maxOnPage).map(({ name, paused }) => ({ name, ...pauseView(paused) }));
}

function pauseView(pause: VersionedPause | undefined): PauseView {
  if (!pause) return { isPaused: false, pauseVersion: unpausedVersion };
  const { by, since, until } = pause;
  return {
    isPaused: true,
    pauseVersion: pause.version,
    ...(by && { pausedBy: by }),
    ...timeField('pausedSince', since),
    ...timeField('pausedUntil', until),
  };
}

/** Returns the view of a queue that has no keys. */
export function emptyQueueView(queue: ResourceId): QueueView {
  const jobs = { ready: 0, grouped: 0, delayed: 0, held: 0, running: 0, dead: 0 };
  return {
    ...resourceOf(queue),
    kind: 'queue',
    jobs,
    workers: 0,
    processes: 0,
    claims: 0,
    ...pauseView(undefined),
  };
}
