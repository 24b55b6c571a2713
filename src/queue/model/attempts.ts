import { inspect } from 'node:util';
import { isNativeError } from 'node:util/types';
import { checkJson } from '../../base/json.js';
import { type Runtime, toDate } from '../../base/runtime.js';
import { attemptOf, type JobRecord, type StoredError } from './records.js';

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

/** A failure of the current attempt, in the form in which it is stored. */
export type StoredFailure = Omit<StoredError, 'attempt'>;

/** The limits on a job's stored errors, which every search for jobs reads. */
const maxErrors = 10;
const maxErrorBytes = 4_000;

/** Captures what a handler threw. Never throws. @param error undefined if the worker gave no reason */
export function storedFailure(runtime: Runtime, error: unknown): StoredFailure {
  return { at: runtime.wallNow(), ...(error !== undefined && { error: errorText(error) }) };
}

/**
 * Appends the failure of the current attempt to a job's errors. If there are too many, those in the middle
 * are dropped: the first errors show the cause, and the last ones show the current situation.
 */
export function withFailure(record: JobRecord, failure: StoredFailure): readonly StoredError[] {
  const errors = [...(record.errors ?? []), { attempt: attemptOf(record), ...failure }];
  const isTooMuch = (): boolean =>
    errors.length > maxErrors || Buffer.byteLength(JSON.stringify(errors)) > maxErrorBytes;
  while (errors.length > 2 && isTooMuch()) errors.splice(Math.floor(errors.length / 2), 1);
  return errors;
}

export function failedAttemptsIn({ errors = [] }: JobRecord): readonly FailedAttempt[] {
  return errors.map(({ attempt, at, error }) => ({ attempt, failedAt: toDate(at), error }));
}

/** Describes any thrown value in about 1,000 characters at most, since it may contain a whole response. */
export function errorText(error: unknown): string {
  let text: string;
  try {
    text = objectText(error) ?? String(error);
  } catch {
    text = `the thrown value cannot be converted to a string: ${typeof error}`;
  }
  return text.length > 1_000 ? `${text.slice(0, 1_000)}...` : text;
}

/** Formats an object that is not an error as JSON, or with `inspect` if it is not JSON-serializable. */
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
