import { type Signal, whenAborted } from '../../base/cancellation.js';
import { isConclaveError } from '../../base/errors.js';
import { emitWarning } from '../../base/warnings.js';
import { isCutOffError } from '../../core/context/cut-off.js';

let isCutOffUncaught = false;

/**
 * Keeps an uncaught `ClosedError` from crashing a process that is shutting down on a signal. Closing a client
 * rejects its pending calls, and startup code rarely catches that. Idempotent.
 *
 * A permanent `uncaughtException` listener would also suppress Node's handling of every other error.
 */
export function surviveClosedErrors(): void {
  process.off('uncaughtExceptionMonitor', onUncaught).on('uncaughtExceptionMonitor', onUncaught);
}

/** Returns whether `surviveClosedErrors` has suppressed an error that kept work from starting or finishing. */
export function hasUncaughtCutOff(): boolean {
  return isCutOffUncaught;
}

function onUncaught(error: unknown): void {
  if (isCutOffError(error)) isCutOffUncaught = true;
  if (!isCausedByClose(error)) {
    if (!isConclaveError(error, 'OUTCOME_UNKNOWN', 'HOLD_LOST')) return;
    // Closing causes these too, but they mean that work was left half done.
    emitWarning(
      'shutdown: a call failed, and its error was not caught. To let it finish, return its promise from onDrain.',
      { error },
    );
    process.exitCode = 1;
  }
  process.once('uncaughtException', () => {});
}

function isCausedByClose(error: unknown): boolean {
  const cause = error instanceof Error && error.name === 'AbortError' ? error.cause : error;
  return isConclaveError(cause, 'SESSION_LOST')
    ? cause.reason === 'closed'
    : isConclaveError(cause, 'CLOSED');
}

const unfinished = new Set<Signal>();

/** Warns if the process exits before `closed` aborts. */
export function warnOfExitBefore(closed: Signal): void {
  if (unfinished.size === 0) process.on('exit', warnOfExit);
  unfinished.add(closed);
  whenAborted(closed, () => {
    unfinished.delete(closed);
    if (unfinished.size === 0) process.off('exit', warnOfExit);
  });
}

function warnOfExit(code: number): void {
  const warning = new Error(
    `shutdown: the process exited with code ${code} before the client had closed. Any running work was cut off, ` +
      'and its locks stay held until the lease expires. Unless a second signal forced the exit, check for a call ' +
      "of process.exit() in another signal listener, such as OpenTelemetry's, or in code that catches a ClosedError.",
  );
  // `emitWarning` waits for the next tick, which never comes.
  process.emit('warning', Object.assign(warning, { name: 'ConclaveWarning' }));
}
