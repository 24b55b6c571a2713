import { hostname } from 'node:os';
import { detached } from '../base/callback-context.js';
import { checkNamespace, type NameOrPath, sessionKey } from '../base/keys.js';
import { warnOfStrayCharacters } from '../base/namespace-warning.js';
import type { Reporter } from '../base/reporter.js';
import { keepProcessAlive, type Runtime } from '../base/runtime.js';
import { checkNumber } from '../base/numbers.js';
import { checkOptions, checkTimeout } from '../base/wait.js';
import { type CloseOptions, ClientContext } from '../core/context/client-context.js';
import { Deduplicator } from '../core/commit/deduplicator.js';
import {
  forceRelease,
  type ForceReleaseOptions,
  requestRelease,
  type RequestReleaseOptions,
} from '../core/hold/request-release.js';
import { type Health, healthOf, type HealthOptions } from './health.js';
import type { WaitQueueKind } from '../core/wait-queue/kinds.js';
import { type ListEntry, listWaitQueues, type ListOptions } from './list-wait-queues.js';
import { observeAll, type ObservedEntry, readStatuses } from './observe-wait-queues.js';
import type { TicketStatus } from './ticket-status.js';
import { reporterFor } from './logging/event-log.js';
import type { Logger } from './logging/logger.js';
import { type KeepAliveOptions, maxStallOf } from '../core/session/keep-alive-options.js';
import { KeepAliveThread } from '../core/session/keep-alive-thread.js';
import { keysPerLeaseWithUser } from '../core/session/lease-pool.js';
import type { StartThread } from '../core/session/thread-protocol.js';
import type { Session } from '../core/session/session.js';
import { defaultDrainTimeoutMs } from '../core/session/stop-sequence.js';
import type { TicketInfo } from '../core/wait-queue/ticket-value.js';
import { Store } from '../store/store.js';
import type { Transport } from '../store/transport.js';
import { checkShutdownOptions, ClientDrain, type ShutdownOptions } from './shutdown/shutdown.js';
import { shutdownOnSignals, type SignalShutdownOptions } from './shutdown/signals.js';
import { Primitives } from './primitives.js';

export interface ConclaveOptions extends KeepAliveOptions {
  /**
   * The prefix of the keys of locks, queues and the other primitives. It is not prepended to the keys that you
   * pass to `store`, `commit` or `atomically`, or to a `path`.
   *
   * @default 'conclave'
   */
  readonly namespace?: string | undefined;
  /**
   * The TTL of the session's lease, in milliseconds. This is how long etcd keeps the holds of a crashed
   * process. It must be a multiple of 1000 and at least 2000. A shorter TTL gives faster failover, but
   * tolerates less network delay.
   *
   * @default 15000
   */
  readonly sessionTtlMs?: number | undefined;
  /**
   * How long a non-blocking call keeps retrying while etcd is unreachable, in milliseconds.
   *
   * @default 5000
   */
  readonly dialTimeoutMs?: number | undefined;
  /**
   * The name that identifies this client to others as a holder or waiter.
   *
   * @default host name and process ID
   */
  readonly holder?: string | undefined;
  /**
   * A logger, such as pino or `console`, for the problems of this client and its children: lost sessions and
   * holds, failovers, failed jobs and warnings. It also gets the start and end of a shutdown.
   *
   * @default no logging, and warnings are process warnings
   */
  readonly logger?: Logger | undefined;
  /**
   * Whether the client compacts etcd's history as a last resort: if nobody else does, and more than half of the
   * quota is in use.
   *
   * @default true
   */
  readonly autoCompact?: boolean | undefined;
  /**
   * The source of time and randomness. Override it in tests.
   *
   * @default the system's clocks and randomness
   */
  readonly runtime?: Runtime | undefined;
}

/** The options of `Conclave.over`. */
export interface CustomTransportOptions extends ConclaveOptions {
  readonly runtime: Runtime;
  /** If true, the Conclave keeps the process alive until it is closed. @default false */
  readonly keepsAlive?: boolean;
  /** The host name and process ID that other clients see. @default this host and process */
  readonly process?: { readonly host: string; readonly pid: number };
  /** Replaces `logger` if the transport already reports to it. @internal */
  readonly reporter?: Reporter | undefined;
  /** Starts the thread for `keepAlive: 'thread'`. @internal */
  readonly startThread?: StartThread | undefined;
  /** Overrides the number of keys at which a lease is full, even without a user. For tests. @internal */
  readonly keysPerLease?: number | undefined;
  /** Whether etcd can start to reject this client. By default, it can if the transport has a user. @internal */
  readonly mayBeRejected?: boolean | undefined;
}

/**
 * A client for an etcd cluster, and the entry point to all primitives. One instance per process is enough.
 *
 * All primitives share one session. The session opens on the first call that creates something, is kept alive
 * in the background, and is replaced if it is lost.
 *
 * Close or dispose of the client when you are done. While it is connected to etcd, it keeps the process
 * alive.
 */
export class Conclave extends Primitives implements AsyncDisposable {
  /**
   * The underlying key-value client. Use it to read, write and watch keys, and to run transactions guarded by
   * `hold.guard()`. It does not prepend the namespace, so all namespaces share its keys.
   */
  readonly store: Store;
  /** Closes the resources that only this Conclave uses. */
  readonly #closeStore: () => Promise<void>;
  #closed: Promise<void> | undefined;
  #drain: ClientDrain | undefined;

  /**
   * Creates a Conclave over any transport, without performing I/O. Used by `connect` and by simulations.
   *
   * @throws TypeError, RangeError for invalid options
   */
  static over(transport: Transport, options: CustomTransportOptions): Conclave {
    const { runtime, namespace = 'conclave', sessionTtlMs = 15_000, dialTimeoutMs = 5_000 } = options;
    checkNamespace(namespace);
    if (options.holder !== undefined && typeof options.holder !== 'string')
      throw new TypeError('holder must be a string');
    const { autoCompact = true } = options;
    if (typeof autoCompact !== 'boolean') throw new TypeError('autoCompact must be true or false');
    const { host, pid } = options.process ?? { host: hostname(), pid: process.pid };
    const name = options.holder ?? `${host}:${pid}`;
    checkTimeout(dialTimeoutMs, 'dialTimeoutMs');
    const watchHeartbeatMs = heartbeatOf(checkTtl(sessionTtlMs, 'sessionTtlMs'));
    const { reporter = reporterFor(options.logger, runtime) } = options;
    const store = new Store(transport, { runtime, reporter, timeoutMs: dialTimeoutMs, watchHeartbeatMs });
    const holder = { name, host, pid, ns: namespace };
    const thread = threadFor(store, options, watchHeartbeatMs);
    detached(() => thread?.start());
    const { keysPerLease = transport.hasUser ? keysPerLeaseWithUser : undefined } = options;
    const sessionOptions = { runtime, namespace, ttlMs: sessionTtlMs, holder, thread, keysPerLease };
    // Any other process that cannot do its work also loses its session.
    const hasRoleLease = thread !== undefined || (options.mayBeRejected ?? transport.hasUser ?? false);
    const client = new ClientContext(store, { ...sessionOptions, hasRoleLease });
    const deduplicator = new Deduplicator(store, namespace);
    store.deduplicatedTxn = (parts) => deduplicator.txn(parts);
    store.storage.start({ key: sessionKey(namespace, 0n), autoCompact });
    const processKeepAlive = options.keepsAlive ? keepProcessAlive(runtime) : undefined;
    return new Conclave(client, async () => {
      if (thread) await thread.close();
      await store.close();
      reporter.flush();
      processKeepAlive?.cancel();
    });
  }

  protected constructor(client: ClientContext, closeStore: () => Promise<void>) {
    super(client);
    this.store = client.store;
    this.#closeStore = closeStore;
  }

  /** The prefix of the keys of this Conclave's locks, queues and other primitives. */
  get namespace(): string {
    return this.client.namespace;
  }

  /** Aborts with `ClosedError` when `shutdown` or `close` starts. A readiness probe should fail from then on. */
  get stopping(): AbortSignal {
    return this.client.stopping;
  }

  /**
   * Lists the locks, semaphores and elections in this namespace that have a holder or a waiter, ordered by
   * kind and name. Results are read from etcd in pages.
   *
   * @throws TypeError for an unknown kind
   * @throws UnavailableError if etcd is unreachable for `dialTimeoutMs`
   */
  async *list(options: ListOptions = {}): AsyncGenerator<ListEntry, void, undefined> {
    yield* listWaitQueues(this.client, options);
  }

  /** @internal Returns the entries of `list` with the statuses of their tickets. */
  observeAll(options: ListOptions): Promise<readonly ObservedEntry[]> {
    return observeAll(this.client, options);
  }

  /** @internal Returns the statuses of the tickets in one wait queue, by fencing token. */
  readStatuses(kind: WaitQueueKind, name: string): Promise<ReadonlyMap<bigint, TicketStatus>> {
    return readStatuses(this.client, kind, name);
  }

  /**
   * Asks all current holders to release, or only those with `fencingTokens`. Each holder sees
   * `hold.releaseRequested` abort and decides whether to comply.
   *
   * A hold is notified only once, and a request never carries over to a later holder. The request remains in
   * etcd until the holder releases or the session of this Conclave ends.
   *
   * @returns the holders that were asked, or an empty array if there are none
   * @throws UnsupportedError if any holder is another kind of client (Go, etcdctl), which cannot receive the
   *   request. No holder is asked in that case; see `forceRelease`.
   * @throws UnavailableError (etcd did not respond within `dialTimeoutMs`), OutcomeUnknownError or
   *   SessionLostError. Some holders may have been asked, and it is safe to retry.
   * @throws TypeError, RangeError for invalid arguments, before any I/O
   */
  async requestRelease(
    kind: WaitQueueKind,
    name: NameOrPath,
    options: RequestReleaseOptions = {},
  ): Promise<TicketInfo[]> {
    return requestRelease(this.client, kind, name, options);
  }

  /**
   * Removes a ticket (the key of a holder or waiter) without its owner's consent. Use this as a last resort,
   * when a holder is hung but its session is still alive. The next waiter acquires the lock, after any lock
   * delay. A multi-lock also loses its other names.
   *
   * The owner finds out through its watch. It may keep writing until then, or even later if its process is
   * paused. Only fencing (`guard()` or `fencingToken`) prevents those writes.
   *
   * The call first reads the wait queue and removes only the ticket that it found there, never a newer ticket
   * that replaced it.
   *
   * @returns the removed ticket, or undefined if there was none or it was already gone
   * @throws OutcomeUnknownError if the outcome could not be determined in time, or if etcd is over quota
   * @throws UnavailableError, SessionLostError or AuthError, in which case nothing was removed
   * @throws TypeError, RangeError for invalid arguments, before any I/O
   */
  async forceRelease(
    kind: WaitQueueKind,
    name: NameOrPath,
    options: ForceReleaseOptions = {},
  ): Promise<TicketInfo | undefined> {
    return forceRelease(this.client, kind, name, options);
  }

  /**
   * Reports whether etcd is reachable, and the state of the session and the event loop. Intended for health
   * probes: problems appear in the result and never cause a rejection. After `close`, it sends no request.
   *
   * @example
   * const { connected } = await conclave.health();
   * @throws TypeError, RangeError for invalid options
   */
  async health(options: HealthOptions = {}): Promise<Health> {
    return healthOf(this.client, options);
  }

  /**
   * Creates a Conclave that shares this connection but has its own session, which is open when the promise
   * resolves. If that session is lost, it is not replaced. Use it for holds that must all be lost together,
   * or that need a different TTL.
   *
   * Closing the new Conclave ends only its session. Closing this Conclave closes both.
   *
   * @example
   * await using session = await conclave.withSession({ ttlMs: 5_000 });
   * await session.mutex('export').run(({ signal }) => exportCatalog({ signal }));
   * @throws UnavailableError if the session cannot be opened within `dialTimeoutMs`
   * @throws RangeError for an invalid TTL, before any I/O
   */
  async withSession(options: { readonly ttlMs?: number | undefined } = {}): Promise<SessionConclave> {
    checkOptions(options, ['ttlMs'], 'withSession');
    const { client } = this;
    const { ttlMs = client.options.ttlMs } = options;
    const own = await client.withSession(checkTtl(ttlMs, 'ttlMs'));
    return new SessionConclave(own.client, own.session);
  }

  /**
   * Creates a Conclave that shares this connection but uses another namespace, for tools that manage several
   * applications. Performs no I/O. The new Conclave opens its own session on the first call that needs one.
   *
   * Closing the new Conclave ends only its session. Closing this Conclave closes both.
   *
   * @example
   * await using billing = conclave.inNamespace('billing');
   * @throws TypeError for an invalid namespace
   * @throws ClosedError if this Conclave is closed
   */
  inNamespace(namespace: string): Conclave {
    const client = this.client.inNamespace(checkNamespace(namespace));
    warnOfStrayCharacters(namespace, client.reporter);
    return new Conclave(client, async () => {});
  }

  /**
   * Lets running work finish, and then closes the client.
   *
   * 1. `work`, `workBatches`, `lead`, `shards.run` and `relayOutbox` stop taking work, and resolve when their
   *    callbacks have returned. `stopping` aborts, on this Conclave and on every hold. All other calls keep
   *    working, so running work can still acquire locks and enqueue jobs.
   * 2. The call waits up to `drainTimeoutMs` for `onDrain`, all callbacks, the release of each lock or permit from
   *    `acquire`, and the settlement of each job from `receive`. The `signal` of a job or a lock does not abort in
   *    this time, unless the hold is lost. The `signal` of a leader or a shard aborts immediately, unless its call
   *    has `drain: true`.
   * 3. The client closes. The remaining callbacks and holds are named in a process warning, aborted, and given
   *    another 5 s. Holds without a callback are then released, even if they are still in use.
   *
   * The drain does not wait for a callback that was given up earlier, after a time limit, a loss or the stop of its
   * own call. Such a callback keeps its valid holds until the lease expires, and gets the 5 s only if it owns a lock
   * whose `signal` has not aborted yet.
   *
   * A leadership from `campaign`, a barrier entry from `enter` and a membership are released in step 3 without
   * delaying it. To wait for the code that uses them, return its promise from `onDrain`.
   *
   * @example
   * await conclave.shutdown({ drainTimeoutMs: 20_000 });
   * @throws the error of `onDrain`, after the client has closed
   * @throws TypeError, RangeError for invalid options, in which case nothing is stopped
   */
  async shutdown(options: ShutdownOptions = {}): Promise<void> {
    checkShutdownOptions(options, 'shutdown');
    const { drainTimeoutMs = defaultDrainTimeoutMs, onDrain } = options;
    this.#drain ??= new ClientDrain(this.client);
    const drain = this.#drain;
    drain.start(onDrain);
    if (drainTimeoutMs === Infinity) drain.warnIfHoldsRemain();
    await this.close({ drainTimeoutMs });
    drain.throwIfFailed();
  }

  /**
   * Runs `shutdown` when the process receives one of `options.signals`, and then exits the process. Another
   * signal, at least a second after the first, exits immediately. Closing the client removes the signal listeners.
   *
   * The exit code is 1 if `onDrain` or `afterClose` fails. The process exits by the signal if the shutdown aborted a
   * callback of `run` or `once` or a hold from `acquire`, or if an uncaught `ClosedError` ended such work or a wait
   * for a lock or a result. Otherwise the code is 0, also for locks inside a job or a leader.
   *
   * If other code listens to the same signal, the process exits when its event loop is empty, or when
   * `drainTimeoutMs` has elapsed and the client has closed.
   *
   * @example
   * conclave.shutdownOnSignals({ drainTimeoutMs: 20_000 });
   * @throws TypeError, RangeError for invalid options
   */
  shutdownOnSignals(options: SignalShutdownOptions = {}): void {
    shutdownOnSignals((each) => this.shutdown(each), this.client, options);
  }

  /**
   * Closes the client. New calls and pending waits reject with `ClosedError`. Running callbacks are
   * signaled to stop, and `close` waits for them. Only then are the remaining holds released by deleting their
   * keys. A callback that is still running after `drainTimeoutMs` keeps its holds until the lease expires,
   * including those that it got from `acquire`. Idempotent.
   *
   * Afterward, no timer keeps the process alive and no socket remains open. The exception is a connection
   * attempt that the network silently drops, which the kernel abandons after about two minutes.
   *
   * You can await `close` inside a callback (`run`, `lead` or a queue handler), or in code that a
   * still-running callback started. In that case, `close` does not wait for the callbacks that called it, and
   * resolves once all other holds are released. The remaining holds are released when those callbacks return,
   * which completes the shutdown. For any other caller, `close` resolves when the shutdown is complete.
   *
   * During a `shutdown`, `close` first waits for the drain. Only an explicit `drainTimeoutMs` shortens it.
   *
   * @throws RangeError for an invalid `drainTimeoutMs`, in which case nothing is closed
   */
  async close(options: CloseOptions = {}): Promise<void> {
    checkOptions(options, ['drainTimeoutMs'], 'close');
    if (!this.#drain) return this.#close(() => this.client.close(options));
    const { drainTimeoutMs = Infinity } = options;
    return this.#drain.finish(checkTimeout(drainTimeoutMs, 'drainTimeoutMs'), (cleanupMs) =>
      this.#close(() => this.client.closeAfterDrain(cleanupMs)),
    );
  }

  #close(closeClient: () => Promise<void>): Promise<void> {
    this.#closed ??= closeClient().then(() => this.#closeStore());
    const others = this.client.closedExceptCallers();
    return others ? Promise.race([this.#closed, others]) : this.#closed;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/**
 * A Conclave that is bound to a single session. Once that session is lost, every call that needs it rejects
 * with `SessionLostError`.
 */
export class SessionConclave extends Conclave {
  readonly leaseId: bigint;
  /** Aborts with `SessionLostError` when the session ends. */
  readonly signal: AbortSignal;
  readonly #session: Session;

  constructor(client: ClientContext, session: Session) {
    super(client, async () => {});
    this.#session = session;
    this.leaseId = session.leaseId;
    this.signal = session.signal;
  }

  /**
   * Checks whether the session is still valid. This is a conservative check against the local clock, with no
   * request to etcd.
   */
  isValid(): boolean {
    return this.#session.isValid();
  }
}

function threadFor(
  store: Store,
  options: CustomTransportOptions,
  watchHeartbeatMs: number,
): KeepAliveThread | undefined {
  const { startThread } = options;
  const maxStallMs = maxStallOf(options);
  if (maxStallMs === undefined) return undefined;
  if (!startThread)
    throw new TypeError(
      "keepAlive: 'thread' requires connect() or world.client(), because a transport cannot be passed to a thread",
    );
  return new KeepAliveThread(store, { startThread, maxStallMs, watchHeartbeatMs });
}

/** One year. A larger value was probably given in the wrong unit. */
const maxTtlMs = 31_536_000_000;

/** @throws TypeError if the TTL is not a number; RangeError unless it is whole seconds within range */
export function checkTtl(ttlMs: number, what: string): number {
  checkNumber(ttlMs, what);
  if (!Number.isInteger(ttlMs) || ttlMs % 1_000 !== 0 || ttlMs < 2_000 || ttlMs > maxTtlMs) {
    throw new RangeError(`${what} must be a multiple of 1000 from 2000 to ${maxTtlMs} ms, got ${ttlMs}`);
  }
  return ttlMs;
}

/**
 * Returns how long a watch may stay silent before it is checked. The interval is chosen so that the client
 * abandons an unresponsive etcd member within a third of the TTL. It is at least 400 ms, to give a busy
 * member time to respond.
 */
export function heartbeatOf(sessionTtlMs: number): number {
  return Math.min(1_000, Math.max(400, sessionTtlMs / 12));
}
