import { without } from '../../base/collections.js';
import { failureText } from '../../base/failure-text.js';
import { readable, truncate } from '../../base/format.js';
import { type Runtime, toDate } from '../../base/runtime.js';
import { fieldOf, firstError } from '../../base/thrown.js';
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
  /**
   * The error message, or `undefined` if the worker gave no reason. If the disposal of a `using` resource failed
   * too, its message follows.
   */
  readonly error: string | undefined;
  /** The error's `code`, such as `ECONNREFUSED`, if it has one. */
  readonly code?: string;
  /**
   * The errors behind this one, outermost first: the `cause` chain, and the first of the `errors` of an
   * AggregateError. It has at most four entries of 200 characters.
   */
  readonly causes?: readonly { readonly error: string; readonly code?: string }[];
  /** The first 1,200 characters of the stack frames, without the message. Only the latest attempt has them. */
  readonly stack?: string;
}

/** A failure of the current attempt, in the form in which it is stored. */
export type StoredFailure = Omit<StoredError, 'attempt'>;

/**
 * The limits on a job's stored errors, which every search for jobs reads. Even if every character needs six
 * bytes in JSON, they keep a record under 40 kB.
 */
const maxErrors = 10;
const maxErrorBytes = 4_000;
const maxCauses = 4;
const maxLength = { cause: 200, code: 40, stack: 1_200 };

/** Captures what a handler threw. Never throws. @param error undefined if the worker gave no reason */
export function storedFailure(runtime: Runtime, error: unknown): StoredFailure {
  const at = runtime.wallNow();
  if (error === undefined) return { at };
  const first = firstError(error);
  const causes = causesOf(first);
  const stack = framesOf(first);
  return {
    at,
    error: failureText(error),
    ...codeOf(first),
    ...(causes.length > 0 && { causes }),
    ...(stack !== '' && { stack }),
  };
}

/**
 * Appends the failure of the current attempt to a job's errors. If there are too many, those in the middle
 * are dropped: the first errors show the cause, and the last ones show the current situation.
 */
export function withFailure(record: JobRecord, failure: StoredFailure): readonly StoredError[] {
  const attempt = attemptOf(record);
  const errors = [...(record.errors ?? []), { attempt, ...failure }].map((each) => without(each, 'stack'));
  const isTooMuch = (): boolean =>
    errors.length > maxErrors || Buffer.byteLength(JSON.stringify(errors)) > maxErrorBytes;
  while (errors.length > 2 && isTooMuch()) errors.splice(Math.floor(errors.length / 2), 1);
  return [...errors.slice(0, -1), { attempt, ...failure }];
}

export function failedAttemptsIn({ errors = [] }: JobRecord): readonly FailedAttempt[] {
  return errors
    .filter((each) => !each.isUnknownType)
    .map(({ attempt, at, error, ...details }) => ({
      attempt,
      failedAt: toDate(at),
      error,
      ...details,
    }));
}

/** Omits a cause that adds nothing to the text of the error that wraps it, such as the reason of a FailJob. */
function causesOf(error: unknown): NonNullable<StoredError['causes']> {
  const hashable = (link: unknown): unknown => (typeof link === 'string' ? readable(link) : link);
  const chain = new Set([hashable(error)]); // the loop also visits what it adds, and a cycle adds nothing
  for (const link of chain) {
    for (const cause of [fieldOf(link, 'cause'), fieldOf(fieldOf(link, 'errors'), '0')])
      if (cause !== undefined && cause !== null && chain.size <= maxCauses) chain.add(hashable(cause));
  }
  const links = [...chain].map((link) => ({ error: failureText(link), ...codeOf(link) }));
  return links
    .slice(1)
    .filter((link, i) => link.code !== undefined || !links[i]?.error.endsWith(link.error))
    .map((link) => ({ ...link, error: truncate(link.error, maxLength.cause, '...') }));
}

function codeOf(error: unknown): { readonly code?: string } {
  const code = fieldOf(error, 'code');
  const isCode = typeof code === 'string' || typeof code === 'number';
  return isCode ? { code: truncate(String(code), maxLength.code, '...') } : {};
}

function framesOf(error: unknown): string {
  const stack = fieldOf(error, 'stack');
  const start = typeof stack === 'string' ? readable(stack).indexOf('\n    at ') : -1;
  return start < 0 ? '' : truncate(String(stack).slice(start + 1), maxLength.stack, '...');
}
