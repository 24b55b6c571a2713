import { Cancellation, whenAborted } from '../../base/cancellation.js';
import { systemRuntime } from '../../base/runtime.js';
import { checkOptions, checkTimeout, raceSignal } from '../../base/wait.js';
import type { ClientContext, CloseOptions } from '../../core/context/client-context.js';
import { defaultDrainTimeoutMs, StopSequence, stopTimes } from '../../core/session/stop-sequence.js';
import { warnOfExitBefore } from './exit.js';
import { untilServersClose } from './servers.js';

export interface ShutdownOptions {
  /** How long running work may take to finish before it is aborted, in milliseconds. @default 10000 */
  readonly drainTimeoutMs?: number | undefined;
  /**
   * Called when the drain starts, to stop the other sources of work. The client stays usable until the
   * returned promise settles. If the result is a Node server, as with `() => server`, the drain closes
   * it and waits for its last connection. An array may contain several servers and promises.
   */
  readonly onDrain?: (() => unknown) | undefined;
}

export const shutdownOptions: readonly (keyof ShutdownOptions)[] = ['drainTimeoutMs', 'onDrain'];

/** @throws TypeError, RangeError */
export function checkShutdownOptions(options: ShutdownOptions, what: string): void {
  checkOptions(options, shutdownOptions, what);
  const { drainTimeoutMs = defaultDrainTimeoutMs, onDrain } = options;
  checkTimeout(drainTimeoutMs, `${what}: drainTimeoutMs`);
  if (onDrain !== undefined && typeof onDrain !== 'function')
    throw new TypeError(`${what}: onDrain must be a function, such as () => server`);
}

/** The first stage of a shutdown, in which the client takes no new work but still serves all other calls. */
export class ClientDrain {
  readonly #client: ClientContext;
  #ended = new Cancellation();
  #failure: { readonly error: unknown } | undefined;

  constructor(client: ClientContext) {
    this.#client = client;
  }

  /** Starts the drain unless it has started, and makes it wait for `onDrain`. */
  start(onDrain: ShutdownOptions['onDrain']): void {
    // A simulated client may never close.
    if (this.#client.runtime === systemRuntime) warnOfExitBefore(this.#client.closed);
    this.#client.startDrain();
    if (!onDrain) return;
    // It is too late to keep the client open, but the caller still relies on `onDrain` being awaited.
    if (this.#ended.aborted) this.#ended = new Cancellation();
    const run = async (): Promise<void> => untilServersClose(onDrain());
    this.#client.runCallback(run, 'onDrain').catch((error: unknown) => {
      this.#failure ??= { error };
    });
  }

  /**
   * Calls `close` when no callback is running, or when the timeout of any caller has elapsed. The last check
   * and the call share a turn, because a callback that started in between would be interrupted. `close` aborts
   * the remaining callbacks, and so runs the rest of the sequence.
   */
  async finish(timeoutMs: number, close: (options: CloseOptions) => Promise<void>): Promise<void> {
    const client = this.#client;
    const ended = this.#ended;
    const timeOut = (): void => {
      const running = client.tasks.runningCallbacks();
      if (running.length > 0 && !ended.aborted) client.reporter.warn(timeoutMessage(running, timeoutMs));
      ended.abort(undefined);
    };
    const times = stopTimes.shutdown(timeoutMs);
    const sequence = new StopSequence(client.runtime, times);
    whenAborted(sequence.aborted, timeOut);
    // Check only after waiting, because an `onDrain` may still be added in the turn of this call.
    do await raceSignal(client.tasks.untilCallbacksEnd(), ended).catch(() => {});
    while (!ended.aborted && client.tasks.runningCallbacks().length > 0);
    sequence.end();
    ended.abort(undefined);
    return close({ drainTimeoutMs: times.cleanupMs });
  }

  /** @throws the first error of an `onDrain` */
  throwIfFailed(): void {
    if (this.#failure) throw this.#failure.error;
  }
}

const maxListed = 5;

function timeoutMessage(running: readonly string[], timeoutMs: number): string {
  const titles = [...new Set(running)];
  const more = titles.length > maxListed ? ` and ${titles.length - maxListed} more` : '';
  return (
    `shutdown: aborting work that did not finish within ${timeoutMs} ms: ${titles.slice(0, maxListed).join(', ')}${more}. ` +
    'Raise drainTimeoutMs, or make long callbacks return when their `stopping` signal aborts.' +
    (titles.includes('onDrain')
      ? ' onDrain must not wait for open streams, or for close() or shutdown().'
      : '')
  );
}
