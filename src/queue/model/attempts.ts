import { inspect } from 'node:util';
import { isNativeError } from 'node:util/types';
import { checkJson } from '../../base/json.js';
import { type Runtime, toDate } from '../../base/runtime.js';
import { backoffMs, type BackoffPolicy } from '../../store/request/retry.js';
import { attemptOf, type JobRecord, type StoredError } from './records.js';
import type { DeadReason, KnownJob } from './moves.js';
import type { Disposition } from '../worker/settle.js';

/** An attempt that failed, or whose worker was lost. */
export interface FailedAttempt {
  /** The attempt number, starting at 1. */
  readonly attempt: number;
  /**
   * The time of the failure, by the worker's clock. For a lost worker, it is by the clock of the process that
   * detected the loss.
   */
  readonly failedAt: Date;
  /** The error message, or `undefined` if the worker gave no reason. */
  readonly error: string | undefined;
}

/** The most errors that are kept of a job, and their bytes: whoever looks for jobs reads them. */
const maxErrors = 10;
const maxErrorBytes = 4_000;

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
  const errors = withError(record, { at: runtime.wallNow(), ...known });
  return { ...record, failures: record.failures + 1, errors, ...known };
}

/**
 * The errors of a job, and that of its present attempt. If these are too many, the ones in the middle go: the first ones tell the
 * cause, the latest how things are.
 */
export function withError(record: JobRecord, error: Omit<StoredError, 'attempt'>): readonly StoredError[] {
  const errors = [...(record.errors ?? []), { attempt: attemptOf(record), ...error }];
  const isTooMuch = (): boolean =>
    errors.length > maxErrors || Buffer.byteLength(JSON.stringify(errors)) > maxErrorBytes;
  while (errors.length > 2 && isTooMuch()) errors.splice(Math.floor(errors.length / 2), 1);
  return errors;
}

export function failedAttemptsIn({ errors = [] }: JobRecord): readonly FailedAttempt[] {
  return errors.map(({ attempt, at, error }) => ({ attempt, failedAt: toDate(at), error }));
}

/** At most 1000 characters, since an error may contain a whole response. Never throws: a handler may throw anything. */
export function errorText(error: unknown): string {
  let text: string;
  try {
    text = objectText(error) ?? String(error);
  } catch {
    text = `the thrown value cannot be converted to a string: ${typeof error}`;
  }
  return text.length > 1_000 ? `${text.slice(0, 1_000)}...` : text;
}

/** One that is no error is shown as JSON, or as Node shows it if JSON cannot carry it. */
function objectText(error: unknown): string | undefined {
  if (error instanceof Error || isNativeError(error)) return `${error.name}: ${error.message}`;
  if (typeof error !== 'object') return undefined;
  try {
    checkJson(error);
    return JSON.stringify(error);
  } catch {
    return inspect(error, { customInspect: false, breakLength: Infinity });
  }
}
