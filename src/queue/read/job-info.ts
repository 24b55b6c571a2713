import type { AbortOptions } from '../../base/abort-options.js';
import { isoTime, isTime, toDate } from '../../base/runtime.js';
import { readContent } from '../../core/wait-queue/ticket-value.js';
import { isHolder } from '../../core/session/holder.js';
import { type FailedAttempt, failedAttemptsIn } from '../model/attempts.js';
import { maxAttemptsOf } from '../model/job-settings.js';
import type { QueueContext } from '../model/context.js';
import {
  type FinishedLocation,
  isUnfinished,
  type JobLocation,
  type NextRun,
  type RunningLocation,
  type WaitingLocation,
} from '../model/location.js';
import type { RunningJob } from '../model/queue-state.js';
import {
  attemptOf,
  type DeadReason,
  freshRecord,
  type JobRecord,
  type NewBody,
  resultIn,
} from '../model/records.js';
import type { JobState } from '../model/state.js';
import { originOf, type ScheduleOrigin } from '../schedule/schedule.js';
import { letterAt, type ReadableDeadLetter, type UnreadableDeadLetter } from './dead-letter.js';

/** Details of an unfinished job. */
export interface JobInfo<Value = unknown> extends ScheduleOrigin {
  readonly id: string;
  readonly state: JobState;
  /** The value as it was enqueued. It is not validated against the queue's schema. */
  readonly value: Value;
  readonly priority: number;
  readonly group: string | undefined;
  /** The time the job was enqueued, by the clock of the enqueuing process. */
  readonly enqueuedAt: Date;
  /** The earliest time the job can run. Set for a `delayed` job, and for a `held` job that has a due time. */
  readonly runAt: Date | undefined;
  /** The `expiresAt` that the job was enqueued with, if any. `deadLetters.retry` removes it. */
  readonly expiresAt?: Date | undefined;
  /** The ids of the dependencies of a `held` job. Some of them may have finished already. */
  readonly after: readonly string[] | undefined;
  /** The value of `maxAttempts`. Prefer that field, because `attempts` of a finished job is `attemptsMade`. */
  readonly attempts: number;
  /**
   * The maximum number of failed attempts. If the producer set none, it is the limit of the job's latest worker, and 3
   * before the first attempt. Conclave always sets it on an unfinished job.
   */
  readonly maxAttempts?: number | undefined;
  /** The sum of `failures` and `crashes`, which excludes a running attempt. Conclave always sets it. */
  readonly attemptsMade?: number | undefined;
  /** The number of attempts that have failed. */
  readonly failures: number;
  /** The number of lost workers, including those that do not count toward `maxCrashes`. */
  readonly crashes: number;
  /** The most recent error. */
  readonly error: string | undefined;
  /** The error of each failed attempt. See `DeadLetter.errors`. */
  readonly errors: readonly FailedAttempt[];
  /** The worker, start time and progress of a `running` job. */
  readonly running: RunningJob | undefined;
  /** Set if this `held` job is a pending next run. `cancel` also stops the running job that has its id. */
  readonly isNextRun?: true | undefined;
  /** The run that `replace` requested while this job was running. It is enqueued when this job finishes. */
  readonly nextRun?:
    | Pick<JobInfo<Value>, 'value' | 'priority' | 'group' | 'enqueuedAt' | 'runAt' | 'expiresAt'>
    | undefined;
}

/** The outcome of a finished job. */
export type JobEnd<Result = unknown> =
  /** A worker completed the job. */
  | {
      readonly state: 'completed';
      readonly result: Result | undefined;
      /**
       * Set if the handler's result could not be stored whole. `result` is undefined if it was not serializable or
       * too large, and otherwise lacks the parts that JSON erases, such as the items of a Set.
       */
      readonly isResultIncomplete?: true;
    }
  /**
   * The job is in the dead-letter queue, and `error` is its most recent error. `Queue.get` also returns
   * `errors`; see `DeadLetter`.
   */
  | {
      readonly state: 'dead';
      readonly reason: DeadReason;
      readonly error: string | undefined;
      readonly errors?: readonly FailedAttempt[];
    }
  /** The job was canceled while waiting, or it was canceled while running and its worker stopped. */
  | { readonly state: 'cancelled' };

/** A finished job as `Queue.get` returns it: the outcome, and the group if the job has one. */
export type FinishedJob<Result = unknown> = JobEnd<Result> & { readonly group?: string };

/**
 * What `details` adds to a finished job. An outcome that was stored without details has only `finishedAt`. Only a
 * dead-letter job keeps `schedule` and `scheduledAt`.
 */
export interface FinishedJobDetails extends ScheduleOrigin {
  /** The value of `attemptsMade`. Prefer that field, because `attempts` of an unfinished job is `maxAttempts`. */
  readonly attempts?: number;
  /** The number of attempts that were made, including those whose worker was lost. */
  readonly attemptsMade?: number;
  /** The maximum number of failed attempts. Only a dead-letter job keeps it. */
  readonly maxAttempts?: number;
  /** The `expiresAt` that the job was enqueued with, if any. Only a dead-letter job keeps it. */
  readonly expiresAt?: Date;
  /** The time the job was enqueued, by the clock of the enqueuing process. */
  readonly enqueuedAt?: Date;
  /** The time the job finished, by the clock of the process that finished it. */
  readonly finishedAt?: Date;
  /** The value as it was enqueued. Only a dead-letter job keeps it. */
  readonly value?: unknown;
}

/** A job as `Queue.get` returns it with `details`. */
export type DetailedJob<Value = unknown, Result = unknown> =
  | JobInfo<Value>
  | (FinishedJob<Result> & FinishedJobDetails & (Partial<ReadableDeadLetter<Value>> | UnreadableDeadLetter));

export interface GetJobOptions extends AbortOptions {
  /** Adds the `FinishedJobDetails` to a finished job. @default false */
  readonly details?: boolean | undefined;
}

/** See `Queue.get`. */
export async function getJob(
  context: QueueContext,
  id: string,
  options: GetJobOptions,
): Promise<JobInfo | (FinishedJob & FinishedJobDetails) | undefined> {
  const { location } = await context.form.locate(context, id);
  return jobAt(location, options);
}

/** Describes a job that was located, as `Queue.get` does. */
export function jobAt(
  location: JobLocation,
  { details }: GetJobOptions = {},
): JobInfo | (FinishedJob & FinishedJobDetails) | undefined {
  // A mod revision of 0 means that another application deleted the job's key.
  if (isUnfinished(location)) return location.modRevision === 0n ? undefined : infoOf(location);
  if (location.nextRun) return nextRunInfo(location.id, location.nextRun);
  if (location.state === 'absent') return undefined;
  const errors = location.state === 'dead' && failedAttemptsIn(location.letter?.record ?? freshRecord);
  const group = location.state === 'dead' ? location.letter?.body.group : location.group;
  return {
    ...jobEndOf(location),
    ...(errors && { errors }),
    ...(group !== undefined && { group }),
    ...(details && detailsOf(location)),
  };
}

function detailsOf(location: FinishedLocation): FinishedJobDetails {
  if (location.state === 'dead') {
    if (!location.letter) return {};
    const { body, record } = location.letter;
    const { attempts, enqueuedAt, diedAt, value } = letterAt(location);
    return {
      attempts,
      attemptsMade: attempts,
      maxAttempts: maxAttemptsOf(body, record),
      enqueuedAt,
      ...(isTime(body.expiresAt) && { expiresAt: toDate(body.expiresAt) }),
      ...originOf(location.id, body),
      finishedAt: diedAt,
      value,
    };
  }
  const { attempts, enqueuedAt, finishedAt } = location;
  return {
    ...(attempts !== undefined && { attempts, attemptsMade: attempts }),
    ...(isTime(enqueuedAt) && { enqueuedAt: toDate(enqueuedAt) }),
    ...(isTime(finishedAt) && { finishedAt: toDate(finishedAt) }),
  };
}

export function infoOf(location: WaitingLocation | RunningLocation): JobInfo {
  const { id, state, body, record, nextRun } = location;
  return {
    id,
    state,
    ...runOf(body, state === 'running' ? undefined : location.runAt),
    ...originOf(id, body),
    after: state === 'held' ? record.after?.map((each) => each.id) : undefined,
    ...attemptsOf(body, record),
    running: state === 'running' ? runningJobOf(location) : undefined,
    ...(nextRun && { nextRun: runOf(nextRun.body, nextRun.runAt) }),
  };
}

/** Describes a pending next run as a job of its own, which is `held` until it is enqueued. */
export function nextRunInfo(id: string, { body, runAt }: NextRun): JobInfo {
  const attempts = attemptsOf(body, freshRecord);
  return {
    id,
    state: 'held',
    isNextRun: true,
    ...runOf(body, runAt),
    after: undefined,
    ...attempts,
    running: undefined,
  };
}

export function runningJobOf({ id, record, claim, isCancelled }: RunningLocation): RunningJob {
  const { holder, since } = record;
  return {
    id,
    attempt: attemptOf(record),
    holder: isHolder(holder) ? holder : undefined,
    since: isTime(since) ? isoTime(since) : undefined,
    progress: claim?.kv && readContent(claim.kv)?.progress,
    isOrphan: claim === undefined,
    ...(isCancelled && { isCancelled }),
  };
}

export function jobEndOf(location: FinishedLocation): JobEnd {
  if (location.state === 'dead') {
    const { reason = 'unreadable', record } = location.letter ?? {};
    return { state: 'dead', reason, error: record?.error };
  }
  const { state } = location;
  return state === 'completed' ? { state, ...resultIn(location) } : { state };
}

function runOf(body: NewBody | undefined, runAt: number | undefined): NonNullable<JobInfo['nextRun']> {
  return {
    value: body?.value,
    priority: body?.priority ?? 0,
    group: body?.group,
    enqueuedAt: toDate(body?.enqueuedAt ?? 0),
    runAt: runAt === undefined ? undefined : toDate(runAt),
    ...(isTime(body?.expiresAt) && { expiresAt: toDate(body.expiresAt) }),
  };
}

function attemptsOf(
  body: NewBody | undefined,
  record: JobRecord,
): Pick<JobInfo, 'attempts' | 'maxAttempts' | 'attemptsMade' | 'failures' | 'crashes' | 'error' | 'errors'> {
  const { failures, crashes, error } = record;
  const maxAttempts = body ? maxAttemptsOf(body, record) : 1;
  return {
    attempts: maxAttempts,
    maxAttempts,
    attemptsMade: failures + crashes,
    failures,
    crashes,
    error,
    errors: failedAttemptsIn(record),
  };
}
