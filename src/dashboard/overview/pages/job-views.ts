import { isConclaveError } from '../../../base/errors.js';
import { errorDetailLines, truncate } from '../../../base/format.js';
import { stringifyDeep } from '../../../base/json.js';
import { toDate } from '../../../base/runtime.js';
import {
  type DeadLetter,
  type FailedAttempt,
  type FoundJob,
  type JobInfo,
  type Outcome,
  type RecentJob,
  type SearchedJob,
  type StoredJob,
  typeIn,
} from '../../../queue/read/index.js';
import type { JobView, RecentJobView } from '../views.js';

/** The length to which values are truncated in a list, and on the page of a job. */
const maxListedLength = 2_000;
export const maxValueLength = 100_000;

/**
 * Returns how much of a value any page shows. A search of the rest would reveal it, one guess at a time. A dead
 * letter that cannot be decoded has no time, and only the list shows its content.
 */
export function visibleLength(job: SearchedJob): number {
  return job.state === 'dead' && job.diedAt.getTime() === 0 ? maxListedLength : maxValueLength;
}

export function listedJobView(job: StoredJob | FoundJob): JobView {
  const view = 'isRecent' in job ? { ...recordView(job), ...listedError(job) } : storedJobView(job);
  return 'match' in job ? { ...view, match: job.match } : view;
}

export function listedError({ reason, error = reason }: RecentJob): Pick<JobView, 'error'> {
  return error === undefined ? {} : { error };
}

export function recordView(record: RecentJob, maxLength: number = maxListedLength): JobView {
  const { value, group, error, enqueuedAt } = record;
  const type = typeIn(value);
  return {
    ...recordFields(record, maxLength),
    isRecordOnly: true,
    priority: 0,
    failures: 0,
    crashes: 0,
    errors: [],
    ...(error !== undefined && { error }),
    ...(type !== undefined && { type }),
    ...(group !== undefined && { group }),
    ...timeField('enqueuedAt', enqueuedAt),
  };
}

/** Returns what every view shows of a record. */
export function recordFields(job: RecentJob, maxLength: number): Omit<RecentJobView, 'error' | 'durationMs'> {
  const { id, state, value, result, attempts, finishedAt } = job;
  return {
    id,
    state,
    attempts,
    value: truncatedJson(value, maxLength),
    ...(job.isValueOmitted && { isValueOmitted: true }),
    ...(result !== undefined && { result: truncatedJson(result, maxLength) }),
    ...(job.isResultOmitted && { isResultOmitted: true }),
    ...(job.isResultIncomplete && { isResultIncomplete: true }),
    ...timeField('finishedAt', finishedAt),
  };
}

export function storedJobView(job: StoredJob, maxLength: number = maxListedLength): JobView {
  if (!('value' in job)) return outcomeView(job, maxLength);
  const view = job.state === 'dead' ? deadLetterView(job, maxLength) : jobView(job, maxLength);
  return { ...view, ...(job.version !== undefined && { version: job.version }) };
}

function jobView(job: JobInfo, maxLength: number): JobView {
  const { id, state, value, priority, group, enqueuedAt, runAt, after, running } = job;
  const { attempts, failures, crashes, errors, nextRun } = job;
  return {
    id,
    state,
    ...valueFields(value, maxLength),
    priority,
    attempts,
    failures,
    crashes,
    ...(group !== undefined && { group }),
    ...timeField('enqueuedAt', enqueuedAt),
    ...timeField('runAt', runAt),
    ...(after && { after }),
    ...(job.isNextRun && { isNextRun: true }),
    ...(nextRun && { nextValue: truncatedJson(nextRun.value, maxLength) }),
    errors: errors.map(errorView),
    ...(running?.holder && { worker: running.holder }),
    ...(running?.since !== undefined && { runningSince: running.since }),
    ...(running?.isOrphan && { isOrphan: true }),
    ...(running?.isCancelled && { isCancelled: true }),
    ...(running?.progress !== undefined && { progress: truncatedJson(running.progress) }),
  };
}

function deadLetterView(letter: DeadLetter, maxLength: number): JobView {
  const { id, value, group, reason, error, errors, attempts, enqueuedAt, diedAt } = letter;
  const known = errors.length > 0 ? errors.map(errorView) : [{ attempt: attempts, error: error ?? reason }];
  return {
    id,
    state: 'dead',
    ...valueFields(value, maxLength),
    priority: 0,
    attempts,
    failures: attempts,
    crashes: 0,
    errors: known,
    ...(group !== undefined && { group }),
    ...timeField('enqueuedAt', enqueuedAt),
    ...timeField('diedAt', diedAt),
  };
}

/** The value and the errors of a finished job are not retained. */
function outcomeView(outcome: Outcome, maxLength: number): JobView {
  const { id, state, result, group, attempts = 0, enqueuedAt = 0, finishedAt = 0 } = outcome;
  return {
    id,
    state,
    value: '',
    priority: 0,
    attempts,
    failures: 0,
    crashes: 0,
    errors: [],
    ...(group !== undefined && { group }),
    ...timeField('enqueuedAt', toDate(enqueuedAt)),
    ...(result !== undefined && { result: truncatedJson(result, maxLength) }),
    ...(outcome.isResultIncomplete && { isResultIncomplete: true }),
    ...timeField('finishedAt', toDate(finishedAt)),
  };
}

function valueFields(value: unknown, maxLength: number): Pick<JobView, 'value' | 'type'> {
  const type = typeIn(value);
  return { value: truncatedJson(value, maxLength), ...(type !== undefined && { type }) };
}

function errorView(failure: FailedAttempt): JobView['errors'][number] {
  const { attempt, failedAt, error = 'no reason given' } = failure;
  const details = errorDetailLines(failure).join('\n');
  return { attempt, ...timeField('at', failedAt), error, ...(details !== '' && { details }) };
}

/** Omits an invalid time, and the Unix epoch, which stands for an unreadable one. */
export function timeField<Name extends string>(
  name: Name,
  time: Date | undefined,
): { readonly [N in Name]?: string } {
  const at = time?.getTime() ?? 0;
  return at > 0 ? ({ [name]: time?.toISOString() } as { readonly [N in Name]?: string }) : {};
}

export function truncatedJson(value: unknown, maxLength: number = maxListedLength): string {
  const text = stringifyDeep(value) as string | undefined;
  return truncate(text ?? '', maxLength);
}

/** Handles the error of reading data that a newer version wrote. */
export function unlessNewerVersion(error: unknown): undefined {
  if (isConclaveError(error, 'CONFLICT')) return undefined;
  throw error;
}
