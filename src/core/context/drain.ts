import { type Signal, whenAborted } from '../../base/cancellation.js';
import { isConclaveError } from '../../base/errors.js';
import { checkTimeout, raceSignal, settledWithin } from '../../base/wait.js';
import { type ClientContext, defaultDrainTimeoutMs } from './client-context.js';

/** The options that decide how a long-running call stops. */
export interface DrainOptions {
  readonly signal?: AbortSignal | undefined;
  readonly drain?: boolean | undefined;
  readonly drainTimeoutMs?: number | undefined;
}

/** @throws TypeError, RangeError */
export function checkDrainOptions({ drain, drainTimeoutMs }: DrainOptions, what: string): void {
  if (drainTimeoutMs !== undefined) checkTimeout(drainTimeoutMs, 'drainTimeoutMs');
  if (drain !== undefined && typeof drain !== 'boolean')
    throw new TypeError(
      `${what}: drain must be true or false, got ${String(drain)}. To set a time limit, use drainTimeoutMs.`,
    );
}

/** The two stages in which the callbacks of a long-running call are stopped. */
export interface StopSignals {
  /** Aborts when the callback should start nothing new. It becomes `hold.stopping`. */
  readonly stopping: Signal;
  /** Aborts when the callback should abandon its work. It becomes `hold.signal`. */
  readonly ending: Signal;
  /** If true, `close` leaves it to `ending` to interrupt the callback. */
  readonly outlastsClose: boolean;
}

/** Decides when a long-running call that was stopped interrupts its callbacks, and how long it waits. */
export class CallbackDrain implements StopSignals {
  readonly stopping: AbortSignal;
  readonly ending: AbortSignal;
  readonly outlastsClose: boolean;
  readonly #endingController = new AbortController();
  readonly #client: ClientContext;
  readonly #options: DrainOptions;

  /**
   * @param stopping aborts when the call stops, for any reason
   * @param callbacks `finite` callbacks return without being asked to, so a shutdown lets them finish unless
   *   the caller passed `drain: false`
   */
  constructor(
    client: ClientContext,
    stopping: AbortSignal,
    options: DrainOptions & { readonly callbacks: 'finite' | 'endless' },
  ) {
    this.stopping = stopping;
    this.ending = this.#endingController.signal;
    this.outlastsClose = options.drain === true;
    this.#client = client;
    this.#options = options;
    whenAborted(stopping, () => {
      const { drain = options.callbacks === 'finite' && client.isShutdown(stopping.reason) } = options;
      if (!drain) this.#interrupt();
    });
  }

  /**
   * Waits for the callbacks after `stopping` has aborted, and interrupts those that are still running when
   * the time is up. A shutdown has its own time limit, which replaces the default of the call.
   */
  async wait(finished: Promise<unknown>): Promise<void> {
    const client = this.#client;
    const { signal, drain } = this.#options;
    const defaultMs = client.isShutdown(this.stopping.reason) ? Infinity : defaultDrainTimeoutMs;
    const { drainTimeoutMs = defaultMs } = this.#options;
    const interrupt = (): void => this.#interrupt();
    const forgetClient = whenAborted(client.drained, interrupt);
    const forgetCaller = signal && !drain ? whenAborted(signal, interrupt) : undefined;
    const draining = raceSignal(finished, client.closed);
    if (drainTimeoutMs === Infinity) await draining.catch(() => {});
    else await settledWithin(client.runtime, draining, drainTimeoutMs);
    forgetClient();
    forgetCaller?.();
    interrupt();
  }

  #interrupt(): void {
    this.#endingController.abort(this.stopping.reason);
  }
}

/** Checks whether a callback threw because it reacted to `stopping`, or because its client is closing. */
export function isCausedByDrain(error: unknown, stopping: Signal): boolean {
  if (!stopping.aborted) return false;
  const { reason } = stopping as { reason: unknown };
  const cause = error instanceof Error && error.name === 'AbortError' ? error.cause : undefined;
  // Each client stops with its own `ClosedError`, and a callback may watch the signal of any of them.
  return [error, cause].some((each) => each === reason || isConclaveError(each, 'CLOSED'));
}
