import { HoldLostError, OutcomeUnknownError, ResourceExhaustedError } from '../../base/errors.js';
import { stringifyDeep } from '../../base/json.js';
import type { Runtime } from '../../base/runtime.js';
import type { Ticket } from '../../core/wait-queue/ticket.js';
import { get, prefix } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { readTogether } from '../../store/read/read-together.js';
import { backoffMs } from '../../store/request/retry.js';
import { type PreparedNextJob, requestBytes } from '../enqueue/next-job.js';
import type { PauseRequest } from '../limits/pause.js';
import { type StoredFailure, storedFailure } from '../model/attempts.js';
import type { Move } from '../model/batch.js';
import type { QueueContext } from '../model/context.js';
import { afterHealthyRun } from '../model/crashes.js';
import { reportDeadLetter, reportFailedAttempt } from '../model/job-failures.js';
import { maxAttemptsOf } from '../model/job-settings.js';
import {
  attemptOf,
  type DeadReason,
  type JobBody,
  type JobRecord,
  type StoredResult,
} from '../model/records.js';
import type { RecordChange, Transition } from '../model/transition.js';
import { copyResult } from './result-copy.js';

/** The writes that a worker can make for a job while it holds the job. Each is fenced, and a duplicate has no effect. */
export interface JobClaim {
  /** Sorts the jobs of one priority in queue order. */
  readonly position: string;
  /** Set once the attempt has started. Any other job uses up no rate. */
  hasStarted?: boolean;
  /** Called if the claim turns out to be lost, unless the session reports that. */
  onLost?: (() => void) | undefined;
  /**
   * Stores a verdict. Retries until etcd responds or the session ends. If etcd rejects the request permanently, the
   * claim is given up, and the job is recovered as if its worker were lost.
   *
   * @param onEnd called after the last request, which is sent in the background if etcd is over quota
   * @returns false if the claim was already gone, or if a canceled job was left to recovery
   * @throws OutcomeUnknownError if a response was lost and it cannot be determined whether the job was settled
   * @throws HoldLostError if the session ended before the job was settled
   * @throws ResourceExhaustedError if etcd is over quota. The settlement is retried in the background.
   */
  settle(job: OwnedJob, verdict: JobVerdict, onEnd?: (end: SettlementEnd) => void): Promise<boolean>;
  /** Returns the move that stores all completed steps. */
  stepsMove(job: OwnedJob, steps: NonNullable<JobBody['steps']>): Move;
  /** Stores a progress report. The caller must await each before the next. @throws as `TicketWriter.write` does */
  writeProgress(report: string): Promise<unknown>;
}

export interface SettlementEnd {
  /** What etcd is known to have stored. */
  readonly applied: JobVerdict | undefined;
  /** The job's group, if one of its jobs may be waiting for the slot. */
  readonly groupToFill?: string | undefined;
  /** The group of the pending next run that replaced the job, if the job had another group. */
  readonly newGroup?: string | undefined;
}

/** A job that this process has claimed. */
export interface OwnedJob<Claim extends JobClaim = JobClaim> {
  readonly id: string;
  readonly body: JobBody;
  /** `body` is a placeholder for one that this process has not read or cannot decode, so it must not end the job. */
  readonly lacksBody?: true;
  readonly record: JobRecord;
  /** The backoff that applies, which is the worker's if the producer set none. */
  readonly backoff: JobBody['backoff'];
  /** The key whose create revision is the fencing token. */
  readonly ticket: Ticket;
  readonly claim: Claim;
  /** When the handler got the job, by the wall clock. Set only for `keepRecent`. */
  readonly startedAt?: number;
}

/** A job that this session has claimed, before its body is decoded. */
export interface ClaimedJob extends Omit<OwnedJob, 'body' | 'backoff'> {
  /** Undefined if another application deleted it, and `unread` if the response to the claim was lost. */
  readonly body: KeyValue | 'unread' | undefined;
  readonly priority: number;
}

/** How a delivery is settled. `counted` is set if the attempt counts as failed. */
type Disposition =
  | Completion
  | {
      readonly kind: 'requeue';
      readonly delayMs: number;
      readonly counted?: StoredFailure;
      readonly pause?: PauseRequest;
      /** What to record if the worker does not know the job's type, or has another schema than the producer. */
      readonly unknownType?: Pick<JobRecord, 'error' | 'errors'>;
    }
  /** The job goes back to the front of its lane. */
  | { readonly kind: 'returned' }
  | {
      readonly kind: 'dead';
      readonly reason: DeadReason;
      readonly counted?: StoredFailure;
      /** The error to record if no attempt failed. */
      readonly error?: string;
    }
  | { readonly kind: 'cancelled' };

/** The disposition of a job, and the error of its attempt if that failed. */
export type JobVerdict = Disposition & { readonly failure?: { readonly error: unknown } };

export interface Completion extends StoredResult {
  readonly kind: 'completed';
  /** The follow-up jobs, if there are any. */
  readonly next?: readonly PreparedNextJob[];
}

/** Leaves room in the request for the job's keys, and for its record of `keepRecent`. */
const maxBytesWithCopy = 1_200_000;
const resultOfJob = 'the result of a job (ack, or the return value of its handler)';
const withoutResult: Completion = { kind: 'completed', result: undefined };

/** Copies the result, because the caller may mutate it before it is sent. @throws TypeError, RangeError */
export function completed(original: unknown): Completion {
  if (original === undefined) return withoutResult;
  const { result, erased } = copyResult(original, resultOfJob);
  return erased ? { kind: 'completed', result, isResultIncomplete: true } : { kind: 'completed', result };
}

export interface AttemptFailure {
  /** Undefined if the worker gave no reason, in which case the job keeps its previous error. */
  readonly error: unknown;
  /** The delay before the next attempt. @default computed from the job's `backoff` */
  readonly delayMs?: number | undefined;
  /** The reason to record if this was the last attempt. @default 'failed' */
  readonly reason?: DeadReason;
}

export function isLastAttempt({ body, record }: OwnedJob): boolean {
  return record.failures + 1 >= maxAttemptsOf(body, record);
}

/** Decides whether a job whose attempt failed is retried or dead-lettered. */
export function afterFailure(
  runtime: Runtime,
  job: OwnedJob,
  { error, delayMs, reason = 'failed' }: AttemptFailure,
): JobVerdict {
  const failure = { error };
  const counted = storedFailure(runtime, error);
  if (isLastAttempt(job)) return { kind: 'dead', reason, counted, failure };
  const backoff = { ...job.backoff, jitter: 'half' } as const;
  return {
    kind: 'requeue',
    counted,
    failure,
    delayMs: delayMs ?? backoffMs(runtime, job.record.failures, backoff),
  };
}

/** Returns the row of the transition table for a verdict, and what it changes in the job's record. */
export function effectOf(verdict: JobVerdict, record: JobRecord): Pick<Transition, 'cause'> & RecordChange {
  switch (verdict.kind) {
    case 'completed':
      return { cause: 'ack' };
    case 'cancelled':
      return { cause: 'stop' };
    case 'returned':
      return { cause: 'release' };
    case 'dead': {
      const { counted, error } = verdict;
      return counted ? { cause: 'fail', failure: counted } : { cause: 'reject', error };
    }
    case 'requeue': {
      const { counted, unknownType } = verdict;
      if (unknownType) return { cause: 'deferUnknownType', ...unknownType };
      const losses = afterHealthyRun(record);
      return counted ? { cause: 'fail', failure: counted, losses } : { cause: 'release', losses };
    }
  }
}

/** Checks whether the outcome of a completed job has a reader, because the job has a result or a chosen id. */
export function hasReader({ result, isResultIncomplete }: Completion, { isNamed }: JobBody): boolean {
  return result !== undefined || isResultIncomplete === true || isNamed === true;
}

/** Checks whether the job has dependents, and a copy of its result fits in the request. Maintenance copies the others. */
export function keepsResult({ result, next = [] }: Completion, { hasDependents }: JobBody): boolean {
  if (!hasDependents) return false;
  return 2 * Buffer.byteLength(stringifyDeep([result])) + requestBytes(next) <= maxBytesWithCopy;
}

/** Checks whether a completed job can be settled without storing anything, as it must be while etcd is over quota. */
export function mayDropOutcome(verdict: JobVerdict, { hasDependents }: JobBody): boolean {
  return verdict.kind === 'completed' && !verdict.next && !hasDependents;
}

/** Checks whether an expiring dead letter needs a tombstone. It may cost a read. */
export async function needsTombstone(
  { layout }: QueueContext,
  { body, ticket }: OwnedJob,
  reason: DeadReason,
): Promise<boolean> {
  const { hasDependents, isNamed = reason === 'unreadable' } = body;
  if (hasDependents || !isNamed) return hasDependents ?? false;
  // Only an existing dependent, held or dead, can have seen an earlier run of this job complete.
  const reads = [layout.held, layout.ended].map((start) => get(prefix(start), { countOnly: true }));
  return (await readTogether(ticket.session.store, reads)).results.some(({ count }) => count > 0);
}

/** Publishes the failed attempt and the dead letter that a settlement has stored, if any. */
export function reportVerdict(
  context: QueueContext,
  { id, record, body }: OwnedJob,
  verdict: JobVerdict,
): void {
  // A subscriber that reads `error.message` would crash the process if `error` were undefined.
  const failure = verdict.failure && { error: verdict.failure.error ?? new Error('no reason was given') };
  if (failure) reportFailedAttempt(context, body, { id, attempt: attemptOf(record), ...failure });
  if (verdict.kind === 'dead') reportDeadLetter(context, body, { id, reason: verdict.reason, ...failure });
}

/** Returns the error of a settlement whose session has ended. */
export function sessionEndedError(
  ticket: Ticket,
  { mayBeApplied, cause }: { readonly mayBeApplied: boolean; readonly cause: unknown },
): Error {
  const text = `the session ended before ${ticket.title} was settled`;
  if (mayBeApplied)
    return new OutcomeUnknownError(`${text}: either it was settled, or another worker will get the job`, {
      cause,
    });
  return new HoldLostError(
    `${text}: another worker will get the job`,
    { key: ticket.key, fencingToken: ticket.createRevision },
    { cause },
  );
}

export function overQuotaError({ title }: Ticket, cause: unknown): Error {
  return new ResourceExhaustedError(
    `${title} is not settled yet because etcd is over quota. Conclave keeps retrying until space is available.`,
    { cause },
  );
}
