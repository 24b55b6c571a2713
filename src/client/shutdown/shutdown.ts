import { Cancellation, whenAborted } from '../../base/cancellation.js';
import { systemRuntime } from '../../base/runtime.js';
import { checkOptions, checkTimeout, raceSignal } from '../../base/wait.js';
import type { ClientContext } from '../../core/context/client-context.js';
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

  /** Names the holds that keep a drain without a timeout waiting, because nothing else ever would. */
  warnIfHoldsRemain(): void {
    const client = this.#client;
    const check = (): void => {
      forget();
      const holds = unreleasedHolds(client);
      if (holds.length === 0) this.warnIfHoldsRemain();
      else
        client.reporter.warn(
          `shutdown: still waiting, without a timeout, for ${listOf(holds)}. ${holdAdvice}`,
        );
    };
    const timer = client.runtime.setTimer(defaultDrainTimeoutMs, check, { background: true });
    const forget = whenAborted(this.#ended, () => timer.cancel());
  }

  /**
   * Calls `close` when no callback is running and no hold is open, or when the timeout of any caller has elapsed.
   * The last check and the call share a turn, because work that started in between would be interrupted. `close`
   * aborts the remaining work, and so runs the rest of the sequence.
   */
  async finish(timeoutMs: number, close: (cleanupMs: number) => Promise<void>): Promise<void> {
    const client = this.#client;
    const ended = this.#ended;
    const timeOut = (): void => {
      const callbacks = client.tasks.runningCallbacks();
      const holds = unreleasedHolds(client);
      if (callbacks.length + holds.length > 0 && !ended.aborted)
        client.reporter.warn(timeoutMessage(callbacks, holds, timeoutMs));
      ended.abort(undefined);
    };
    const times = stopTimes.shutdown(timeoutMs);
    const sequence = new StopSequence(client.runtime, times);
    whenAborted(sequence.aborted, timeOut);
    // Check only after waiting, because an `onDrain` may still be added in the turn of this call.
    do await raceSignal(client.tasks.untilWorkEnds(), ended).catch(() => {});
    while (!ended.aborted && client.tasks.hasWork());
    sequence.end();
    ended.abort(undefined);
    return close(times.cleanupMs);
  }

  /** @throws the first error of an `onDrain` */
  throwIfFailed(): void {
    if (this.#failure) throw this.#failure.error;
  }
}

function unreleasedHolds({ tasks }: ClientContext): string[] {
  return tasks.openHolds().flatMap(({ title, isReleasing }) => (isReleasing ? [] : title));
}

const holdAdvice =
  'A shutdown waits for each hold from acquire() or receive(), so release or settle it before shutdown() returns, ' +
  'not afterward. If the process keeps a lock for its whole life, release it when `stopping` aborts, or use an election.';

function timeoutMessage(callbacks: readonly string[], holds: readonly string[], timeoutMs: number): string {
  const sentences = [
    `shutdown: aborting work that did not finish within ${timeoutMs} ms: ${listOf([...callbacks, ...holds])}.`,
    callbacks.length > 0
      ? 'Raise drainTimeoutMs, or make long callbacks return when their `stopping` signal aborts.'
      : 'If the work needs longer, raise drainTimeoutMs.',
  ];
  if (callbacks.includes('onDrain'))
    sentences.push('onDrain must not wait for open streams, or for close() or shutdown().');
  if (holds.length > 0) sentences.push(holdAdvice);
  return sentences.join(' ');
}

const maxListed = 5;

function listOf(all: readonly string[]): string {
  const titles = [...new Set(all)];
  const more = titles.length > maxListed ? ` and ${titles.length - maxListed} more` : '';
  return titles.slice(0, maxListed).join(', ') + more;
}
