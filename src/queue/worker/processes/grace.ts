import { whenAborted } from '../../../base/cancellation.js';
import type { Timer } from '../../../base/runtime.js';
import type { ClientContext } from '../../../core/context/client-context.js';
import type { DrainOptions } from '../../../core/context/drain.js';
import { abortTimeoutMs, defaultDrainTimeoutMs } from '../../../core/session/stop-sequence.js';

/**
 * The longest grace period after the drain of a shutdown. The client closes `abortTimeoutMs` after that drain, and
 * the job of a killed handler has to return to the queue before then.
 */
const afterDrainMs = abortTimeoutMs - 2_000;

/** Decides when the process of a handler that ignores its `signal` is killed. */
export class Grace {
  readonly #client: ClientContext;
  readonly #options: DrainOptions;

  constructor(client: ClientContext, options: DrainOptions) {
    this.#client = client;
    this.#options = options;
  }

  /**
   * Whether a shutdown is waiting for the handlers. As in the main process, they may then outlast the worker's
   * own `drainTimeoutMs`, which only aborts their `signal`.
   */
  get isExtended(): boolean {
    return this.#options.drain !== false && this.#client.isShutdown(this.#client.stopping.reason);
  }

  /**
   * Calls `kill` when the time of a running handler is up.
   *
   * @returns a function to call when the handler has finished
   */
  enforce(signal: AbortSignal, kill: () => void): () => void {
    const client = this.#client;
    const { drainTimeoutMs: graceMs = defaultDrainTimeoutMs } = this.#options;
    const timers: Timer[] = [];
    const killAfter = (delayMs: number): void => {
      timers.push(client.runtime.setTimer(delayMs, kill));
    };
    const forgetSignal = whenAborted(signal, () => {
      const isAwaitedByShutdown = this.isExtended && client.isShutdown(signal.reason);
      if (!isAwaitedByShutdown) killAfter(graceMs);
    });
    const forgetDrain = whenAborted(client.drained, () => killAfter(Math.min(graceMs, afterDrainMs)));
    return () => {
      forgetSignal();
      forgetDrain();
      for (const timer of timers) timer.cancel();
    };
  }
}
