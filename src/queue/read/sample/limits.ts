import type { Rate } from '../../../core/rate-tokens/rate.js';
import type { JobGroup } from './job-groups.js';
import type { QueueSample } from './queue-sample.js';

/** A limit, and where it was set. */
export interface AppliedLimit<Value> {
  readonly value: Value;
  readonly source: 'override' | 'default' | 'strictGroupOrder';
}

export interface AppliedLimits {
  readonly concurrency?: AppliedLimit<number>;
  readonly rate?: AppliedLimit<Rate>;
}

/** Returns the limits that apply to a queue. */
export function limitsOfQueue({ overrides, defaults }: QueueSample): AppliedLimits {
  return appliedLimits(
    limitOf(overrides?.concurrency, defaults.maxRunning),
    limitOf(overrides?.rate, defaults.rate),
  );
}

/** Returns the limits that apply to a group. */
export function limitsOfGroup({ defaults }: QueueSample, group: JobGroup): AppliedLimits {
  const { overrides, starts } = group;
  return appliedLimits(
    defaults.strictGroupOrder
      ? { value: 1, source: 'strictGroupOrder' }
      : limitOf(overrides.concurrency, defaults.groupConcurrency),
    limitOf(overrides.rate, defaults.groupConcurrency === undefined ? starts.workerRate : defaults.groupRate),
  );
}

/** Returns the limit that holds back the `grouped` jobs of a group. */
export function limitingFactor(
  queue: QueueSample,
  group: JobGroup,
): 'pause' | 'queue' | 'rate' | 'concurrency' {
  if (group.paused) return 'pause';
  if (queue.paused) return 'queue';
  const { concurrency, rate } = limitsOfGroup(queue, group);
  const hasSlot = group.slots < (concurrency?.value ?? 1);
  if (rate && hasSlot && group.starts.startable(rate.value) === 0) return 'rate';
  if (isSaturated(queue) || (startableIn(queue, group) > 0 && startsNothing(queue))) return 'queue';
  return rate && (hasSlot || group.starts.isExhausted(rate.value)) ? 'rate' : 'concurrency';
}

/** Returns the total concurrency of the workers, or NaN if one of them does not report it. */
export function runnersOf({ activity }: QueueSample): number {
  return activity.workers.reduce((sum, { profile }) => sum + (profile?.concurrency ?? NaN), 0) || NaN;
}

/** Returns a lower bound on the jobs that only need a worker. A job with a group is `grouped` until it is offered. */
export function startableOf(queue: QueueSample): number {
  return queue.groups.longest.reduce((sum, group) => sum + startableIn(queue, group), queue.jobs.ready);
}

function startableIn(queue: QueueSample, group: JobGroup): number {
  const { concurrency, rate } = limitsOfGroup(queue, group);
  if (group.paused) return 0;
  const byRate = rate ? group.starts.startable(rate.value) : Infinity;
  return Math.max(0, Math.min(group.grouped, (concurrency?.value ?? 1) - group.slots, byRate));
}

/** Checks whether more jobs could start than the workers can run, so that a further slot would not help a group. */
function isSaturated(queue: QueueSample): boolean {
  const { activity, idleWorkers } = queue;
  const startable = startableOf(queue);
  if (startable === 0) return false;
  const wanted = startable + activity.claimCount;
  const runners = runnersOf(queue);
  const isFull = Number.isNaN(runners) ? idleWorkers === 0 : wanted > runners;
  return isFull || wanted > (limitsOfQueue(queue).concurrency?.value ?? Infinity) || activity.isRateExhausted;
}

/** A slot is also free for a moment between two jobs, and while a retry blocks its group. */
function startsNothing({ activity, perMinute, defaults }: QueueSample): boolean {
  return activity.claimCount === 0 && !perMinute?.processed && !defaults.strictGroupOrder;
}

function limitOf<Value>(
  override: Value | undefined,
  fromCode: Value | undefined,
): AppliedLimit<Value> | undefined {
  if (override !== undefined) return { value: override, source: 'override' };
  return fromCode === undefined ? undefined : { value: fromCode, source: 'default' };
}

function appliedLimits(
  concurrency: AppliedLimits['concurrency'],
  rate: AppliedLimits['rate'],
): AppliedLimits {
  return { ...(concurrency && { concurrency }), ...(rate && { rate }) };
}
