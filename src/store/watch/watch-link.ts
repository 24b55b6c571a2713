import { fixedIn, isAtLeast } from '../../base/etcd-versions.js';
import type { Runtime, Timer } from '../../base/runtime.js';
import type { StoreContext } from '../request/context.js';
import { isDenied } from '../request/rejections.js';
import type { Header } from '../model/results.js';
import type { Stream, WatchCommand, WatchMessage, WatchRequest } from '../transport.js';
import { noWatchId, type Watch } from './watch.js';

/**
 * Limits the creations in flight. A reconnect may re-create thousands of watches, and lease renewals must not
 * queue behind all of them.
 */
const maxPendingCreates = 500;
/**
 * Progress is requested once the stream is this many revisions behind the cluster, so that idle watches can
 * resume from a recent revision. To reopen a watch, etcd scans everything since its start revision, which
 * blocks writes.
 */
const maxLagRevisions = 10_000n;
/**
 * How long an idle watch may lag behind the cluster. If the revisions in between are compacted, it is
 * impossible to tell whether the watch missed events.
 */
const staleMs = 60_000;
/** How long a probe may go unanswered before the next step of its escalation. */
const followUpMs = 250;

export interface WatchLinkOptions {
  readonly endpoint: string;
  /** How long the stream may be idle before it is probed. */
  readonly heartbeatMs: number;
  /** Returns how long the stream may take to respond to a probe. */
  readonly probeTimeoutMs: () => number;
  /** Returns a request that creates a probe watch, or undefined if nothing is being watched. */
  readonly nextProbe: () => WatchRequest | undefined;
  readonly onSilence: (silentMs: number) => void;
}

/**
 * A watch stream to one endpoint, with its heartbeat.
 *
 * An idle stream is probed with a progress request. Starting with 3.4.38, 3.5.22 and 3.6.2, etcd ignores that
 * request while any watch is waiting for a future revision, which happens after each reconnect to an idle
 * cluster. Every version responds to the creation and cancellation of a watch, so the fallback is to
 * alternate between creating and canceling a probe watch. If that gets no response either, the member is
 * reported to `Failover`, which can tell a dead member from a slow stream long before the stream times out.
 */
export class WatchLink {
  stream: Stream<WatchCommand> = { send: () => {}, close: () => {} };
  readonly #context: StoreContext;
  readonly #runtime: Runtime;
  readonly #options: WatchLinkOptions;
  readonly #closed = new AbortController();
  /** The watches to create once earlier creations are acknowledged. */
  readonly #waiting = new Set<Watch>();
  /** The ids of the creations in flight, in the order sent. */
  readonly #pendingCreates = new Set<bigint>();
  #timer: Timer | undefined;
  /** Escalates a probe that gets no prompt response. */
  #followUp: Timer | undefined;
  #lastMessageAt: number;
  #lastRevision = 0n;
  /** Whether a progress request was ignored at `#lastRevision`, so that another would be ignored too. */
  #ignoresProgress = false;
  #pendingProbe: { readonly at: number; readonly revision: bigint } | undefined;
  /** The id of the probe watch, until the next probe cancels it. */
  #probeWatchId: bigint | undefined;
  /**
   * Whether this member sends a progress notification only after all earlier events. Undefined until it is
   * needed.
   */
  #isInOrder: boolean | undefined;
  /** The revision up to which all events have been received. */
  #progress = 0n;
  #progressAt: number;

  constructor(context: StoreContext, options: WatchLinkOptions) {
    this.#context = context;
    this.#runtime = context.runtime;
    this.#options = options;
    this.#lastMessageAt = context.runtime.now();
    this.#progressAt = this.#lastMessageAt;
  }

  get endpoint(): string {
    return this.#options.endpoint;
  }

  create(watch: Watch): void {
    this.#waiting.add(watch);
    this.#createNext();
  }

  cancel(watch: Watch): void {
    if (!this.#waiting.delete(watch)) this.stream.send({ kind: 'cancel', watchId: watch.id });
  }

  #createNext(): void {
    for (const watch of this.#waiting) {
      if (this.#pendingCreates.size >= maxPendingCreates) return;
      this.#waiting.delete(watch);
      this.#pendingCreates.add(watch.id);
      this.stream.send(watch.createCommand());
    }
  }

  /**
   * Returns the id of the creation that a message responds to. etcd omits the id when it rejects a creation,
   * but it responds in order.
   */
  acknowledgeCreate({ watchId, canceled }: WatchMessage): bigint {
    // Look up the oldest id only if necessary, because that is slow on a Set whose first element is deleted
    // repeatedly.
    const id = watchId === noWatchId ? this.#oldestPendingCreate() : watchId;
    this.#pendingCreates.delete(id);
    if (canceled && id === this.#probeWatchId) this.#probeWatchId = undefined; // there is nothing to cancel
    this.#createNext();
    return id;
  }

  #oldestPendingCreate(): bigint {
    const [oldest = noWatchId] = this.#pendingCreates;
    return oldest;
  }

  /**
   * Records that a message arrived.
   *
   * @returns whether a probe was pending
   */
  recordMessage(header: Header): boolean {
    const { highWater } = this.#context;
    highWater.observe(header);
    const pendingProbe = this.#pendingProbe;
    this.#lastMessageAt = this.#runtime.now();
    this.#pendingProbe = undefined;
    if (pendingProbe) this.#followUp?.cancel();
    if (header.revision !== this.#lastRevision) this.#ignoresProgress = false;
    this.#lastRevision = header.revision;
    // The stream was idle for a second before the probe, so the member should have reached the revision that
    // was known when the probe was sent. (A compaction message has no revision.)
    if (pendingProbe && header.revision !== 0n && header.revision < pendingProbe.revision)
      highWater.onStaleResponse();
    return pendingProbe !== undefined;
  }

  /**
   * Records a progress notification.
   *
   * @returns whether all events up to that revision have been received
   */
  progressed(revision: bigint): boolean {
    this.#ignoresProgress = false;
    if (!this.#isInOrder) return false;
    this.#progress = revision;
    this.#progressAt = this.#runtime.now();
    return true;
  }

  startHeartbeat(): void {
    const { heartbeatMs } = this.#options;
    const dueAt = this.#runtime.now() + heartbeatMs;
    const beat = (): void => this.#beat(dueAt);
    this.#timer = this.#runtime.setTimer(heartbeatMs, beat, {
      background: true,
      isLimit: true,
      isFaultCheck: true,
    });
  }

  close(): void {
    this.#timer?.cancel();
    this.#followUp?.cancel();
    this.#closed.abort();
    this.stream.close();
  }

  #beat(dueAt: number): void {
    const { heartbeatMs, probeTimeoutMs, onSilence } = this.#options;
    const now = this.#runtime.now();
    // If the process was paused, the response may be unread in the socket. Probe again before declaring a
    // timeout.
    const wasPaused = now - dueAt > heartbeatMs / 2;
    const silentMs = this.#pendingProbe && !wasPaused ? now - this.#pendingProbe.at : 0;
    if (silentMs >= probeTimeoutMs()) return onSilence(silentMs);
    if (this.#pendingProbe && !wasPaused) this.#probeWithWatch();
    else if (this.#isBehind(now) || now - this.#lastMessageAt >= heartbeatMs) this.#probe();
    this.startHeartbeat();
  }

  #probe(): void {
    const skipsProgress = this.#ignoresProgress && !this.#pendingProbe;
    this.#pendingProbe = { at: this.#runtime.now(), revision: this.#context.highWater.latest.revision };
    if (skipsProgress) this.#probeWithWatch();
    else this.stream.send({ kind: 'progress' });
    this.#unlessResponded(() => {
      if (!skipsProgress) this.#probeWithWatch();
      this.#ignoresProgress = true;
      this.#unlessResponded(() => this.#context.endpoints.onSuspected(this.endpoint));
    });
  }

  #unlessResponded(escalate: () => void): void {
    const options = { background: true, isLimit: true };
    this.#followUp?.cancel();
    this.#followUp = this.#runtime.setTimer(followUpMs, escalate, options);
  }

  #probeWithWatch(): void {
    if (this.#probeWatchId !== undefined) {
      this.stream.send({ kind: 'cancel', watchId: this.#probeWatchId });
      this.#probeWatchId = undefined;
      return;
    }
    const probe = this.#options.nextProbe();
    if (!probe) return;
    this.#probeWatchId = probe.watchId;
    this.#pendingCreates.add(probe.watchId);
    this.stream.send(probe);
  }

  /** Returns whether to request progress even on a busy stream, so that its idle watches can advance. */
  #isBehind(now: number): boolean {
    const missing = this.#context.highWater.latest.revision - this.#progress;
    const isStale = missing > 0n && now - this.#progressAt >= staleMs;
    if (missing < maxLagRevisions && !isStale) return false;
    if (this.#isInOrder === undefined) void this.#fetchVersion();
    return this.#isInOrder === true;
  }

  async #fetchVersion(): Promise<void> {
    this.#isInOrder = false;
    const options = { signal: this.#closed.signal, requireLeader: false };
    this.#isInOrder = await this.#context.transport.unary(this.endpoint, 'status', {}, options).then(
      ({ version }) => isAtLeast(version, fixedIn.progressOvertakesEvents),
      isDenied, // every release that reports its version only to root has the fix
    );
  }
}
