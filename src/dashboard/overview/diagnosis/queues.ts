import { counted } from '../../../base/format.js';
import { maxTickets } from '../queues/activity.js';
import { backlogOf, type PolledQueue } from '../queues/queue-state.js';
import { holdersOf, sinceOf } from '../resources/tickets.js';
import { checkCapacity } from './capacity.js';
import { overQuota } from './etcd.js';
import { checkFailures } from './failures.js';
import { ageText, type Finding, ownerName } from './finding.js';
import { checkHandlers } from './handlers.js';
import { checkMissingWorkers, withSimilarQueue } from './missing-workers.js';
import type { StalledJob } from './stalled-jobs.js';
import type { Waits } from './waits.js';

/** Comparing names is slow, so only this many queues without workers are checked for a typo. */
const maxTypoChecks = 20;

/** Reports why the jobs of each queue are not finishing. */
export function checkQueues(
  queues: readonly PolledQueue[],
  stalled: readonly StalledJob[],
  waits: Waits,
): readonly Finding[] {
  const stalledIn = new Map<PolledQueue, StalledJob[]>(queues.map((queue) => [queue, []]));
  for (const job of stalled) stalledIn.get(job.queue)?.push(job);
  const idle = queues.filter((queue) => queue.idleWorkers > 0 && backlogOf(queue) + queue.jobs.running === 0);
  let typoChecks = 0;
  return queues.flatMap((queue) => {
    const now = queue.countedAt;
    const jobs = stalledIn.get(queue) ?? [];
    const handlers = checkHandlers(queue, jobs, now);
    const failures = checkFailures(queue);
    const missing = checkMissingWorkers(queue, now);
    // A backlog is a matter of capacity only if nothing else explains it.
    const isExplained =
      queue.paused !== undefined ||
      (handlers.length > 0 && 2 * jobs.length >= Math.min(queue.activity.claimCount, maxTickets)) ||
      failures.some(({ severity }) => severity === 'critical');
    const capacity = missing || isExplained ? undefined : checkCapacity(queue, waits);
    const isRepeated =
      capacity?.causedBy !== undefined && handlers.some(({ causedBy }) => causedBy === capacity.causedBy);
    const backlog =
      (missing && typoChecks++ < maxTypoChecks ? withSimilarQueue(missing, queue, idle) : missing) ??
      (isRepeated ? undefined : capacity);
    const pause = checkPause(queue, now);
    return [
      ...(pause ? [pause] : backlog ? [{ causedBy: overQuota, ...backlog }] : []),
      ...handlers,
      ...failures,
    ];
  });
}

function checkPause(queue: PolledQueue, now: number): Finding | undefined {
  const { name, paused } = queue;
  if (!paused || backlogOf(queue) === 0) return undefined;
  const since = sinceOf(paused);
  const ago = since === undefined ? '' : ` ${ageText(now - since)} ago`;
  return {
    ...{ cause: 'paused', title: 'Paused', severity: 'critical', about: queue, ageMs: now - (since ?? now) },
    text: `queue ${name} was paused by ${ownerName(paused)}${ago} and has ${counted(backlogOf(queue), 'waiting job')}`,
    advice: 'Resume the queue once the pause is no longer needed.',
    processes: holdersOf([paused]),
  };
}
