import type { Runtime } from '../../base/runtime.js';

/** A stream whose caller has left. It discards what it receives until it is reset or ends. */
export interface AbandonedStream {
  /** Returns whether the stream still waits for the server's stream limit, so that a reset sends nothing. */
  isQueued(): boolean;
  reset(): void;
}

/**
 * How many resets a connection may send in a burst, and then per second. Servers built on nghttp2, such as
 * Node's, close the connection after 1,000 resets plus 33 per second. Node's client closes it after 10,000 plus
 * 330 per second of the headers and trailers that cross a reset, and has no option to change that.
 */
export const resetBurst = 500;
const resetsPerSecond = 30;
const resetEveryMs = 1_000 / resetsPerSecond;

/** How long a stream may wait for its reset before the connection counts as clogged. */
const maxWaitMs = 1_000;

/**
 * Limits the rate of stream resets on one connection, because too many would close it, and fail all other calls.
 *
 * A stream that has to wait usually ends first, with its response. The oldest stream is reset next, because it
 * most likely hangs or has a large response.
 */
export class ResetPacer {
  readonly #runtime: Runtime;
  readonly #onClogged: () => void;
  /** The time at which each stream was abandoned, oldest first. */
  readonly #waiting = new Map<AbandonedStream, number>();
  #tokens = resetBurst;
  #refilledAt: number;
  #isScheduled = false;

  /**
   * @param onClogged called while abandoned streams neither end nor can be reset in time. They occupy the
   *   server, so new calls need a new connection.
   */
  constructor(runtime: Runtime, onClogged: () => void) {
    this.#runtime = runtime;
    this.#onClogged = onClogged;
    this.#refilledAt = runtime.now();
  }

  /** Resets the stream now if the rate allows it, and otherwise later. */
  add(stream: AbandonedStream): void {
    if (this.#waiting.size === 0 && this.#tryTakeToken()) return stream.reset();
    this.#waiting.set(stream, this.#runtime.now());
    this.#schedule();
  }

  /** Forgets a stream that has closed. */
  remove(stream: AbandonedStream): void {
    this.#waiting.delete(stream);
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    const options = { background: true, isLimit: true };
    this.#runtime.setTimer(resetEveryMs, () => this.#resetWaiting(), options);
  }

  #resetWaiting(): void {
    this.#isScheduled = false;
    // Queued streams go first and only here. Node sends what it can before each reset, which would include a
    // stream that was just opened, or one that an earlier reset made room for.
    for (const stream of this.#waiting.keys()) if (stream.isQueued()) this.#reset(stream);
    for (const [stream, abandonedAt] of this.#waiting) {
      if (this.#tryTakeToken()) {
        this.#reset(stream);
        continue;
      }
      if (this.#runtime.now() - abandonedAt > maxWaitMs) this.#onClogged();
      return this.#schedule();
    }
  }

  #reset(stream: AbandonedStream): void {
    this.#waiting.delete(stream);
    stream.reset();
  }

  #tryTakeToken(): boolean {
    const now = this.#runtime.now();
    this.#tokens = Math.min(resetBurst, this.#tokens + (now - this.#refilledAt) / resetEveryMs);
    this.#refilledAt = now;
    if (this.#tokens < 1) return false;
    this.#tokens--;
    return true;
  }
}
