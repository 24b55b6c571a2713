import { counted, numberText, plural } from '../../../base/format.js';
import {
  awaitingAfterMs,
  deadlockAdvice,
  limitingFactor,
  limitsOfGroup,
  type QueueSample,
  type WaitingGroup,
} from '../../../queue/read/index.js';
import { idOf } from '../resource-id.js';
import { rateText } from './capacity.js';
import { ageText, type Finding, longBacklogMs } from './finding.js';
import { pauseAdvice, pauseText } from './pauses.js';

/** The part of the finding that depends on the limit. `text` continues the description of the group. */
type Limit = Omit<Finding, 'severity' | 'about' | 'ageMs'>;

/** Reports, for each kind of limit, the group that it has held back longest. */
export function checkJobGroups(queue: QueueSample): readonly Finding[] {
  const late = queue.groups.longest.filter(
    ({ name, waitMs }) =>
      waitMs >= longBacklogMs && !queue.groupDeadlocks.some(({ group }) => group === name),
  );
  return Object.entries({ pause, rate, concurrency }).flatMap(([name, describe]) => {
    const [group, ...others] = late.filter((each) => limitingFactor(queue, each) === name);
    const limit = group && describe(queue, group);
    if (!limit) return [];
    const jobs = `${counted(group.grouped, 'grouped job')} (oldest: ${ageText(group.waitMs)})`;
    const more = `; at least ${counted(others.length, 'more group')} ${plural(others.length, 'waits', 'wait')} for the same kind of limit`;
    return {
      ...limit,
      severity: 'warning',
      about: queue,
      ageMs: group.waitMs,
      group: group.name,
      text: `group ${group.name} of queue ${queue.name} has ${jobs}, and ${limit.text}${others.length > 0 ? more : ''}`,
    };
  });
}

/** Reports the group that has been deadlocked longest. */
export function checkGroupDeadlocks(queue: QueueSample): Finding | undefined {
  const [first, ...others] = queue.groupDeadlocks.toSorted((a, b) => a.since - b.since);
  if (!first) return undefined;
  const { id, group, awaits, concurrency: limit, since } = first;
  const more = `; at least ${counted(others.length, 'more group')} ${plural(others.length, 'is', 'are')} deadlocked`;
  return {
    cause: 'group-deadlock',
    title: 'Job awaits its own group',
    severity: 'critical',
    about: queue,
    group,
    ageMs: queue.countedAt - since + awaitingAfterMs,
    explains: [deadlockCondition(queue)],
    text: `job ${id} of queue ${queue.name} waits for job ${awaits} of its own group ${group}, whose concurrency of ${numberText(limit)} is used up by jobs that wait like this${others.length > 0 ? more : ''}`,
    advice: deadlockAdvice,
  };
}

/** Returns the condition that a group of the queue is deadlocked. */
export function deadlockCondition(queue: QueueSample): string {
  return `group deadlock ${idOf(queue)}`;
}

function pause({ countedAt }: QueueSample, { paused }: WaitingGroup): Limit | undefined {
  if (!paused) return undefined;
  return {
    cause: 'group-paused',
    title: 'Group paused',
    processes: paused.by ? [paused.by] : [],
    text: pauseText(paused, countedAt),
    advice: pauseAdvice(paused, 'group'),
  };
}

function rate(queue: QueueSample, group: WaitingGroup): Limit | undefined {
  const limit = limitsOfGroup(queue, group).rate;
  if (!limit) return undefined;
  return {
    cause: 'group-rate',
    title: 'Group rate-limited',
    text: `is at its rate of ${rateText(limit.value)} (${limit.source})`,
    advice: `Raise ${limit.source === 'default' ? 'groupRate, or ' : ''}the group's rate with setLimits. More workers would not help.`,
  };
}

function concurrency(queue: QueueSample, group: WaitingGroup): Limit {
  const limit = limitsOfGroup(queue, group).concurrency;
  return {
    cause: 'group-concurrency',
    title: 'Group at its concurrency',
    text: `is at its concurrency ${limit ? `of ${numberText(limit.value)} (${limit.source})` : 'limit'}`,
    advice:
      limit?.source === 'strictGroupOrder'
        ? "Check whether the group's first job is slow or keeps failing. More workers would not help."
        : `Raise ${limit?.source === 'override' ? '' : 'groupConcurrency, or '}the group's concurrency with setLimits. More workers alone would not help.`,
  };
}
