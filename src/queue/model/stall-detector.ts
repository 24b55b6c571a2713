import { untilAborted } from '../../base/cancellation.js';
import { weakMemo } from '../../base/collections.js';
import type { Runtime, Timer } from '../../base/runtime.js';
import type { ClientContext } from '../../core/context/client-context.js';

const tickMs = 1_000;
/** A longer time between two ticks is a stall. */
const maxGapMs = 1.25 * tickMs;
/** The number of ticks for which a stall is remembered, while the events that it held up arrive. */
const ticksKept = 3;

/** Detects that the process was blocked or paused, with one timer for all queues of a client. */
export class StallDetector {
  static readonly #ofClient = weakMemo(({ runtime }: ClientContext) => new StallDetector(runtime));
  readonly #runtime: Runtime;
  readonly #users = new Set<AbortSignal>();
  #ticks: readonly number[] = [];
  #timer: Timer | undefined;

  /** Returns the client's detector, which runs at least until the signal aborts. */
  static of(client: ClientContext, signal: AbortSignal): StallDetector {
    const detector = StallDetector.#ofClient(client);
    if (!detector.#users.has(signal)) void detector.#runUntil(signal);
    return detector;
  }

  private constructor(runtime: Runtime) {
    this.#runtime = runtime;
  }

  /** How long a stall may have held up an event that arrives now. It is 0 without a recent stall. */
  get maxLagMs(): number {
    const now = this.#runtime.now();
    const stalledAt = this.#ticks.find((at, i) => (this.#ticks[i + 1] ?? now) - at > maxGapMs);
    return now - (stalledAt ?? now);
  }

  async #runUntil(signal: AbortSignal): Promise<void> {
    if (this.#users.add(signal).size === 1) this.#tick();
    await untilAborted(signal);
    this.#users.delete(signal);
    if (this.#users.size > 0) return;
    this.#timer?.cancel();
    this.#ticks = [];
  }

  #tick(): void {
    this.#ticks = [...this.#ticks, this.#runtime.now()].slice(-ticksKept);
    this.#timer = this.#runtime.setTimer(tickMs, () => this.#tick(), {
      background: true,
      isFaultCheck: true,
    });
  }
}
