import { constants } from 'node:os';
import { isMainThread } from 'node:worker_threads';
import { warnOnce } from './warnings.js';

/**
 * Returns whether the signal is a SIGUSR2 that requests a heap snapshot or a diagnostic report from Node.
 * Call it when the signal arrives, because an application can enable reports at any time.
 */
export function isDiagnosticSignal(signal: NodeJS.Signals): boolean {
  if (signal !== 'SIGUSR2') return false;
  if (process.report.reportOnSignal && process.report.signal === signal) return true;
  // No API exposes `--heapsnapshot-signal`, which can come from an argument, a variable or a config file.
  return process.listeners(signal).some(({ name }) => name === 'doWriteHeapSnapshot');
}

/** The state that all copies of `signal-exit` 3 or 4 share. Each copy that is in use has one listener per signal. */
type SignalExitEmitter = { readonly count?: number } | undefined;

/**
 * Returns whether a listener besides the caller's will handle the signal. The listeners of `signal-exit`, which many
 * libraries load, do not count: they act only if there is no other listener.
 */
export function hasOtherListener(signal: NodeJS.Signals): boolean {
  const v3 = Reflect.get(process, '__signal_exit_emitter__') as SignalExitEmitter;
  const v4 = Reflect.get(globalThis, Symbol.for('signal-exit emitter')) as SignalExitEmitter;
  return process.listenerCount(signal) > 1 + (v3?.count ?? 0) + (v4?.count ?? 0);
}

/** Returns the status that a shell reports for a process that the signal terminated. */
export function statusOf(signal: NodeJS.Signals): number {
  return 128 + constants.signals[signal];
}

/**
 * Calls the `exit` listeners, and terminates the process by the signal. Where that is impossible, as for PID 1 of a
 * container or on Windows, the process exits with the signal's status.
 */
export function exitBySignal(signal: NodeJS.Signals): never {
  process.exitCode = statusOf(signal);
  process.emit('exit', process.exitCode);
  process.removeAllListeners('exit').removeAllListeners(signal);
  if (process.pid !== 1 && process.platform !== 'win32') process.kill(process.pid, signal);
  process.exit();
}

/**
 * Makes PID 1 of a container exit on these signals while they have no other listener. The kernel terminates
 * any other process in that case, but drops the signal for PID 1.
 */
export function exitAsPid1On(signals: readonly NodeJS.Signals[]): void {
  if (process.pid !== 1) return;
  for (const signal of signals) process.off(signal, exitIfUnhandled).prependListener(signal, exitIfUnhandled);
}

/** The listener that `exitAsPid1On` adds. */
export function exitIfUnhandled(signal: NodeJS.Signals): void {
  if (!hasOtherListener(signal)) process.exit(statusOf(signal));
}

/** Warns once if this is a worker thread, where Node accepts signal listeners but never calls them. */
export function warnIfInThread(caller: string, advice: string): void {
  if (isMainThread) return;
  warnOnce(
    `${caller}: a worker thread receives no signals, so SIGTERM will cut off running work and leave its ` +
      `locks held. Handle the signal in the main thread, and have this thread ${advice}.`,
  );
}
