import type { Runtime } from '../../base/runtime.js';

/**
 * Tracks whether etcd serves writes. A write without a response does not prove the opposite: it may have been
 * aborted, lost, or given too short a timeout, and no other write may follow. A probe then decides.
 */
export class WriteHealth {
  readonly #runtime: Runtime;
  readonly #probeAfterMs: number;
  readonly #sendProbe: () => Promise<unknown>;
  /** When the first write was sent after the last one that etcd served. */
  #unservedSince: number | undefined;
  #isProbing = false;

  /** @param sendProbe sends a request that goes through the Raft log, as a write does */
  constructor(runtime: Runtime, timeoutMs: number, sendProbe: () => Promise<unknown>) {
    this.#runtime = runtime;
    // Ordinary writes are served sooner, and the probe's response still arrives before calls time out.
    this.#probeAfterMs = timeoutMs / 5;
    this.#sendProbe = sendProbe;
  }

  recordSent(): void {
    this.#unservedSince ??= this.#runtime.now();
  }

  recordServed(): void {
    this.#unservedSince = undefined;
  }

  /** Returns whether etcd has served a write since the latest one was sent. Starts a probe if that is overdue. */
  check(): boolean {
    if (this.#unservedSince === undefined) return true;
    if (!this.#isProbing && this.#runtime.now() - this.#unservedSince > this.#probeAfterMs)
      void this.#probe();
    return false;
  }

  async #probe(): Promise<void> {
    this.#isProbing = true;
    try {
      await this.#sendProbe();
      this.recordServed();
    } catch {
      if (this.#unservedSince !== undefined) this.#unservedSince = this.#runtime.now(); // delays the next probe
    }
    this.#isProbing = false;
  }
}
