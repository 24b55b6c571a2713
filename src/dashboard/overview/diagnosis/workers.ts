import { didYouMean } from '../../../base/did-you-mean.js';
import { counted, plural } from '../../../base/format.js';
import type { QueueSample } from '../../../queue/read/index.js';
import { ageText, backlogText, type Finding, handoverMs, longWaitMs } from './finding.js';

/** The number of idle queues whose names are compared with that of a queue without workers. */
const maxComparedNames = 20;

/** Reports jobs or schedules for which no process is running. */
export function checkMissingWorkers(queue: QueueSample, now: number): Finding | undefined {
  const { name, jobs, paused, maintainers, schedules, activity } = queue;
  const { oldestSince = now, oldestEnqueuedAt = now, due = now } = queue;
  const finding = { cause: 'no-worker', title: 'No worker', about: queue, severity: 'critical' } as const;
  const advice = 'Start workers for this queue, or find out why they stopped.';
  // A live worker has no ticket for a moment between two jobs, but it remains a candidate for maintenance.
  const hasNoWorker =
    activity.workers.length === 0 && !paused && (maintainers === 0 || queue.unattendedMs >= handoverMs);
  // Only a worker can make a grouped job ready.
  const groupWaitMs = queue.groups.longest.find(({ paused, slots }) => !paused && slots === 0)?.waitMs ?? 0;
  if (hasNoWorker && Math.max(now - oldestEnqueuedAt, groupWaitMs) >= handoverMs) {
    const ageMs = Math.max(now - oldestSince, groupWaitMs);
    const oldest = ageMs < handoverMs ? '' : ` (oldest: ${ageText(ageMs)})`;
    const text = `queue ${name} has ${backlogText(queue)}${oldest} and no workers`;
    return { ...finding, ageMs, text, advice };
  }
  if (hasNoWorker && jobs.running > 0) {
    const text = `queue ${name} lost its workers with ${counted(jobs.running, 'job')} in progress`;
    return { ...finding, ageMs: 0, text, advice };
  }
  if (maintainers === 0 && now - due >= longWaitMs)
    return {
      ...finding,
      ageMs: now - due,
      text: `queue ${name} has a delayed job that is ${ageText(now - due)} overdue, and no process is running its maintenance`,
      advice: 'Start a worker. Workers promote delayed jobs when they are due.',
    };
  if (maintainers === 0 && schedules > 0)
    return {
      ...finding,
      ageMs: 0,
      severity: 'warning',
      text: `${counted(schedules, 'schedule')} of queue ${name} ${plural(schedules, 'is', 'are')} not firing, because no process is running queue maintenance`,
      advice: 'Start a worker, or the application that created the schedules.',
    };
  return undefined;
}

/**
 * Changes the advice if workers are idle on a queue with a similar name, or with the same name in another
 * namespace.
 *
 * @param idle the queues that have idle workers and no jobs
 */
export function withSimilarQueue(
  finding: Finding,
  queue: QueueSample,
  idle: readonly QueueSample[],
): Finding {
  const withoutDigits = (name: string): string => name.replace(/\d+/g, '');
  const similar = idle
    .filter(
      ({ namespace, name }) =>
        namespace === queue.namespace && Math.abs(name.length - queue.name.length) <= 2,
    )
    .slice(0, maxComparedNames)
    // Numbered queues are similar on purpose.
    .find(
      ({ name }) =>
        didYouMean(queue.name, [name]) !== '' && withoutDigits(name) !== withoutDigits(queue.name),
    );
  const other =
    similar ?? idle.find(({ name, namespace }) => name === queue.name && namespace !== queue.namespace);
  if (!other) return finding;
  const [place, mistake] = similar
    ? [`queue ${other.name}`, 'the queue name for a typo']
    : [`namespace ${other.namespace}`, 'the namespace option'];
  return {
    ...finding,
    text: `${finding.text}, but ${place} has an idle worker`,
    advice: `Check ${mistake} in the producer and the worker, or start workers for this queue.`,
    resources: [other],
  };
}
