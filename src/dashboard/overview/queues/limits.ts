import { isExhausted } from '../../../queue/limits/group-state.js';
import type { GroupLimitName, LimitsView, LimitView } from '../views.js';
import type { JobGroup } from './job-groups.js';
import type { PolledQueue } from './queue-state.js';

/** Returns the limits that apply to a queue. */
export function limitsOfQueue({ overrides, defaults }: PolledQueue): LimitsView {
  return limitsView(
    limitOf(overrides?.concurrency, defaults.maxRunning),
    limitOf(overrides?.rate, defaults.rate),
  );
}

/** Returns the limits that apply to a group. */
export function limitsOfGroup({ defaults }: PolledQueue, group: JobGroup): LimitsView {
  const { overrides, workerRate } = group.stored;
  return limitsView(
    defaults.strictGroupOrder
      ? { value: 1, source: 'strictGroupOrder' }
      : limitOf(overrides.concurrency, defaults.groupConcurrency),
    limitOf(overrides.rate, defaults.groupConcurrency === undefined ? workerRate : defaults.groupRate),
  );
}

/** Returns the limit that holds back the `grouped` jobs of a group. */
export function limitingFactor(queue: PolledQueue, group: JobGroup): GroupLimitName {
  if (group.stored.pause) return 'pause';
  if (queue.paused) return 'queue';
  const { concurrency, rate } = limitsOfGroup(queue, group);
  if (rate && group.slots < (concurrency?.value ?? 1)) return 'rate';
  if (isSaturated(queue)) return 'queue';
  return rate && isExhausted(group.stored, rate.value) ? 'rate' : 'concurrency';
}

/** Returns the total concurrency of the workers, or NaN if one of them does not report it. */
export function runnersOf({ activity }: PolledQueue): number {
  return activity.workers.reduce((sum, { profile }) => sum + (profile?.concurrency ?? NaN), 0) || NaN;
}

/** Checks whether more jobs are ready than can start, so that a further slot would not help a group. */
function isSaturated(queue: PolledQueue): boolean {
  const { jobs, activity, idleWorkers } = queue;
  if (jobs.ready === 0) return false;
  const capacity = Math.min(runnersOf(queue), limitsOfQueue(queue).concurrency?.value ?? Infinity);
  const isFull = Number.isNaN(capacity) ? idleWorkers === 0 : jobs.ready + activity.claimCount > capacity;
  return isFull || activity.isWaitingForTokens;
}

function limitOf<Value>(
  override: Value | undefined,
  fromCode: Value | undefined,
): LimitView<Value> | undefined {
  if (override !== undefined) return { value: override, source: 'override' };
  return fromCode === undefined ? undefined : { value: fromCode, source: 'default' };
}

function limitsView(concurrency: LimitsView['concurrency'], rate: LimitsView['rate']): LimitsView {
  return { ...(concurrency && { concurrency }), ...(rate && { rate }) };
}
