import { counted, durationText, numberText, plural } from '../../../base/format.js';
import { contentOf, describeOwner, reservationOf } from '../../../core/wait-queue/ticket-value.js';
import type { KeyValue } from '../../../store/model/results.js';
import type { Problem, QueueView, Symptom } from '../views.js';

/** How long a lock, barrier or gate may block a process before that is reported. */
export const longWaitMs = 60_000;
/** How long a job may wait for capacity, or a call for a rate limiter, before that is reported. */
export const longBacklogMs = 300_000;
/** Processes restart and hand over work, so shorter gaps are not reported. */
export const handoverMs = 15_000;

/** The result of one check. `rootCauses` turns findings into problems. */
export interface Finding
  extends
    Omit<Symptom, 'resources' | 'processes'>,
    Partial<Pick<Symptom, 'resources' | 'processes'>>,
    Pick<Problem, 'severity' | 'advice'> {
  /** How long it has lasted. Among equally severe problems, the older one is listed first. */
  readonly ageMs: number;
  /** The conditions that this finding reports, by which others can refer to it. */
  readonly explains?: readonly string[];
  /** The condition that causes it. If no finding explains that condition, this finding is a root cause. */
  readonly causedBy?: string | undefined;
}

/** Returns the name of a ticket's owner. */
export function ownerName(ticket: KeyValue): string {
  const content = contentOf(ticket);
  return (
    content?.holder?.name ?? (content ? 'an unnamed process' : describeOwner(reservationOf(ticket)?.owner))
  );
}

/** Formats an age coarsely, so that the text of a problem does not change every second. */
export function ageText(ms: number): string {
  return ms < 10_000 ? 'a few seconds' : durationText(ms - (ms % 10_000), 1);
}

/** Counts the jobs that are due and have not started, such as `2 ready and 410 grouped jobs`. */
export function backlogText({ jobs: { ready, grouped } }: Pick<QueueView, 'jobs'>): string {
  if (grouped === 0) return counted(ready, 'ready job');
  return `${ready === 0 ? '' : `${numberText(ready)} ready and `}${counted(grouped, 'grouped job')}`;
}

/** Formats distinct names, such as `a, b and 3 more`. */
export function listText(names: readonly string[], limit: number = 2): string {
  const distinct = [...new Set(names)];
  const shown =
    distinct.length > limit + 1 ? [...distinct.slice(0, limit), `${distinct.length - limit} more`] : distinct;
  return shown.length < 2 ? shown.join('') : `${shown.slice(0, -1).join(', ')} and ${shown.at(-1) ?? ''}`;
}

type JobsInGroups = readonly { readonly group: string | undefined }[];

/** Returns the distinct groups of the jobs, or none if a job has no group. */
export function groupsOf(jobs: JobsInGroups): readonly string[] {
  const groups = jobs.flatMap(({ group }) => group ?? []);
  return groups.length < jobs.length ? [] : [...new Set(groups)];
}

/** Names the groups of the jobs, such as ` in groups a and b`. */
export function groupsText(jobs: JobsInGroups): string {
  const groups = groupsOf(jobs);
  return groups.length === 0 ? '' : ` in ${plural(groups.length, 'group')} ${listText(groups)}`;
}
