import { AlreadyExistsError, ClosedError, type ConclaveError } from '../../base/errors.js';
import { report } from '../../base/diagnostics.js';
import type { Runtime, Timer, TimerOptions } from '../../base/runtime.js';
import type { StoreContext } from '../request/context.js';
import type { Endpoints } from '../request/endpoints.js';
import type { HighWater } from '../request/high-water.js';
import { toConclaveError } from '../request/outcome.js';
import { backOffMs } from '../request/retry.js';
import {
  type KeepAliveCommand,
  type KeepAliveMessage,
  type Stream,
  type Transport,
  TransportError,
} from '../transport.js';

/** An answered renewal. What it proves counts from when it was SENT: the store's clock for the lease started no earlier. */
export interface Renewal {
  /** `Runtime.now()` when the request was written. */
  readonly sentAt: number;
  /** `Runtime.wallNow()` at the same moment. */
  readonly sentAtWall: number;
  readonly ttlSeconds: number;
}

/** A lease as granted. */
export interface GrantedLease {
  readonly ttlMs: number;
  /** `Runtime.now()` when the grant was first sent. */
  readonly sentAt: number;
}

export interface KeepAliveListener {
  renewed(renewal: Renewal): void;
  /**
   * There is a new leader: earlier renewals may have been answered by the former one after it was replaced, without effect.
   * A renewal is sent at once; until it is answered nothing is certain.
   */
  doubted?(): void;
  /** The store says the lease does not exist. The last call. */
  gone(): void;
  /**
   * The store keeps refusing the renewal: its user may not write every key of the lease. It is tried again, ever more
   * seldom.
   */
  refused(error: ConclaveError): void;
  /** Called before each renewal. A lease past its deadline must not be renewed: it would block the stream until revoked. */
  mayRenew(): boolean;
}

/** A stream that leaves a renewal unanswered this long (or a sixth of the TTL, if that is longer) is replaced. */
const silenceMinMs = 500;
const reconnectMinMs = 20;
const reconnectMaxMs = 500;
/** So many in a row: some versions also call it a lack of permission when a user or role has just been changed. */
const refusalsToBelieve = 4;

interface UnansweredRenewal {
  /** Counts the renewals of all leases. */
  readonly number: number;
  readonly at: number;
  readonly atWall: number;
}

/** One lease on the stream. */
export class KeptLease {
  readonly id: bigint;
  readonly listener: KeepAliveListener;
  ttlMs: number;
  dueAt: number;
  /** To be renewed also if the renewal before is not answered yet. */
  isUrgent = false;
  /** When it runs out, as far as its answered renewals say. */
  endsAt: number;
  /** Sends on the current stream without an answer yet; answers come in their order. */
  pending: UnansweredRenewal[] = [];
  /** Refusals in a row. */
  refusals = 0;
  /** The end of the pause after the last of them, whatever happens to the stream meanwhile. */
  pausedUntil = 0;
  readonly #keeper: KeepAlive;

  constructor(keeper: KeepAlive, id: bigint, { ttlMs, sentAt }: GrantedLease, listener: KeepAliveListener) {
    this.#keeper = keeper;
    this.id = id;
    this.ttlMs = ttlMs;
    this.dueAt = sentAt + ttlMs / 3;
    this.endsAt = sentAt + ttlMs;
    this.listener = listener;
  }

  /** Sends a renewal now instead of at the next third of the TTL. */
  renewNow(): void {
    this.#keeper.renewNow(this);
  }

  /** No listener call after this returns. Idempotent. */
  stop(): void {
    this.#keeper.remove(this);
  }
}

/**
 * Keeps leases alive: one stream for all of them, each renewed every third of its TTL.
 *
 * An answer counts only on the current stream, matched first-in-first-out per lease to its own send, and only if the
 * member that answered is not behind the highest raft term seen.
 */
export class KeepAlive {
  readonly #transport: Transport;
  readonly #runtime: Runtime;
  readonly #endpoints: Endpoints;
  readonly #highWater: HighWater;
  readonly #leases = new Map<bigint, KeptLease>();
  #stream: { endpoint: string; stream: Stream<KeepAliveCommand> } | undefined;
  /** The next renewal, and the next moment at which silence will have lasted too long. */
  readonly #timers: { due?: Timer; silent?: Timer } = {};
  #failures = 0;
  #connectAt = 0;
  #sent = 0;
  /** When the stream has last said anything. */
  #heardAt = 0;
  #closed = false;

  constructor({ transport, runtime, endpoints, highWater }: StoreContext) {
    this.#transport = transport;
    this.#runtime = runtime;
    this.#endpoints = endpoints;
    this.#highWater = highWater;
    highWater.onNewTerm = () => this.#doubt();
  }

  /**
   * The first renewal is due a third of the TTL after the grant was sent: at once, if its answer was slow.
   *
   * @throws RangeError for a TTL that is none; AlreadyExistsError; ClosedError
   */
  add(id: bigint, { ttlMs, sentAt }: GrantedLease, listener: KeepAliveListener): KeptLease {
    if (!(ttlMs > 0 && ttlMs < Infinity)) throw new RangeError(`a lease cannot be kept for ${ttlMs} ms`);
    if (this.#closed) throw new ClosedError(`lease ${id.toString(16)}: the connection is closed`);
    if (this.#leases.has(id)) {
      throw new AlreadyExistsError(`lease ${id.toString(16)} is kept alive already on this connection`);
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
    if (this.#leases.size === 0) this.#rest();
  }

  /** Stops renewing everything, for good. */
  close(): void {
    this.#closed = true;
    this.#leases.clear();
    this.#rest();
  }

  /** Renewals are sent in a later step, since this may be called while the answer to one is handled. */
  #doubt(): void {
    for (const lease of this.#leases.values()) {
      lease.listener.doubted?.();
      lease.dueAt = this.#runtime.now();
      lease.isUrgent = true;
    }
    if (this.#leases.size > 0) this.#schedule();
  }

  #rest(): void {
    this.#stopTimers();
    this.#stream?.stream.close();
    this.#stream = undefined;
  }

  #stopTimers(): void {
    this.#timers.due?.cancel();
    this.#timers.silent?.cancel();
  }

  /** Two timers for all: after a pause of this process renewals go out at once, but silence is judged only after reading. */
  #schedule(): void {
    this.#stopTimers();
    let [dueAt, silentAt] = [Infinity, Infinity];
    const now = this.#runtime.now();
    for (const lease of this.#leases.values()) {
      if (lease.dueAt > now || mayBeSent(lease)) dueAt = Math.min(dueAt, lease.dueAt);
      silentAt = Math.min(silentAt, this.#silentAt(lease));
    }
    if (!this.#stream) dueAt = Math.max(dueAt, this.#connectAt);
    if (dueAt < Infinity) this.#timers.due = this.#timerAt(dueAt, () => this.#wake(dueAt));
    if (silentAt < Infinity) this.#judgeAt(silentAt);
  }

  #wake(dueAt: number): void {
    const lagMs = this.#runtime.now() - dueAt;
    if (lagMs > 100) report('conclave:event-loop-lag', () => ({ lagMs }));
    this.#sendDue();
  }

  #timerAt(at: number, callback: () => void, options?: TimerOptions): Timer {
    const delayMs = Math.max(0, at - this.#runtime.now());
    return this.#runtime.setTimer(delayMs, callback, { background: true, ...options });
  }

  #judgeAt(at: number): void {
    this.#timers.silent = this.#timerAt(at, () => this.#judge(at), { isLimit: true });
  }

  #judge(dueAt: number): void {
    const now = this.#runtime.now();
    const lagMs = now - dueAt;
    // This process stood still: there may be more to read than one turn brings.
    if (lagMs >= silenceMinMs / 2) return this.#judgeAt(now + 10);
    if (!this.#stream || !this.#isSilent(now)) return this.#schedule();
    const { endpoint } = this.#stream;
    // In this order: the reset ends the stream too, and one failure must not count twice.
    this.#broken(new TransportError('unavailable', 'keep-alive stream silent'));
    this.#transport.reset(endpoint);
  }

  #isSilent(now: number): boolean {
    for (const lease of this.#leases.values()) if (this.#silentAt(lease) <= now) return true;
    return false;
  }

  /** Does not look for silence: if this process stood still, the answers may not have been read yet. */
  #sendDue(): void {
    const now = this.#runtime.now();
    const due = [...this.#leases.values()].filter((lease) => lease.dueAt <= now && mayBeSent(lease));
    // After a break all are due, and one answer comes after the other: who has the least time left goes first.
    due.sort((a, b) => a.endsAt - b.endsAt);
    for (const lease of due) {
      if (this.#leases.get(lease.id) !== lease) continue; // stopped by the listener of another
      if (!this.#stream && now < this.#connectAt) break;
      if (!this.#stream) this.#connect();
      this.#send(lease);
    }
    this.#schedule();
  }

  #send(lease: KeptLease): void {
    if (!lease.listener.mayRenew()) return this.remove(lease);
    if (this.#leases.get(lease.id) !== lease) return; // stopped by its own answer
    const sent = { number: ++this.#sent, at: this.#runtime.now(), atWall: this.#runtime.wallNow() };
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
        const lease = isRefusal(error) ? this.#oldestUnanswered() : undefined;
        if (lease) this.#refused(lease, error);
        else this.#broken(error);
      },
    });
    this.#stream = { endpoint, stream };
    // Answers to sends on an earlier stream can no longer be told apart: they do not count.
    for (const lease of this.#leases.values()) lease.pending = [];
  }

  #oldestUnanswered(): KeptLease | undefined {
    const waiting = [...this.#leases.values()].filter(({ pending }) => pending.length > 0);
    const numberOf = ({ pending }: KeptLease): number => pending[0]?.number ?? Infinity;
    return waiting.reduce<KeptLease | undefined>(
      (oldest, each) => (oldest && numberOf(oldest) < numberOf(each) ? oldest : each),
      undefined,
    );
  }

  /**
   * From 3.4.42, 3.5.28 and 3.6.9 on etcd refuses a renewal by ending the stream. It answers in order, so it is the oldest
   * one that has no answer. The others go on, on a new stream; this one is tried again, since permissions may be on their way.
   */
  #refused(lease: KeptLease, error: TransportError): void {
    this.#disconnect();
    lease.pausedUntil = this.#runtime.now() + backOffMs(++lease.refusals, reconnectMinMs, lease.ttlMs / 3);
    lease.dueAt = lease.pausedUntil;
    this.#schedule();
    if (lease.refusals >= refusalsToBelieve)
      lease.listener.refused(toConclaveError(error, `keep-alive of lease ${lease.id.toString(16)}`, false));
  }

  /** Everything is to be renewed on the next stream, at once; but two leases that are refused must not wake each other. */
  #disconnect(): void {
    this.#stream?.stream.close();
    this.#stream = undefined;
    const now = this.#runtime.now();
    for (const lease of this.#leases.values()) {
      lease.pending = [];
      lease.dueAt = Math.max(now, lease.pausedUntil);
    }
  }

  #broken(error: TransportError): void {
    const endpoint = this.#stream?.endpoint;
    this.#disconnect();
    if (endpoint !== undefined) this.#endpoints.failed(endpoint);
    this.#failures++;
    report('conclave:retry', () => ({
      what: `keep-alive stream to ${endpoint ?? ''}`,
      attempt: this.#failures,
      error,
    }));
    const now = this.#runtime.now();
    // The next endpoint is tried at once, since a lease has little time; only after that with pauses.
    const ceilingMs = this.#failures === 1 ? 0 : backOffMs(this.#failures, reconnectMinMs, reconnectMaxMs);
    this.#connectAt = now + this.#runtime.random() * ceilingMs;
    this.#schedule();
  }

  #message(endpoint: string, { header, lease: id, ttlSeconds }: KeepAliveMessage): void {
    this.#heardAt = this.#runtime.now();
    const lease = this.#leases.get(id);
    const sent = lease?.pending.shift();
    if (!lease || !sent) return;
    if (!this.#highWater.sees(header)) {
      return this.#broken(
        new TransportError('unavailable', 'keep-alive answered by a member with an old raft term'),
      );
    }
    if (ttlSeconds <= 0) {
      this.remove(lease);
      return lease.listener.gone();
    }
    this.#failures = lease.refusals = lease.pausedUntil = 0;
    this.#endpoints.succeeded(endpoint);
    lease.ttlMs = ttlSeconds * 1_000;
    lease.endsAt = sent.at + lease.ttlMs;
    report('conclave:keep-alive', () => ({
      leaseId: id,
      endpoint,
      latencyMs: this.#runtime.now() - sent.at,
    }));
    // The timer is left as it is: it may wake for nothing, which costs less than looking at every lease per answer.
    lease.listener.renewed({ sentAt: sent.at, sentAtWall: sent.atWall, ttlSeconds });
    // It had to wait for this answer.
    if (lease.dueAt <= this.#runtime.now()) this.#sendDue();
  }

  /** When its oldest renewal will have waited too long, on a stream that says nothing else either. */
  #silentAt({ pending: [oldest], ttlMs }: KeptLease): number {
    if (!oldest) return Infinity;
    return Math.max(oldest.at, this.#heardAt) + Math.max(silenceMinMs, ttlMs / 6);
  }
}

/** etcd answers one after the other: if it is slower than we ask, more renewals would only make the next answer later. */
function mayBeSent({ pending, isUrgent }: KeptLease): boolean {
  return pending.length === 0 || isUrgent;
}

/** What etcd says of one lease. A proxy that lets nobody through has the same status, and is to be avoided. */
function isRefusal({ status, detail }: TransportError): boolean {
  return status === 'permission-denied' && detail.startsWith('etcdserver:');
}
