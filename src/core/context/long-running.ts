import type { CallMonitor } from '../../base/call-failures.js';
import type { ErrorCode } from '../../base/errors.js';
import { isAwaitingCredentials } from '../../store/request/rejections.js';
import type { ClientContext } from './client-context.js';
import { isTransient } from './is-transient.js';

/** The minimum interval at which `onError` gets an error that recurs until an operator intervenes. */
export const repeatedErrorMs = 60_000;

/**
 * Decides whether a long-running call retries after an error, or ends. The third kind of error, a faulty
 * endpoint, does not get here, because the store fails over. docs/reference/errors.md lists the kinds.
 *
 * @param others see `isTransient`
 */
export function mayPass(client: ClientContext, error: unknown, ...others: readonly ErrorCode[]): boolean {
  return isAwaitingCredentials(error) || isTransient(client, error, ...others);
}

interface LongRunningCall {
  readonly title: string;
  /** Gets the rejected credentials among the errors that the monitor receives. See `errorListener`. */
  readonly onError?: ((error: unknown) => void) | undefined;
}

/** Runs a call that lasts until it is stopped, so that its errors appear in `health`. */
export function runMonitored(
  { failures, runtime }: ClientContext,
  { title, onError }: LongRunningCall,
  body: (monitor: CallMonitor) => Promise<void>,
): Promise<void> {
  let reportedAt = -Infinity;
  return failures.run(title, (monitor) =>
    body({
      ...monitor,
      retrying(error, delayMs) {
        monitor.retrying(error, delayMs);
        if (!isAwaitingCredentials(error) || runtime.now() - reportedAt < repeatedErrorMs) return;
        reportedAt = runtime.now();
        onError?.(error);
      },
    }),
  );
}
