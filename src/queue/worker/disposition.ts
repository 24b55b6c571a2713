import { checkJson } from '../../base/json.js';
import type { Runtime } from '../../base/runtime.js';
import { backoffMs } from '../../store/request/retry.js';
import type { PauseRequest } from '../limits/pause.js';
import { type StoredFailure, storedFailure } from '../model/attempts.js';
import type { Move } from '../model/batch.js';
import type { DeadReason, JobBody, JobRecord } from '../model/records.js';

/** How a delivery is settled. `counted` is set if the attempt counts as failed. */
export type Disposition =
  | Completion
  | {
      readonly kind: 'requeue';
      readonly delayMs: number;
      readonly counted?: StoredFailure;
      readonly pause?: PauseRequest;
      /** What to record if the worker does not know the job's type. */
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

export interface Completion {
  readonly kind: 'completed';
  readonly result?: unknown;
  /** Builds the move that enqueues the follow-up jobs. */
  readonly next?: () => Promise<Move>;
}

const resultOfJob = 'the result of a job (ack, or the return value of its handler)';

/** Copies the result, because the caller may mutate it before it is sent. @throws TypeError, RangeError */
export function completed(result: unknown): Completion {
  if (result === undefined) return { kind: 'completed' };
  return { kind: 'completed', result: JSON.parse(JSON.stringify(checkJson(result, resultOfJob))) as unknown };
}

export interface AttemptFailure {
  /** Undefined if the worker gave no reason, in which case the job keeps its previous error. */
  readonly error: unknown;
  /** The delay before the next attempt. @default computed from the job's `backoff` */
  readonly delayMs?: number | undefined;
  /** The reason to record if this was the last attempt. @default 'failed' */
  readonly reason?: DeadReason;
}

interface StoredJob {
  readonly body: JobBody;
  readonly record: JobRecord;
}

export function isLastAttempt({ body, record }: StoredJob): boolean {
  return record.failures + 1 >= body.attempts;
}

/** Decides whether a job whose attempt failed is retried or dead-lettered. */
export function afterFailure(
  runtime: Runtime,
  { body, record }: StoredJob,
  { error, delayMs, reason = 'failed' }: AttemptFailure,
): Disposition {
  const counted = storedFailure(runtime, error);
  if (isLastAttempt({ body, record })) return { kind: 'dead', reason, counted };
  const backoff = { ...body.backoff, jitter: 'half' } as const;
  return { kind: 'requeue', counted, delayMs: delayMs ?? backoffMs(runtime, record.failures, backoff) };
}
