import { report } from './diagnostics.js';
import { summarizeError, summaryText } from './error-summary.js';

/** Wraps the error behind a warning, because any value can be thrown, including undefined. */
export interface WarningCause {
  readonly error: unknown;
}

const maxRemembered = 1_000;
const emitted = new Set<string>();

/**
 * Emits a process warning of type `ConclaveWarning`, for a problem that no caller would learn of otherwise. A
 * warning that belongs to a client goes through its `Reporter`.
 */
export function emitWarning(message: string, cause?: WarningCause): void {
  report('conclave:warning', () => ({ message, ...cause }));
  process.emitWarning(message, {
    type: 'ConclaveWarning',
    ...(cause && { detail: summaryText(summarizeError(cause.error)) }),
  });
}

/**
 * Warns once per process and key. Use it for a call that is accepted although it is probably a mistake.
 *
 * @param key identifies the mistake. It must not contain values that differ from call to call.
 */
export function warnOnce(message: string, key: string = message): void {
  if (emitted.has(key) || emitted.size >= maxRemembered) return;
  emitted.add(key);
  emitWarning(message);
}
