import { counted, durationText, exactDurationText, numberText } from '../../base/format.js';
import type { WorkerProfile } from '../../queue/model/worker-profile.js';
import type { QueueState } from '../queues/queue-state.js';
import type { RateView } from '../views.js';
import { ageText, type Finding, longBacklogMs } from './finding.js';

/** Reports the limit that has kept jobs waiting for a long time, although the queue's handlers are healthy. */
export function checkCapacity(queue: QueueState, now: number): Finding | undefined {
  const { name, jobs, oldestSince = now } = queue;
  const ageMs = now - oldestSince;
  if (jobs.ready === 0 || ageMs < longBacklogMs) return undefined;
  const backlog = `queue ${name} has ${counted(jobs.ready, 'waiting job')} (oldest: ${ageText(ageMs)})`;
  const { text, ...limit } = limitOf(queue);
  return { ...limit, severity: 'warning', about: queue, ageMs, text: `${backlog}${text}` };
}

/** @returns the part of the finding that depends on the limit. `text` continues the description of the backlog */
function limitOf(queue: QueueState): Pick<Finding, 'cause' | 'title' | 'text' | 'advice'> {
  const { jobs, idleWorkers, perMinute } = queue;
  const { workers, claimCount, permits, isWaitingForTokens } = queue.activity;
  const profiles = workers.map(({ profile }): WorkerProfile => profile ?? {});
  const rate = profiles.find((profile) => profile.rate)?.rate;
  const maxRunning = Math.max(...profiles.map((profile) => profile.maxRunning ?? 0)) || Infinity;
  // A worker keeps its permit while it waits for a token, so permits alone do not show which limit applies.
  const isRateLimited = isWaitingForTokens || (rate !== undefined && idleWorkers > 0);
  if (workers.length > 0 && (claimCount >= maxRunning || (permits > maxRunning && !isRateLimited)))
    return {
      ...{ cause: 'max-running', title: 'At maxRunning' },
      text: `, and is at its limit of ${counted(maxRunning, 'running job')}`,
      advice: 'Raise maxRunning, or make the jobs faster. More workers would not help.',
    };
  if (isRateLimited)
    return {
      ...{ cause: 'rate-limited', title: 'Rate-limited' },
      text: rate
        ? `, which take about ${durationText((jobs.ready * rate.perMs) / rate.max, 1)} at its rate of ${rateText(rate)}`
        : ', and its workers are waiting for their rate limit',
      advice: 'Raise the rate option of the workers, or enqueue fewer jobs. More workers would not help.',
    };
  if (claimCount > 0 || (perMinute?.ended ?? 0) > 0) {
    const slots = profiles.reduce((sum, { concurrency = NaN }) => sum + concurrency, 0);
    const running =
      slots > 0
        ? `${numberText(Math.min(claimCount, slots))} of ${counted(slots, 'slot')} in use`
        : counted(claimCount, 'running job');
    return {
      ...{ cause: 'workers-busy', title: 'All workers busy' },
      text: `, and its workers are busy (${running})`,
      advice: 'Start more workers or raise their concurrency, or make the jobs faster.',
    };
  }
  return workers.length > 0
    ? {
        ...{ cause: 'no-worker', title: 'Workers not claiming jobs' },
        text: ', which its idle workers do not claim',
        advice: 'Check the workers for errors and for a blocked event loop.',
      }
    : {
        ...{ cause: 'no-worker', title: 'Probably no worker', text: ', and no worker is running or idle' },
        advice: 'Start workers for this queue, or find out why they stopped.',
      };
}

/** Formats a rate, such as `2 per 1 h`. */
export function rateText({ max, perMs }: RateView): string {
  return `${numberText(max)} per ${exactDurationText(perMs)}`;
}
