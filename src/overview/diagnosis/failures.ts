import { counted, numberText, plural } from '../../base/format.js';
import { groupByPattern } from '../queues/error-groups.js';
import type { QueueState } from '../queues/queue-state.js';
import { idOf } from '../resource-id.js';
import { type Finding, listText, longBacklogMs } from './finding.js';

/** A job is failing repeatedly after this many failed attempts. */
const repeatedFailures = 3;
/** All jobs are failing after this many consecutive failed attempts, and at least two per slot. */
const minFailureStreak = 5;

/** Reports repeated failures, jobs that depend on a dead letter, and dead letters. */
export function checkFailures(queue: QueueState, now: number): readonly Finding[] {
  const causedBy = `failing ${idOf(queue)}`;
  const failing = checkRepeatedFailures(queue, now);
  const consequences = [checkDeadDependencies(queue), checkDeadLetters(queue)];
  return [
    ...(failing ? [{ ...failing, explains: failing.severity === 'critical' ? [causedBy] : [] }] : []),
    ...consequences.flatMap((finding) => (finding ? { ...finding, causedBy } : [])),
  ];
}

function checkRepeatedFailures(queue: QueueState, now: number): Finding | undefined {
  const { workers, retries } = queue.activity;
  const finding = { cause: 'failing', about: queue, ageMs: 0 } as const;
  const advice = 'Fix the cause of this error. More workers would only fail faster.';
  // Workers that have not finished an attempt yet are no evidence either way.
  const streaks = workers.flatMap(({ profile }) =>
    profile?.usualMs === undefined ? [] : (profile.failureStreak ?? 0),
  );
  const [newestDead] = queue.deadLetters.summaries;
  const hasJustDied = queue.jobs.dead > 0 && now - (newestDead?.diedAt ?? 0) < longBacklogMs;
  const error = groupByPattern(retries.jobs)[0]?.[0].error ?? (hasJustDied ? newestDead?.error : undefined);
  const streak = streaks.reduce((sum, each) => sum + each, 0);
  // One brief outage, or one failed batch, fails an attempt in every slot.
  const slots = workers.reduce((sum, { profile }) => sum + (profile?.concurrency ?? 1), 0);
  if (error !== undefined && streak >= Math.max(minFailureStreak, 2 * slots) && !streaks.includes(0))
    return {
      ...{ ...finding, severity: 'critical', title: 'All jobs are failing', advice },
      text: `the last ${numberText(streak)} attempts in queue ${queue.name} all failed with ${error}`,
    };
  // With occasional random failures, most of the jobs in backoff have failed only once or twice.
  const repeated = retries.jobs.filter(({ failures }) => failures >= repeatedFailures);
  const [commonest] = groupByPattern(repeated);
  if (!commonest || repeated.length * 2 < retries.jobs.length) return undefined;
  const [first] = commonest;
  const failures = Math.min(...commonest.map((job) => job.failures));
  const jobs =
    commonest.length === 1 && !retries.isSample
      ? `job ${first.id}`
      : `${retries.isSample ? 'at least ' : ''}${counted(commonest.length, 'job')}`;
  return {
    ...{ ...finding, severity: 'warning', title: 'Failing repeatedly', advice },
    text: `${jobs} of queue ${queue.name} failed ${failures} times${commonest.length > 1 ? ' or more' : ''}, last with ${first.error}`,
  };
}

function checkDeadDependencies(queue: QueueState): Finding | undefined {
  const { blocked, summaries } = queue.deadLetters;
  if (!blocked || queue.jobs.dead === 0 || queue.jobs.held === 0) return undefined;
  const { ids, deadIds } = blocked;
  const error = summaries.find(({ id }) => id === deadIds[0])?.error;
  const [jobs, dead] = [listText(ids), listText(deadIds)];
  return {
    ...{ cause: 'dead-dependency', about: queue, ageMs: 0, severity: 'warning' },
    title: 'Blocked by a dead dependency',
    text: `${plural(ids.length, 'job')} ${jobs} of queue ${queue.name} ${plural(ids.length, 'waits', 'wait')} for the dead-letter ${plural(deadIds.length, 'job')} ${dead}${error === undefined ? '' : ` (${error})`}`,
    advice: `Fix the error and retry ${dead}, or cancel the ${plural(ids.length, 'job')} that ${plural(ids.length, 'depends', 'depend')} on ${plural(deadIds.length, 'it', 'them')}.`,
  };
}

function checkDeadLetters(queue: QueueState): Finding | undefined {
  const { dead, held } = queue.jobs;
  const { groups, blocked } = queue.deadLetters;
  if (dead === 0 || (held > 0 && blocked?.deadIds.length === dead)) return undefined;
  const [largest] = groups;
  const share = largest && largest.count < dead ? `, ${numberText(largest.count)} of them` : '';
  return {
    ...{ cause: 'dead-letters', about: queue, ageMs: -1, severity: 'warning', title: 'Dead letters' },
    text: `${counted(dead, 'dead-letter job')} in queue ${queue.name}${largest ? `${share} with ${largest.error}` : ''}`,
    advice: 'Check the errors and fix the cause, then retry or drop the jobs.',
  };
}
