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
  if (process.listenerCount(signal) === 1) process.exit(128 + constants.signals[signal]);
}

/** Warns once if this is a worker thread, where Node accepts signal listeners but never calls them. */
export function warnIfInThread(caller: string, advice: string): void {
  if (isMainThread) return;
  warnOnce(
    `${caller}: a worker thread receives no signals, so SIGTERM will cut off running work and leave its ` +
      `locks held. Handle the signal in the main thread, and have this thread ${advice}.`,
  );
}
