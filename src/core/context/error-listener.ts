import { inOwnContext } from '../../base/callback-context.js';
import { Cancellation, whenAborted } from '../../base/cancellation.js';
import type { ClientContext } from './client-context.js';

/** A listener may await a `shutdown` that other code called. That cannot be detected, so the wait needs a limit. */
const defaultLimitMs = 60_000;

/**
 * Wraps the `onError` of a long-running call. An exception reaches the caller, and a rejection becomes a warning.
 * `close` and `shutdown` wait for the listener. The call itself must not, because the listener may await it.
 *
 * Call the wrapper as soon as the failed callback has ended, or the drain may finish in between.
 */
export function errorListener<Args extends unknown[]>(
  client: ClientContext,
  call: string,
  options: {
    readonly onError?: ((...args: Args) => unknown) | undefined;
    readonly drainTimeoutMs?: number | undefined;
  },
): ((...args: Args) => void) | undefined {
  const { onError, drainTimeoutMs = Infinity } = options;
  if (!onError) return undefined;
  const title = `${call}: onError`;
  const limitMs = drainTimeoutMs === Infinity ? defaultLimitMs : drainTimeoutMs;
  return (...args) => {
    const ended = new Cancellation();
    const end = (): void => ended.abort(undefined);
    const timeOut = (): void => {
      client.reporter.warn(`${title} did not finish within ${limitMs} ms, so the client closes without it.`);
      end();
    };
    const startTimer = (): void => {
      const timer = client.runtime.setTimer(limitMs, timeOut, { isLimit: true });
      whenAborted(ended, () => timer.cancel());
    };
    let result: unknown;
    try {
      result = client.tasks.runListener(() => inOwnContext(() => onError(...args)), title, ended);
    } finally {
      if (result === undefined) end();
    }
    void client.reporter.warnIfRejected(result, title).then(end);
    if (ended.aborted) return;
    whenAborted(ended, whenAborted(client.stopping, startTimer));
    for (const signal of [client.drained, client.closed]) whenAborted(ended, whenAborted(signal, end));
  };
}
