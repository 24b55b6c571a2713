import { constants } from 'node:os';
import { whenAborted } from '../base/when-aborted.js';

const signals = ['SIGTERM', 'SIGINT'] as const;
/**
 * The shutdown functions of all applications in this process. They share one signal listener. With one
 * listener each, every application would see the others' listeners and leave the signal to them.
 */
const shutdowns = new Set<() => Promise<void>>();

/**
 * Runs `shutDown` before the process exits on a signal that has no other listener. A second signal terminates
 * the process immediately.
 *
 * @param unregisterSignal unregisters `shutDown` when it aborts
 */
export function beforeFatalSignal(shutDown: () => Promise<void>, unregisterSignal: AbortSignal): void {
  // Prepend the listener, so that it can count `once` listeners before they are removed.
  if (shutdowns.size === 0) for (const signal of signals) process.prependListener(signal, onSignal);
  shutdowns.add(shutDown);
  whenAborted(unregisterSignal, () => {
    shutdowns.delete(shutDown);
    if (shutdowns.size === 0) stopListening();
  });
}

function onSignal(signal: NodeJS.Signals): void {
  // Remove this listener first, because other libraries also exit only if they are the last listener.
  process.off(signal, onSignal);
  if (process.listenerCount(signal) > 0) return;
  stopListening();
  void Promise.allSettled([...shutdowns].map((shutDown) => shutDown())).then(() => {
    // PID 1 in a container is not terminated by a signal's default action.
    if (process.pid === 1) process.exit(128 + constants.signals[signal]);
    process.kill(process.pid, signal);
  });
}

function stopListening(): void {
  for (const signal of signals) process.off(signal, onSignal);
}
