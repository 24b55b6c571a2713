import { AlreadyExistsError, ClosedError, type ConclaveError } from '../../base/errors.js';
import { shimRejection } from '../../base/lookalikes.js';
import type { Reporter } from '../../base/reporter.js';
import type { Runtime, Timer, TimerOptions } from '../../base/runtime.js';
import type { StoreContext } from '../request/context.js';
import type { Endpoints } from '../request/endpoints.js';
import type { HighWater } from '../request/high-water.js';
import { toConclaveError } from '../request/outcome.js';
import { backoffMs, type BackoffPolicy, fastBackoff } from '../request/retry.js';
import {
  type KeepAliveCommand,
  type KeepAliveMessage,
  type Stream,
  type Transport,
  TransportError,
} from '../transport.js';

/**
 * A successful lease renewal. Measure the TTL from when the request was sent, because etcd restarted the TTL
 * no earlier than that.
 */
export interface Renewal {
  /** The value of `Runtime.now()` when the request was sent. */
  readonly sentAt: number;
  /** The value of `Runtime.wallNow()` when the request was sent. */
  readonly sentAtWall: number;
  readonly ttlSeconds: number;
}

/** The TTL and start time of a granted lease. */
export interface GrantedLease {
  readonly ttlMs: number;
  /** The value of `Runtime.now()` when the grant request was first sent. */
  readonly sentAt: number;
}

export interface KeepAliveListener {
  renewed(renewal: Renewal): void;
  /**
   * Called when there is a new Raft leader. The former leader may have acknowledged renewals after it was
   * replaced, and those had no effect. A renewal is sent immediately, and the state of the lease is uncertain
   * until the response arrives.
   */
  doubted?(): void;
  /** Called when etcd reports that the lease does not exist. No callbacks follow. */
  gone(): void;
  /**
   * Called when etcd repeatedly rejects the renewal because the user lacks write permission for some key of
   * the lease. Renewals continue with exponential backoff.
   */
  refused(error: ConclaveError): void;
  /**
   * Called before each renewal, and when the cluster was replaced. Return false for a lease past its
   * deadline, because renewing it would block the stream until the lease is revoked.
   */
  mayRenew(): boolean;
}

/**
 * A stream is replaced if a renewal gets no response for this long, or for a sixth of the TTL if that is
 * longer.
 */
const minResponseTimeoutMs = 500;
/**
 * The number of consecutive rejections before the listener is notified. A single rejection is not conclusive,
 * because some etcd versions briefly report "permission denied" after any user or role was changed.
 */
const rejectionsBeforeReport = 4;

interface PendingRenewal {
  /** A sequence number across the renewals of all leases. */
  readonly sequence: number;
  readonly at: number;
  readonly atWall: number;
}

/** A lease that is being kept alive on the shared stream. */
export class KeptLease {
  readonly id: bigint;
  readonly listener: KeepAliveListener;
  ttlMs: number;
  dueAt: number;
  /** Whether to renew even if the previous renewal is still in flight. */
  isUrgent = false;
  /** When the lease expires, according to its successful renewals. */
  expiresAt: number;
  /** The renewals in flight on the current stream. Responses arrive in the same order. */
  pending: PendingRenewal[] = [];
  /** The number of consecutive rejected renewals. */
  rejections = 0;
  /** When the backoff after the latest rejection ends. Reconnecting the stream does not reset it. */
  backoffUntil = 0;
  readonly #keepAlive: KeepAlive;

  constructor(
    keepAlive: KeepAlive,
    id: bigint,
    { ttlMs, sentAt }: GrantedLease,
    listener: KeepAliveListener,
  ) {
    this.#keepAlive = keepAlive;
    this.id = id;
    this.ttlMs = ttlMs;
    this.dueAt = sentAt + ttlMs / 3;
    this.expiresAt = sentAt + ttlMs;
    this.listener = listener;
  }

  /** Sends a renewal immediately instead of waiting until it is due. */
  renewNow(): void {
    this.#keepAlive.renewNow(this);
  }

  /** Stops renewing. The listener is not called after this returns. Idempotent. */
  stop(): void {
    this.#keepAlive.remove(this);
  }
}

/**
 * Keeps leases alive over a single shared stream, renewing each lease every third of its TTL.
 *
 * A response counts only if it arrives on the current stream, from a member that is not behind the highest
 * Raft term seen. Responses are matched to the requests of each lease in FIFO order.
 */
export class KeepAlive {
  readonly #transport: Transport;
  readonly #runtime: Runtime;
  readonly #reporter: Reporter;
  readonly #endpoints: Endpoints;
  readonly #highWater: HighWater;
  readonly #leases = new Map<bigint, KeptLease>();
  #stream: { endpoint: string; stream: Stream<KeepAliveCommand> } | undefined;
  /** The timers for the next renewal and for the next response timeout. */
  readonly #timers: { due?: Timer; silent?: Timer } = {};
  #failures = 0;
  #connectAt = 0;
  #sent = 0;
  /** When the stream last delivered a message. */
  #lastMessageAt = 0;
  #isObservingResponse = false;
  #closed = false;

  constructor({ transport, runtime, reporter, endpoints, highWater }: StoreContext) {
    this.#reporter = reporter;
    this.#transport = transport;
    this.#runtime = runtime;
    this.#endpoints = endpoints;
    this.#highWater = highWater;
    highWater.onNewTerm = () => this.#doubt();
    highWater.onNewGeneration = () => {
      for (const kept of this.#leases.values()) if (!kept.listener.mayRenew()) this.remove(kept);
    };
    endpoints.whenLeft((endpoint, why) => {
      if (this.#stream?.endpoint === endpoint) this.#broken(why);
    });
  }

  /**
   * Starts keeping a lease alive. The first renewal is due a third of the TTL after the grant was sent, which
   * is immediately if the grant was slow.
   *
   * @throws RangeError for an invalid TTL; AlreadyExistsError; ClosedError
   */
  add(id: bigint, { ttlMs, sentAt }: GrantedLease, listener: KeepAliveListener): KeptLease {
    if (!(ttlMs > 0 && ttlMs < Infinity))
      throw new RangeError(`a lease TTL must be finite and greater than 0, got ${ttlMs} ms`);
    if (this.#closed) throw new ClosedError(`lease ${id.toString(16)}: the connection is closed`);
    if (this.#leases.has(id)) {
      throw new AlreadyExistsError(`lease ${id.toString(16)} is already being kept alive on this connection`);
    }
    const lease = new KeptLease(this, id, { ttlMs, sentAt }, listener);
    this.#leases.set(id, lease);
    this.#schedule();
    return lease;
  }

  renewNow(lease: KeptLease): void {
    if (this.#leases.get(lease.id) !== lease) return;
    lease.dueAt = this.#runtime.now();
    lease.isUrgent = true;
    this.#sendDue();
  }

  remove(lease: KeptLease): void {
    if (this.#leases.get(lease.id) !== lease) return;
    this.#leases.delete(lease.id);
    if (this.#leases.size === 0) this.#goIdle();
  }

  /** Permanently stops renewing all leases. */
  close(): void {
    this.#closed = true;
    this.#leases.clear();
    this.#goIdle();
  }

  /**
   * Marks all leases as due after a leader change. Sending is deferred, because this may be called while a
   * response is being handled.
   */
  #doubt(): void {
    // A member forwards renewals to the leader one at a time. If the former leader hangs, a renewal in flight
    // blocks the stream for 7 s, unless that renewal's own response has just reported the new term.
    if (!this.#isObservingResponse && this.#oldestPending()) this.#disconnect();
    for (const lease of this.#leases.values()) {
      lease.listener.doubted?.();
      lease.dueAt = this.#runtime.now();
      lease.isUrgent = true;
    }
    if (this.#leases.size > 0) this.#schedule();
  }

  #goIdle(): void {
    this.#stopTimers();
    this.#stream?.stream.close();
    this.#stream = undefined;
  }

  #stopTimers(): void {
    this.#timers.due?.cancel();
    this.#timers.silent?.cancel();
  }

  /**
   * Schedules the two timers that all leases share. They are separate so that, after a process pause,
   * renewals are sent immediately but timeouts are checked only after pending responses have been read.
   */
  #schedule(): void {
    this.#stopTimers();
    let dueAt = Infinity;
    let timeoutAt = Infinity;
    const now = this.#runtime.now();
    for (const lease of this.#leases.values()) {
      if (lease.dueAt > now || mayBeSent(lease)) dueAt = Math.min(dueAt, lease.dueAt);
      timeoutAt = Math.min(timeoutAt, this.#timeoutAt(lease));
    }
    if (!this.#stream) dueAt = Math.max(dueAt, this.#connectAt);
    if (dueAt < Infinity) this.#timers.due = this.#timerAt(dueAt, () => this.#wake(dueAt));
    if (timeoutAt < Infinity) this.#checkTimeoutAt(timeoutAt);
  }

  #wake(dueAt: number): void {
    const lagMs = this.#runtime.now() - dueAt;
    if (lagMs > 100) this.#reporter.report('conclave:event-loop-lag', () => ({ lagMs }));
    this.#sendDue();
  }

  #timerAt(at: number, callback: () => void, options?: TimerOptions): Timer {
    const delayMs = Math.max(0, at - this.#runtime.now());
    return this.#runtime.setTimer(delayMs, callback, { background: true, ...options });
  }

  #checkTimeoutAt(at: number): void {
    this.#timers.silent = this.#timerAt(at, () => this.#checkTimeout(at), { isLimit: true });
  }

  #checkTimeout(dueAt: number): void {
    const now = this.#runtime.now();
    const lagMs = now - dueAt;
    // The process was paused, and reading the pending responses may take more than one event loop iteration.
    if (lagMs >= minResponseTimeoutMs / 2) return this.#checkTimeoutAt(now + 10);
    if (!this.#stream || !this.#hasTimedOut(now)) return this.#schedule();
    const { endpoint } = this.#stream;
    // Order matters: the reset also ends the stream, and the failure must not be counted twice.
    this.#broken(new TransportError('unavailable', 'keep-alive stream timed out'));
    this.#transport.reset(endpoint);
  }

  #hasTimedOut(now: number): boolean {
    for (const lease of this.#leases.values()) if (this.#timeoutAt(lease) <= now) return true;
    return false;
  }

  /**
   * Sends the renewals that are due. Does not check for timeouts, because responses may still be unread after
   * a process pause.
   */
  #sendDue(): void {
    const now = this.#runtime.now();
    const due = [...this.#leases.values()].filter((lease) => lease.dueAt <= now && mayBeSent(lease));
    // After a reconnect all leases are due, and etcd responds sequentially. Renew the lease that expires
    // first before the others.
    due.sort((a, b) => a.expiresAt - b.expiresAt);
    for (const lease of due) {
      if (this.#leases.get(lease.id) !== lease) continue; // stopped by the listener of another lease
      if (!this.#stream && now < this.#connectAt) break;
      if (!this.#stream) this.#connect();
      this.#send(lease);
    }
    this.#schedule();
  }

  #send(lease: KeptLease): void {
    if (!lease.listener.mayRenew()) return this.remove(lease);
    if (this.#leases.get(lease.id) !== lease) return; // stopped during `mayRenew`
    this.#sent++;
    const sent = { sequence: this.#sent, at: this.#runtime.now(), atWall: this.#runtime.wallNow() };
    lease.pending.push(sent);
    lease.isUrgent = false;
    lease.dueAt = sent.at + lease.ttlMs / 3;
    this.#runtime.probe('keep-alive.send');
    this.#stream?.stream.send({ lease: lease.id });
  }

  #connect(): void {
    const endpoint = this.#endpoints.pick();
    const isCurrent = (): boolean => this.#stream?.stream === stream;
    const stream = this.#transport.keepAliveStream(endpoint, {
      message: (message) => {
        if (isCurrent()) this.#message(endpoint, message);
      },
      ended: (error) => {
        if (!isCurrent()) return;
        const hasOnlyShims = shimRejection.test(error.detail) && this.#highWater.latest.raftTerm === 0n;
        const lease = isRejection(error) || hasOnlyShims ? this.#oldestPending() : undefined;
        if (lease) this.#refused(lease, error);
        else this.#broken(error);
      },
      // Other clients may delay the member's exit, so start the outage with a full TTL.
      stopping: () => {
        for (const lease of this.#leases.values()) if (lease.rejections === 0) this.#send(lease);
        this.#schedule();
      },
    });
    this.#stream = { endpoint, stream };
    // Responses to renewals sent on an earlier stream cannot be matched, so those renewals are discarded.
    for (const lease of this.#leases.values()) lease.pending = [];
  }

  #oldestPending(): KeptLease | undefined {
    const waiting = [...this.#leases.values()].filter(({ pending }) => pending.length > 0);
    const sequenceOf = ({ pending }: KeptLease): number => pending[0]?.sequence ?? Infinity;
    return waiting.reduce<KeptLease | undefined>(
      (oldest, each) => (oldest && sequenceOf(oldest) < sequenceOf(each) ? oldest : each),
      undefined,
    );
  }

  /**
   * Handles a rejected renewal. Starting with 3.4.42, 3.5.28 and 3.6.9, etcd rejects a renewal by closing the
   * stream. It responds in order, so the rejected renewal is the oldest one in flight. The other leases
   * continue on a new stream. The rejected lease is retried, because its permissions may be about to be
   * granted.
   */
  #refused(lease: KeptLease, error: TransportError): void {
    this.#disconnect();
    const backoff: BackoffPolicy = { ...fastBackoff, maxMs: lease.ttlMs / 3, jitter: 'none' };
    lease.rejections++;
    lease.backoffUntil = this.#runtime.now() + backoffMs(this.#runtime, lease.rejections, backoff);
    lease.dueAt = lease.backoffUntil;
    this.#schedule();
    if (lease.rejections >= rejectionsBeforeReport)
      lease.listener.refused(toConclaveError(error, `keep-alive of lease ${lease.id.toString(16)}`, false));
  }

  /**
   * Closes the stream and makes all leases due immediately, except that rejected leases keep their backoff.
   * Each rejection closes the stream, so without that exception two rejected leases would keep triggering
   * each other's retries.
   */
  #disconnect(): void {
    this.#stream?.stream.close();
    this.#stream = undefined;
    const now = this.#runtime.now();
    for (const lease of this.#leases.values()) {
      lease.pending = [];
      lease.dueAt = Math.max(now, lease.backoffUntil);
    }
  }

  #broken(error: TransportError): void {
    const endpoint = this.#stream?.endpoint;
    this.#disconnect();
    if (endpoint !== undefined) this.#endpoints.failed(endpoint);
    this.#failures++;
    this.#reporter.report('conclave:retry', () => ({
      what: `keep-alive stream to ${endpoint ?? ''}`,
      attempt: this.#failures,
      error,
    }));
    const now = this.#runtime.now();
    // Try the next endpoint immediately, because leases have little time to spare. Back off only after
    // further failures.
    const delayMs = backoffMs(this.#runtime, this.#failures, fastBackoff);
    this.#connectAt = this.#failures === 1 ? now : now + delayMs;
    this.#schedule();
  }

  #message(endpoint: string, { header, lease: id, ttlSeconds }: KeepAliveMessage): void {
    this.#lastMessageAt = this.#runtime.now();
    const lease = this.#leases.get(id);
    const sent = lease?.pending.shift();
    if (!lease || !sent) return;
    this.#isObservingResponse = true;
    const isCurrentTerm = this.#highWater.observe(header);
    this.#isObservingResponse = false;
    if (!isCurrentTerm) {
      return this.#broken(
        new TransportError('unavailable', 'keep-alive response came from a member with a stale Raft term'),
      );
    }
    if (ttlSeconds <= 0) {
      this.remove(lease);
      return lease.listener.gone();
    }
    this.#failures = 0;
    lease.rejections = 0;
    lease.backoffUntil = 0;
    this.#endpoints.succeeded(endpoint);
    lease.ttlMs = ttlSeconds * 1_000;
    lease.expiresAt = sent.at + lease.ttlMs;
    this.#reporter.report('conclave:keep-alive', () => ({
      leaseId: id,
      endpoint,
      latencyMs: this.#runtime.now() - sent.at,
    }));
    // Leave the timer unchanged: a spurious wakeup is cheaper than scanning all leases for each response.
    lease.listener.renewed({ sentAt: sent.at, sentAtWall: sent.atWall, ttlSeconds });
    // The next renewal was waiting for this response.
    if (lease.dueAt <= this.#runtime.now()) this.#sendDue();
  }

  /**
   * Returns when the oldest renewal of a lease times out, provided that the stream delivers no other
   * messages.
   */
  #timeoutAt({ pending: [oldest], ttlMs }: KeptLease): number {
    if (!oldest) return Infinity;
    return Math.max(oldest.at, this.#lastMessageAt) + Math.max(minResponseTimeoutMs, ttlMs / 6);
  }
}

/**
 * Returns whether a renewal may be sent. Each lease has at most one renewal in flight, unless the renewal is
 * urgent. etcd responds sequentially, so if it is slow, more renewals would only add delay.
 */
function mayBeSent({ pending, isUrgent }: KeptLease): boolean {
  return pending.length === 0 || isUrgent;
}

/**
 * Returns whether etcd rejected the renewal of a single lease. A proxy that denies all requests returns the
 * same status, but counts as an endpoint failure.
 */
function isRejection({ status, detail }: TransportError): boolean {
  return status === 'permission-denied' && detail.startsWith('etcdserver:');
}
