import { counted, durationText, exactDurationText, numberText } from '../../../base/format.js';
import {
  backlogOf,
  limitingFactor,
  limitsOfQueue,
  type QueueSample,
  runnersOf,
  startableOf,
} from '../../../queue/read/index.js';
import { idOf } from '../resource-id.js';
import type { RateView, ResourceId } from '../views.js';
import { ageText, backlogText, type Finding, longBacklogMs } from './finding.js';
import { blockageBy, resourceText, type Waits, waitsAfter } from './waits.js';

/** Reports the limit that has kept jobs waiting for a long time, although the queue's handlers are healthy. */
export function checkCapacity(queue: QueueSample, waits: Waits): Finding | undefined {
  const { name, countedAt, oldestSince = countedAt } = queue;
  // Only a few jobs of a group are ready at a time, so the age of an overloaded queue shows in its groups.
  const group = queue.groups.longest.find(
    (each) => each.since < oldestSince && limitingFactor(queue, each) === 'queue',
  );
  const ageMs = Math.max(countedAt - oldestSince, group?.waitMs ?? 0);
  if (startableOf(queue) === 0 || ageMs < longBacklogMs) return undefined;
  const backlog = `queue ${name} has ${backlogText(queue)} (oldest: ${ageText(ageMs)}${group ? `, in group ${group.name}` : ''})`;
  const limits = limitsOf(queue);
  const { text, ...limit } =
    rateLimit(queue, limits) ??
    contention(queue, waits) ??
    runningLimit(queue, limits) ??
    workerLimit(queue, limits);
  return { ...limit, severity: 'warning', about: queue, ageMs, text: `${backlog}${text}` };
}

/** The part of the finding that depends on the limit. `text` continues the description of the backlog. */
type Limit = Omit<Finding, 'severity' | 'about' | 'ageMs'>;

/** The limits that apply to the queue. */
interface Limits {
  readonly rate: RateView | undefined;
  readonly maxRunning: number;
  /** The total concurrency, or NaN if a worker does not report it. */
  readonly runners: number;
}

function limitsOf(queue: QueueSample): Limits {
  const { rate, concurrency } = limitsOfQueue(queue);
  return { rate: rate?.value, maxRunning: concurrency?.value ?? Infinity, runners: runnersOf(queue) };
}

function rateLimit(queue: QueueSample, { rate, maxRunning, runners }: Limits): Limit | undefined {
  const { durations, activity, overrides } = queue;
  // A rate can be exhausted for just a moment, so that decides only if the figures are missing.
  const possiblePerMs = Math.min(runners, maxRunning) / (durations?.usualMs ?? NaN);
  const applies =
    rate && possiblePerMs > 0 ? rate.max / rate.perMs < possiblePerMs : activity.isRateExhausted;
  if (!applies) return undefined;
  return {
    cause: 'rate-limited',
    title: 'Rate-limited',
    text: rate
      ? `, which take about ${durationText((backlogOf(queue) * rate.perMs) / rate.max, 1)} at its rate of ${rateText(rate)}${overrides?.rate ? ' (override)' : ''}`
      : ', and its workers are waiting for their rate limit',
    advice: `Raise ${overrides?.rate ? 'the rate with setLimits' : 'the rate option of the workers'}, or enqueue fewer jobs. More workers would not help.`,
  };
}

/** Finds a resource for which at least half of the workers have started to wait during their current jobs. */
function contention({ activity: { workers } }: QueueSample, waits: Waits): Limit | undefined {
  const waiting = new Map<ResourceId, number>();
  for (const {
    holder,
    claims: [oldest],
  } of workers) {
    const [wait] = holder && oldest ? waitsAfter(waits, holder, oldest.revision) : [];
    if (wait) waiting.set(wait.resource, (waiting.get(wait.resource) ?? 0) + 1);
  }
  const [resource] = [...waiting].find(([, count]) => 2 * count >= workers.length) ?? [];
  if (!resource) return undefined;
  return {
    ...blockageBy(resource),
    resources: [resource],
    causedBy: idOf(resource),
    text: `, and its handlers are probably taking turns at ${resourceText(resource)}`,
    advice: `Make the handlers wait less for ${resourceText(resource)}. More workers would wait too.`,
  };
}

function runningLimit(
  { activity, overrides }: QueueSample,
  { maxRunning, runners }: Limits,
): Limit | undefined {
  if (!(runners >= maxRunning || activity.claimCount >= maxRunning || activity.demand > maxRunning))
    return undefined;
  const isStored = overrides?.concurrency !== undefined;
  return {
    cause: 'max-running',
    title: isStored ? 'At its concurrency' : 'At maxRunning',
    text: `, and is at its limit of ${counted(maxRunning, 'running job')}${isStored ? ' (override)' : ''}`,
    advice: `Raise ${isStored ? 'the concurrency with setLimits' : 'maxRunning'}, or make the jobs faster. More workers would not help.`,
  };
}

function workerLimit(
  { activity: { workers, claimCount }, perMinute }: QueueSample,
  { runners }: Limits,
): Limit {
  if (claimCount > 0 || (perMinute?.processed ?? 0) > 0) {
    const running =
      runners > 0
        ? `${numberText(Math.min(claimCount, runners))} of ${counted(runners, 'slot')} in use`
        : counted(claimCount, 'running job');
    return {
      cause: 'workers-busy',
      title: 'All workers busy',
      text: `, and its workers are busy (${running})`,
      advice: 'Start more workers or raise their concurrency, or make the jobs faster.',
    };
  }
  return workers.length > 0
    ? {
        cause: 'no-worker',
        title: 'Workers not claiming jobs',
        text: ', which its idle workers do not claim',
        advice: 'Check the workers for errors and for a blocked event loop.',
      }
    : {
        cause: 'no-worker',
        title: 'Probably no worker',
        text: ', and no worker is running or idle',
        advice: 'Start workers for this queue, or find out why they stopped.',
      };
}

/** Formats a rate, such as `2 per hour` or `5 per 10 s`. */
export function rateText({ max, perMs }: RateView): string {
  return `${numberText(max)} per ${periods[perMs] ?? exactDurationText(perMs)}`;
}

const periods: Readonly<Record<number, string>> = { 1_000: 'second', 60_000: 'minute', 3_600_000: 'hour' };
