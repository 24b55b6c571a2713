import { counted, numberText, plural } from '../../../base/format.js';
import {
  groupByPattern,
  maxRetries,
  type QueueSample,
  type Retry,
  shortError,
  startableOf,
  type WorkerProfile,
} from '../../../queue/read/index.js';
import { idOf } from '../resource-id.js';
import { type Finding, groupsOf, groupsText, listText, longBacklogMs } from './finding.js';

/** A job is failing repeatedly after this many failed attempts. */
const repeatedFailures = 3;
/** All jobs are failing after this many consecutive failed attempts, and at least two per runner. */
const minFailureStreak = 5;
/** Failures are isolated if they affect at most this many groups, or this share of the recently completed jobs. */
const maxIsolatedGroups = 3;
const maxIsolatedShare = 0.1;

const failingAdvice = 'Fix the cause of this error. More workers would only fail faster.';

/** Reports repeated failures, jobs that depend on a dead letter, and dead letters. */
export function checkFailures(queue: QueueSample): readonly Finding[] {
  const failing = checkFailureStreaks(queue) ?? checkRetries(queue);
  const consequences = [checkDeadDependencies(queue), checkDeadLetters(queue)];
  return [
    ...(failing ? [failing] : []),
    ...consequences.flatMap((finding) => (finding ? { ...finding, causedBy: failingCondition(queue) } : [])),
  ];
}

/** Returns the condition that all jobs of a queue are failing. */
export function failingCondition(queue: QueueSample): string {
  return `failing ${idOf(queue)}`;
}

function checkFailureStreaks(queue: QueueSample): Finding | undefined {
  const { jobs, activity, deadLetters, countedAt } = queue;
  const profiles = activity.workers.map(({ profile }) => profile);
  // A worker that has not finished an attempt yet is no evidence either way, but one without a profile may be healthy.
  const isHealthy = (profile: WorkerProfile | undefined): boolean =>
    !profile || (profile.usualMs !== undefined && !profile.failureStreak);
  if (queue.hasRecovered || profiles.some(isHealthy)) return undefined;
  // One group can fail many attempts between two jobs of the other groups.
  if (queue.completions.recent > 0 && groupsOf(activity.retries.jobs).length === 1) return undefined;
  const streak = profiles.reduce((sum, profile) => sum + (profile?.failureStreak ?? 0), 0);
  // One brief outage, or one failed batch, fails an attempt in every runner.
  const runners = profiles.reduce((sum, profile) => sum + (profile?.concurrency ?? 1), 0);
  if (streak < Math.max(minFailureStreak, 2 * runners)) return undefined;
  const hasJustDied = jobs.dead > 0 && countedAt - (deadLetters.summaries[0]?.diedAt ?? 0) < longBacklogMs;
  if (!hasJustDied && startableOf(queue) + jobs.running + activity.retries.jobs.length === 0)
    return undefined;
  const newestFirst = activity.workers.toSorted((a, b) => Number(b.revision - a.revision));
  const error = newestFirst.find(({ profile }) => profile?.lastError)?.profile?.lastError;
  return {
    cause: 'failing',
    about: queue,
    ageMs: 0,
    severity: 'critical',
    title: 'All jobs are failing',
    text: `the last ${numberText(streak)} attempts in queue ${queue.name} failed${error === undefined ? '' : `, last with ${shortError(error)}`}`,
    advice: failingAdvice,
    explains: [failingCondition(queue)],
  };
}

function checkRetries(queue: QueueSample): Finding | undefined {
  const { retries } = queue.activity;
  // With occasional random failures, most of the jobs in backoff have failed only once or twice.
  const repeated = retries.jobs.filter(({ failures }) => failures >= repeatedFailures);
  const [largest] = groupByPattern(repeated);
  if (!largest || repeated.length * 2 < retries.jobs.length) return undefined;
  const { error, items: commonest } = largest;
  const [first] = commonest;
  const failures = Math.min(...commonest.map((job) => job.failures));
  const jobs =
    commonest.length === 1 && !retries.isSample
      ? `job ${first.id}`
      : `${retries.isSample ? 'at least ' : ''}${counted(commonest.length, 'job')}`;
  const finding: Finding = {
    cause: 'failing',
    about: queue,
    ageMs: 0,
    severity: 'warning',
    title: 'Failing repeatedly',
    advice: failingAdvice,
    text: `${jobs}${groupsText(commonest)} of queue ${queue.name} failed ${failures} times${commonest.length > 1 ? ' or more' : ''}, last with ${error}`,
  };
  if (!areIsolated(queue, repeated)) return finding;
  const [group, ...others] = groupsOf(commonest);
  return {
    ...finding,
    cause: 'some-failing',
    title: 'Some jobs failing',
    ...(group !== undefined && others.length === 0 && { group }),
    advice: `Other jobs succeed. Fix the cause of this error${group === undefined ? '' : ', or pause the group so that its jobs keep their attempts'}.`,
  };
}

/** Checks whether the rest of the queue is healthy. @param failing a sample, if many jobs are delayed */
function areIsolated({ jobs, completions, activity }: QueueSample, failing: readonly Retry[]): boolean {
  const hasSuccesses =
    completions.recent > 0 ||
    activity.workers.some(
      ({ profile }) => profile?.usualMs !== undefined && (profile.failureStreak ?? 0) <= 1,
    );
  const groups = groupsOf(failing).length;
  const count = failing.length * Math.max(1, jobs.delayed / maxRetries);
  const areFew = count <= Math.max(1, maxIsolatedShare * completions.recent);
  return hasSuccesses && (areFew || (groups > 0 && groups <= maxIsolatedGroups));
}

function checkDeadDependencies(queue: QueueSample): Finding | undefined {
  const { blocked, summaries } = queue.deadLetters;
  if (!blocked || queue.jobs.dead === 0 || queue.jobs.held === 0) return undefined;
  const { ids, deadIds } = blocked;
  const blocking = new Set(deadIds);
  const known = summaries.filter(({ id }) => blocking.has(id));
  const [commonest] = groupByPattern(known);
  const error =
    commonest?.items.length === blocking.size
      ? commonest.error
      : known[0] && `${known[0].id}: ${known[0].error}`;
  const jobs = listText(ids);
  const dead = listText(deadIds);
  return {
    cause: 'dead-dependency',
    about: queue,
    ageMs: 0,
    severity: 'warning',
    title: 'Blocked by a dead dependency',
    text: `${plural(ids.length, 'job')} ${jobs} of queue ${queue.name} ${plural(ids.length, 'waits', 'wait')} for the dead-letter ${plural(deadIds.length, 'job')} ${dead}${error === undefined ? '' : ` (${error})`}`,
    advice: `Fix the error and retry ${dead}, or cancel the ${plural(ids.length, 'job')} that ${plural(ids.length, 'depends', 'depend')} on ${plural(deadIds.length, 'it', 'them')}.`,
  };
}

function checkDeadLetters(queue: QueueSample): Finding | undefined {
  const { dead, held } = queue.jobs;
  const { groups, summaries, blocked } = queue.deadLetters;
  if (dead === 0 || (held > 0 && blocked?.deadIds.length === dead)) return undefined;
  const [largest] = groups;
  const sample = summaries.length < dead ? ` in a sample of ${numberText(summaries.length)}` : '';
  const share = largest && largest.count < dead ? `, ${numberText(largest.count)}${sample}` : '';
  return {
    cause: 'dead-letters',
    about: queue,
    ageMs: -1,
    severity: 'warning',
    title: 'Dead letters',
    text: `${counted(dead, 'dead-letter job')} in queue ${queue.name}${largest ? `${share} with this error: ${largest.error}` : ''}`,
    advice:
      'Check the errors and fix the cause, then retry or drop the jobs. Without keepDeadMs, they stay in etcd.',
  };
}
