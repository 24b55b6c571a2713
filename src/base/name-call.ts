import type { Signal } from './cancellation.js';
import { isConclaveError, OutcomeUnknownError, UnavailableError } from './errors.js';
import { raceSignal } from './wait.js';

/** How a message starts if it names only a request. */
const requestDescription = /^(txn|get|put|remove|lease[A-Z]\w+|failed to open a session)\b/;
/** The store describes a transaction by its first key, which tells a user nothing if that is a receipt. */
const receiptDescription = /^txn(?: on ".*?\/did\/(?:\w+\/)?\d+")?: /;

/**
 * Makes the error of a request in an outage start with the user's call. It returns a copy, because calls may share a
 * request. Other errors, and the reason of `signal`, are returned as they are.
 *
 * @param what the resource and the call, such as `queue "mails": enqueue`
 */
export function nameCall(error: unknown, what: string, signal?: Signal): unknown {
  if (!isConclaveError(error, 'UNAVAILABLE', 'OUTCOME_UNKNOWN') || error === signal?.reason) return error;
  if (!requestDescription.test(error.message)) return error;
  const message = `${what}: ${error.message.replace(receiptDescription, '')}`;
  const options = 'cause' in error ? { cause: error.cause } : undefined;
  return new (error.code === 'UNAVAILABLE' ? UnavailableError : OutcomeUnknownError)(message, options);
}

/** Settles like `call`, with the errors of `nameCall`, unless `signal` aborts first. */
export function namedCall<T>(what: string, call: Promise<T>, signal?: AbortSignal): Promise<T> {
  return raceSignal(call, signal).catch((error: unknown) => {
    throw nameCall(error, what, signal);
  });
}
