import { subscribe } from 'node:diagnostics_channel';
import pRetry from 'p-retry';
import { type ConclaveError, type DiagnosticEvents, isConclaveError } from '../index.js';
import { isAwaitingCredentials } from '../store/request/rejections.js';
import { oneLine, withAdvice } from './failure.js';
import { warn } from './io/printing.js';

/** The minimum interval between warnings with the same error code. */
const warningIntervalMs = 60_000;
const warnedAt = new Map<string, number>();

/** Returns whether a long-running command retries after this error. */
export function mayPass(error: unknown): error is ConclaveError {
  return (
    isAwaitingCredentials(error) ||
    isConclaveError(error, 'UNAVAILABLE', 'OUTCOME_UNKNOWN', 'RESOURCE_EXHAUSTED', 'SESSION_LOST')
  );
}

/** Reports an error after which the command continues, unless it has just reported one like it. */
export function warnRetrying(error: unknown): void {
  const code = isConclaveError(error) ? error.code : '';
  if (performance.now() - (warnedAt.get(code) ?? -Infinity) < warningIntervalMs) return;
  warnedAt.set(code, performance.now());
  warn(withAdvice(oneLine(error), 'retrying'));
}

/** Reports the outages that the library waits out, so that a wait or a watch does not stall silently. */
export function reportLibraryRetries(): void {
  subscribe('conclave:call-failed', (event) => {
    const { state, error } = event as DiagnosticEvents['conclave:call-failed'];
    // A worker reports the quota itself, with better advice than its maintenance.
    if (state === 'retrying' && mayPass(error) && !error.message.includes('NOSPACE')) warnRetrying(error);
  });
}

/** Repeats `attempt` with backoff while its error may pass. @throws a final error; the signal's reason */
export function retrying<T>(attempt: () => Promise<T>, signal: AbortSignal): Promise<T> {
  return pRetry(attempt, {
    signal,
    retries: Infinity,
    minTimeout: 500,
    maxTimeout: 2_000, // short, so that a new password is used soon; the transport limits the logins
    shouldRetry: ({ error }) => mayPass(error),
    onFailedAttempt: ({ error }) => {
      if (mayPass(error)) warnRetrying(error);
    },
  });
}
