import { whenAborted } from '../../base/cancellation.js';
import {
  exitAsPid1On,
  exitBySignal,
  exitIfUnhandled,
  hasOtherListener,
  isDiagnosticSignal,
  warnIfInThread,
} from '../../base/process-signals.js';
import { systemRuntime } from '../../base/runtime.js';
import { surviveClosedErrors, warnOfExitBefore } from '../../client/shutdown/exit.js';
import { duplicateMs, defaultSignals as signals } from '../../client/shutdown/signals.js';

/**
 * The shutdown functions of all applications in this process. They share one signal listener. With one
 * listener each, every application would see the others' listeners and leave the signal to them.
 */
const shutdowns = new Map<AbortSignal, () => Promise<void>>();

/** Keeps PID 1 from losing a signal that arrives before `beforeFatalSignal` is called. */
export function exitOnEarlySignal(): void {
  if (shutdowns.size === 0) exitAsPid1On(signals);
}

/**
 * Runs `shutDown` before the process exits on a signal that has no other listener. Another signal, at least a
 * second later, terminates the process immediately.
 *
 * `shutdownOnSignals` does not fit here. It would close the client while the listener of
 * `enableShutdownHooks` still runs hooks that need it, and it does not always exit by the signal, as Nest does.
 *
 * @param closed unregisters `shutDown` when it aborts
 */
export function beforeFatalSignal(shutDown: () => Promise<void>, closed: AbortSignal): void {
  warnIfInThread('ConclaveModule', 'await app.close(). To silence this warning, pass handleSignals: false');
  // Prepend the listener, so that it can count `once` listeners before they are removed.
  if (shutdowns.size === 0) for (const signal of signals) process.prependListener(signal, onSignal);
  for (const signal of signals) process.off(signal, exitIfUnhandled);
  shutdowns.set(closed, shutDown);
  whenAborted(closed, () => {
    shutdowns.delete(closed);
    if (shutdowns.size === 0) stopListening();
  });
}

function onSignal(signal: NodeJS.Signals): void {
  if (isDiagnosticSignal(signal)) return;
  for (const closed of shutdowns.keys()) warnOfExitBefore(closed);
  if (hasOtherListener(signal)) {
    process.off(signal, onSignal); // other libraries also exit only if they are the last listener
    return;
  }
  // In this order, because a duplicate would terminate the process while the signal has no listener.
  ignoreDuplicates(signal);
  exitAsPid1On(signals);
  stopListening();
  surviveClosedErrors();
  void Promise.allSettled([...shutdowns.values()].map((shutDown) => shutDown())).then(() =>
    exitBySignal(signal),
  );
}

function ignoreDuplicates(signal: NodeJS.Signals): void {
  const ignore = (): void => {};
  process.on(signal, ignore);
  systemRuntime.setTimer(duplicateMs, () => process.off(signal, ignore), { background: true });
}

function stopListening(): void {
  for (const signal of signals) process.off(signal, onSignal);
}
