import { counted, plural } from '../../../base/format.js';
import { isoTime } from '../../../base/runtime.js';
import { aheadAdvice, type QueueSample } from '../../../queue/read/index.js';
import { idOf } from '../resource-id.js';
import { failingCondition } from './failures.js';
import { ageText, type Finding } from './finding.js';
import { blocksSchedule, hungCondition } from './handlers.js';
import type { StalledJob } from './stalled-jobs.js';

/** The part of the finding that depends on the state of the job. `text` continues the description of the job. */
type Blocker = Pick<Finding, 'text' | 'advice' | 'causedBy'>;

/**
 * Reports the schedule that a stalled or delayed job has blocked for longest. A ready or grouped job is a
 * backlog, for which the other checks find the cause.
 */
export function checkSchedules(queue: QueueSample, stalled: readonly StalledJob[]): Finding | undefined {
  const [first, ...others] = queue.blockedSchedules.flatMap((schedule) => {
    const blocker = blockerOf(queue, schedule.jobId, stalled);
    return blocker ? { ...schedule, blocker } : [];
  });
  if (!first) return undefined;
  const { name, jobId, last, blocker } = first;
  const more = `; at least ${counted(others.length, 'more schedule')} ${plural(others.length, 'is', 'are')} blocked`;
  return {
    ...blocker,
    cause: 'schedule-blocked',
    title: 'Schedule blocked',
    severity: 'warning',
    about: queue,
    ageMs: 0,
    text: `schedule ${name} of queue ${queue.name} last fired ${ageText(queue.countedAt - last)} ago, and skips its occurrences while job ${jobId} ${blocker.text}${others.length > 0 ? more : ''}`,
  };
}

/** Reports the schedules that a wrong clock has advanced. */
export function checkAheadSchedules(queue: QueueSample): Finding | undefined {
  const [first, ...others] = queue.aheadSchedules;
  if (!first) return undefined;
  const more = `; at least ${counted(others.length, 'more schedule')} ${plural(others.length, 'is', 'are')} ahead`;
  return {
    cause: 'schedule-ahead',
    title: 'Schedule ahead of the clock',
    severity: 'warning',
    about: queue,
    ageMs: 0,
    text: `schedule ${first.name} of queue ${queue.name} does not fire before ${isoTime(first.upTo)}, because a clock has already shown that time${others.length > 0 ? more : ''}`,
    advice: aheadAdvice,
  };
}

function blockerOf(queue: QueueSample, id: string, stalled: readonly StalledJob[]): Blocker | undefined {
  const { retries, postponed } = queue.activity;
  const cancel = `Cancel job ${id} to let the next occurrence fire.`;
  const running = stalled.find((job) => job.id === id && blocksSchedule(job));
  if (running)
    return {
      text: 'is running',
      advice: `Find out what the handler awaits. ${cancel}`,
      causedBy: running.wait ? idOf(running.wait.resource) : hungCondition(queue),
    };
  const retry = retries.jobs.find((job) => job.id === id);
  if (retry)
    return {
      text: `waits for a retry after ${retry.error}`,
      advice: `${cancel} Fix the error, and give the schedule a shorter backoff or attempts: 1.`,
      causedBy: failingCondition(queue),
    };
  if (!postponed.some((job) => job.id === id)) return undefined;
  return { text: 'is postponed', advice: `Find out why the job was postponed. ${cancel}` };
}
