import { counted, durationText, numberText, plural } from '../../../base/format.js';
import { backlogOf, maxTickets, type QueueSample } from '../../../queue/read/index.js';
import { idOf } from '../resource-id.js';
import { holdersOf } from '../resources/tickets.js';
import { ageText, type Finding, listText, longBacklogMs, ownerName } from './finding.js';
import type { StalledJob } from './stalled-jobs.js';
import { blockageBy, type ObservedWait, resourceText } from './waits.js';

type Jobs = readonly [StalledJob, ...StalledJob[]];

/** Returns the condition that the handlers of a queue are hung. */
export function hungCondition(queue: QueueSample): string {
  return `hung ${idOf(queue)}`;
}

/** Checks whether the job's schedule has skipped several occurrences since the job last made progress. */
export function blocksSchedule({ queue, id, activeAt }: StalledJob): boolean {
  return queue.blockedSchedules.some(({ jobId, blockedAt }) => jobId === id && activeAt <= blockedAt);
}

/**
 * Reports the hung handlers of a queue, and the handlers that are blocked by each resource.
 *
 * @param stalled the stalled jobs of this queue, oldest first
 */
export function checkHandlers(queue: QueueSample, stalled: readonly StalledJob[], now: number): Finding[] {
  const byResource = new Map<string | undefined, Jobs>();
  for (const job of stalled) {
    // Without a duration to compare with, a long job is reported only if it delays others.
    if (!job.wait && !queue.durations && backlogOf(queue) === 0 && !blocksSchedule(job)) continue;
    const id = job.wait && idOf(job.wait.resource);
    byResource.set(id, [...(byResource.get(id) ?? []), job] as readonly StalledJob[] as Jobs);
  }
  const { claimCount } = queue.activity;
  const isStuck =
    backlogOf(queue) > 0 && queue.idleWorkers === 0 && stalled.length >= Math.min(claimCount, maxTickets);
  return [...byResource.values()].flatMap((jobs) => {
    const [{ wait }] = jobs;
    return (wait ? blocked(jobs, wait, { isStuck, now }) : hung(jobs, { isStuck, now })) ?? [];
  });
}

interface Situation {
  /** Whether jobs are waiting, and all handlers are stalled. */
  readonly isStuck: boolean;
  readonly now: number;
}

function hung(jobs: Jobs, { isStuck, now }: Situation): Finding {
  const [{ queue, activeAt }] = jobs;
  const { durations } = queue;
  const ageMs = now - activeAt;
  const workers = listText(jobs.map(({ holder }) => holder.name));
  const comparison = durations
    ? `jobs usually take ${usualText(durations.usualMs)}`
    : 'no completed job to compare with';
  return {
    cause: 'hung-handlers',
    about: queue,
    ageMs,
    explains: [hungCondition(queue)],
    severity: durations && isStuck ? 'critical' : 'warning',
    title: durations ? 'Hung handlers' : 'Handlers probably hung',
    text: `${jobsText(jobs)} of queue ${queue.name} ${plural(jobs.length, 'has', 'have')} made no progress on ${workers} for ${ageText(ageMs)} (${comparison})${backlogText(queue)}`,
    advice: `Find out what the handler awaits, then restart ${workers}. Set timeoutMs to stop hung jobs, or call progress() in long ones.`,
    processes: jobs.map(({ holder }) => holder),
  };
}

function blocked(jobs: Jobs, wait: ObservedWait, { isStuck, now }: Situation): Finding | undefined {
  const [{ queue }] = jobs;
  const { resource, holders, since } = wait;
  const { cause, title } = blockageBy(resource);
  const ageMs = now - since;
  if (cause === 'rate-limited' && ageMs < longBacklogMs) return undefined;
  const relation = cause === 'blocked-by-barrier' ? 'which waits for' : 'held by';
  const heldBy = holders.length === 0 ? '' : `, ${relation} ${listText(holders.map(ownerName))}`;
  return {
    cause,
    title,
    about: queue,
    ageMs,
    causedBy: idOf(resource),
    resources: [resource],
    severity: isStuck && ageMs >= longBacklogMs && cause !== 'rate-limited' ? 'critical' : 'warning',
    text: `${jobsText(jobs)} of queue ${queue.name} on ${listText(jobs.map(({ holder }) => holder.name))} ${plural(jobs.length, 'is', 'are')} probably waiting for ${resourceText(resource)}${heldBy}${backlogText(queue)}`,
    advice: `Find out why ${wait.process.name} has been waiting for ${resourceText(resource)} for ${ageText(ageMs)}. More workers would wait too.`,
    processes: [...jobs.map(({ holder }) => holder), ...holdersOf(holders.slice(0, 3))],
  };
}

function jobsText(jobs: Jobs): string {
  const [{ id, queue }] = jobs;
  if (jobs.length === 1) return `job ${id}`;
  return `${queue.activity.claimCount > maxTickets ? 'at least ' : ''}${numberText(jobs.length)} jobs`;
}

function backlogText(queue: QueueSample): string {
  const backlog = backlogOf(queue);
  return backlog === 0 ? '' : `; ${counted(backlog, 'more job is', 'more jobs are')} waiting`;
}

function usualText(ms: number): string {
  return ms < 1_000 ? 'less than 1 s' : durationText(ms, 1);
}
