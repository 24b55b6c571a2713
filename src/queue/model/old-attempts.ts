import type { Runtime } from '../../base/runtime.js';
import { backoffMs, type BackoffPolicy } from '../../store/request/retry.js';
import type { JobRecord } from './records.js';
import type { DeadReason, KnownJob } from './moves.js';
import type { Disposition } from '../worker/settle.js';
import { errorText, withFailure } from './attempts.js';
export interface Failure {
  /** undefined: nothing is known of it, and the error of the attempt before stays. */
  readonly error: unknown;
  /** The pause before the next attempt, milliseconds. @default by the job's `backoff` */
  readonly delayMs?: number | undefined;
  /** Why the job is a dead letter if this was its last attempt. @default failed */
  readonly reason?: DeadReason;
}

/** What becomes of a job whose attempt has failed: it is tried again later, or after its last attempt a dead letter. */
export function afterFailure(
  runtime: Runtime,
  { id, body, record }: KnownJob,
  { error, delayMs, reason = 'failed' }: Failure,
): Disposition {
  const failed = failedRecord(runtime, record, error);
  const job: KnownJob = { id, body, record: { ...failed, because: 'failed' } };
  if (failed.failures >= body.attempts) return { kind: 'dead', job, reason };
  const backoff: BackoffPolicy = { ...body.backoff, jitter: 'half' };
  return { kind: 'requeue', job, delayMs: delayMs ?? backoffMs(runtime, record.failures, backoff) };
}

/** The record once one more attempt has failed. @param error as in `Failure` */
export function failedRecord(runtime: Runtime, record: JobRecord, error: unknown): JobRecord {
  const known = error === undefined ? {} : { error: errorText(error) };
  const errors = withFailure(record, { at: runtime.wallNow(), ...known });
  return { ...record, failures: record.failures + 1, errors, ...known };
}
