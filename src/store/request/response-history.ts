import type { Clock } from '../../base/runtime.js';

/** Records how etcd has responded to the requests of one connection, for timeout messages. */
export class ResponseHistory {
  /** Why the latest attempt of any call failed. Undefined after a response. */
  lastFailure: string | undefined;
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  readonly #calls: { readonly isEmpty: boolean };
  #respondedAt = -Infinity;
  /** When the first request was sent after the latest response. */
  #sentAt: number | undefined = -Infinity;

  /** @param calls the calls in flight */
  constructor(clock: Clock, timeoutMs: number, calls: { readonly isEmpty: boolean }) {
    this.#clock = clock;
    this.#timeoutMs = timeoutMs;
    this.#calls = calls;
  }

  recordSent(sentAt: number): void {
    this.#sentAt ??= sentAt;
  }

  recordResponse(): void {
    this.#respondedAt = this.#clock.now();
    this.#sentAt = undefined;
    this.lastFailure = undefined;
  }

  /** Describes the responses during the last `waitedMs`, for a call that is waiting for one. */
  describe(waitedMs: number): string {
    const agoMs = Math.round(this.#clock.now() - this.#respondedAt);
    return this.#outage(waitedMs) ?? `etcd responded ${agoMs} ms ago, but the call had not finished`;
  }

  /** Like `describe`, for a call that may have needed no response. Undefined unless requests are failing or late. */
  describeOutage(waitedMs: number): string | undefined {
    return this.#calls.isEmpty && !this.lastFailure ? undefined : this.#outage(waitedMs);
  }

  #outage(waitedMs: number): string | undefined {
    const failure = this.lastFailure;
    if (failure?.startsWith('etcdserver:')) return `etcd responded with an error (${failure})`;
    const silentMs = Math.min(waitedMs, this.#clock.now() - (this.#sentAt ?? this.#respondedAt));
    // Once a call has had a response, an ordinary round trip cannot take up more than half of its time.
    if (!failure && silentMs <= Math.min(waitedMs, this.#timeoutMs) / 2) return undefined;
    return `etcd has not responded for ${Math.round(silentMs)} ms${failure ? ` (${failure})` : ''}`;
  }
}
