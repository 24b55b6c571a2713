import type { Timer } from '../../../base/runtime.js';
import { whenAborted } from '../../../base/when-aborted.js';
import { type ClientContext, defaultDrainTimeoutMs } from '../../../core/context/client-context.js';
import type { DrainOptions } from '../../../core/context/drain.js';

/**
 * The longest grace period after the drain of a shutdown. The client closes 5 s after that drain, and the job
 * of a killed handler has to return to the queue before then.
 */
const afterDrainMs = 3_000;

/** Decides when the process of a handler that ignores its `signal` is killed. */
export class Grace {
  readonly #connection: ClientContext;
  readonly #options: DrainOptions;

  constructor(connection: ClientContext, options: DrainOptions) {
    this.#connection = connection;
    this.#options = options;
  }

  /**
   * Whether a shutdown is waiting for the handlers. As in the main process, they may then outlast the worker's
   * own `drainTimeoutMs`, which only aborts their `signal`.
   */
  get isExtended(): boolean {
    return this.#options.drain !== false && this.#connection.isShutdown(this.#connection.stopping.reason);
  }

  /**
   * Calls `kill` when the time of a running handler is up.
   *
   * @returns a function to call when the handler has finished
   */
  enforce(signal: AbortSignal, kill: () => void): () => void {
    const connection = this.#connection;
    const { drainTimeoutMs: graceMs = defaultDrainTimeoutMs } = this.#options;
    const timers: Timer[] = [];
    const killAfter = (delayMs: number): void => void timers.push(connection.runtime.setTimer(delayMs, kill));
    const forgetSignal = whenAborted(signal, () => {
      if (!this.isExtended || !connection.isShutdown(signal.reason)) killAfter(graceMs);
    });
    const forgetDrain = whenAborted(connection.drained, () => killAfter(Math.min(graceMs, afterDrainMs)));
    return () => {
      forgetSignal();
      forgetDrain();
      for (const timer of timers) timer.cancel();
    };
  }
}
