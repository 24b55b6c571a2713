import { type ConclaveError, isConclaveError } from '../../base/errors.js';

/**
 * Returns the error for a call that may have stored some of its jobs. It is a copy, because the calls of a
 * transaction share its error.
 *
 * @param enqueued the result of each job of the call, if it has one
 */
export function withEnqueued(
  error: unknown,
  what: string,
  enqueued: NonNullable<ConclaveError['enqueued']>,
): unknown {
  const count = enqueued.filter(Boolean).length;
  if (count === 0 || !isConclaveError(error)) return error;
  const others =
    error.code === 'OUTCOME_UNKNOWN' ? 'Some of the others may be stored too' : 'The others are not';
  // That sentence is true only of the transaction that failed.
  const why = error.message.replace(/[.;,] nothing was \w+/i, '');
  const copy = new Error(
    `${what}: ${count} of ${enqueued.length} jobs are stored, and error.enqueued says which. ${others}. ${why}`,
  );
  Reflect.setPrototypeOf(copy, Reflect.getPrototypeOf(error));
  for (const key of Reflect.ownKeys(error))
    if (!Object.hasOwn(copy, key))
      Object.defineProperty(copy, key, { ...Object.getOwnPropertyDescriptor(error, key) });
  Error.captureStackTrace(copy); // starts with the name that was just copied
  // Not enumerable, because loggers would print thousands of entries.
  return Object.defineProperty(copy, 'enqueued', { value: enqueued });
}
