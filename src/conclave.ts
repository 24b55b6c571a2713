import { hostname } from 'node:os';
import { checkNamespace, type Place } from './base/keys.js';
import { keepProcessAlive, type Runtime } from './base/runtime.js';
import { checkNumber } from './base/numbers.js';
import { checkOptions, checkTimeout } from './base/wait.js';
import { type CloseOptions, Connection } from './hold/client-context.js';
import {
  forceRelease,
  type ForceReleaseOptions,
  requestRelease,
  type RequestReleaseOptions,
} from './hold/request-release.js';
import { type Health, healthOf, type HealthOptions } from './hold/health.js';
import type { LineKind } from './line/line-kinds.js';
import { type ListEntry, listLines, type ListOptions } from './hold/list-lines.js';
import { type KeepAliveOptions, maxStallOf } from './session/keep-alive-options.js';
import { KeepAliveThread } from './session/keep-alive-thread.js';
import type { StartThread } from './session/thread-protocol.js';
import type { Session } from './session/session.js';
import type { TicketInfo } from './line/ticket-value.js';
import { Store } from './store/store.js';
import type { Transport } from './store/transport.js';
import { Primitives } from './primitives.js';

export interface ConclaveOptions extends KeepAliveOptions {
  /** First part of every key. @default 'conclave' */
  readonly namespace?: string;
  /**
   * How long the store keeps what a crashed process held, milliseconds, whole seconds from 2000. Shorter means faster
   * takeover and less patience with a slow network. @default 15000
   */
  readonly sessionTtlMs?: number;
  /** How long an unreachable store is tried before a call that does not wait gives up, milliseconds. @default 5000 */
  readonly dialTimeoutMs?: number;
  /** Shown to others as who holds or waits. @default host name and process id */
  readonly holder?: string;
  /** Time and chance; for tests. @default the system's */
  readonly runtime?: Runtime;
}

/** What `Conclave.over` needs besides. */
export interface FoundationOptions extends ConclaveOptions {
  readonly runtime: Runtime;
  /** An open Conclave keeps the process alive. @default false */
  readonly keepsAlive?: boolean;
  /** The host and process that others are shown. @default this host and process */
  readonly process?: { readonly host: string; readonly pid: number };
  /** For `keepAlive: 'thread'`. @internal */
  readonly startThread?: StartThread | undefined;
}

/**
 * A connection to a store, and the primitives on it. One per process is enough: all share one session, opened by the
 * first call that creates something, kept alive in the background, and opened anew after a loss.
 *
 * Close it, or dispose of it: an open Conclave on etcd keeps the process alive.
 */
export class Conclave extends Primitives implements AsyncDisposable {
  /** The key-value store below: read, write, watch, and guard transactions with `hold.guard()`. */
  readonly store: Store;
  /** Closes what was opened for this Conclave alone. */
  readonly #closeStore: () => Promise<void>;
  #closed: Promise<void> | undefined;

  /** For `connect` and for simulations: over any transport. No I/O. @throws TypeError, RangeError for bad options */
  static over(transport: Transport, options: FoundationOptions): Conclave {
    const { runtime, namespace = 'conclave', sessionTtlMs = 15_000, dialTimeoutMs = 5_000 } = options;
    checkNamespace(namespace);
    if (options.holder !== undefined && typeof options.holder !== 'string')
      throw new TypeError('holder must be a string');
    const { host, pid } = options.process ?? { host: hostname(), pid: process.pid };
    const name = options.holder ?? `${host}:${pid}`;
    checkTimeout(dialTimeoutMs, 'dialTimeoutMs');
    const watchHeartbeatMs = heartbeatOf(checkTtl(sessionTtlMs, 'sessionTtlMs'));
    const store = new Store(transport, { runtime, timeoutMs: dialTimeoutMs, watchHeartbeatMs });
    const holder = { name, host, pid, ns: namespace };
    const thread = threadFor(store, options, watchHeartbeatMs);
    thread?.start();
    const connection = new Connection(store, { runtime, namespace, ttlMs: sessionTtlMs, holder, thread });
    const keeper = options.keepsAlive ? keepProcessAlive(runtime) : undefined;
    return new Conclave(connection, async () => {
      if (thread) await thread.close();
      await store.close();
      keeper?.cancel();
    });
  }

  protected constructor(connection: Connection, closeStore: () => Promise<void>) {
    super(connection);
    this.store = connection.store;
    this.#closeStore = closeStore;
  }

  /** First part of every key. */
  get namespace(): string {
    return this.connection.namespace;
  }

  /**
   * All locks, elections and other lines of this namespace that are held or waited for, by kind and name. Reads page by page.
   *
   * @throws TypeError for an unknown kind
   */
  async *list(options: ListOptions = {}): AsyncGenerator<ListEntry, void, undefined> {
    yield* listLines(this.connection, options);
  }

  /**
   * Asks all present holders to release: each sees `hold.releaseRequested` abort, and decides for itself. A holder is asked once
   * for each hold, and a later holder is never asked in place of an earlier one. The request stands until the holder has
   * released, or until the session of this Conclave ends.
   *
   * @returns the holders that were asked; empty if there are none
   * @throws UnsupportedError if a holder is another program (Go, etcdctl), which cannot be asked: then no holder is; see
   * `forceRelease`
   * @throws UnavailableError if the store does not answer within `dialTimeoutMs`; OutcomeUnknownError, SessionLostError:
   * some may have been asked. Asking again does no harm
   * @throws TypeError, RangeError for bad arguments, before any I/O
   */
  async requestRelease(
    kind: LineKind,
    place: Place,
    options: RequestReleaseOptions = {},
  ): Promise<TicketInfo[]> {
    return requestRelease(this.connection, kind, place, options);
  }

  /**
   * Removes a ticket without asking its owner: the last resort, when a holder neither answers nor dies. The next in line has
   * the lock at once. The owner learns of it from its watch. It may write until then, and later if its process stands still:
   * only a fence in the data path (`guard()`, `fencingToken`) prevents that.
   *
   * Removes the ticket that it has read, never one that has taken its place.
   *
   * @returns the ticket that was removed; undefined if there was none, or if it had gone already
   * @throws OutcomeUnknownError if it could not be found out in time whether it was done, or if the store is over its quota;
   * UnavailableError, SessionLostError, AuthError: nothing was done
   * @throws TypeError, RangeError for bad arguments, before any I/O
   */
  async forceRelease(
    kind: LineKind,
    place: Place,
    options: ForceReleaseOptions = {},
  ): Promise<TicketInfo | undefined> {
    return forceRelease(this.connection, kind, place, options);
  }

  /**
   * For probes: whether the store answers, and how this process is doing. Never rejects because of either; after `close`
   * it sends nothing.
   *
   * @throws TypeError, RangeError for bad options
   */
  async health(options: HealthOptions = {}): Promise<Health> {
    return healthOf(this.connection, options);
  }

  /**
   * A Conclave over the same store with a session of its own, open when this resolves. If that session is lost, no new one is
   * opened: for work that must all stand or fall together, or needs another TTL. Closing it ends only its session; closing
   * this one closes it too.
   *
   * @throws UnavailableError after `dialTimeoutMs`; RangeError for a bad TTL, before any I/O
   */
  async withSession(options: { readonly ttlMs?: number } = {}): Promise<SessionConclave> {
    checkOptions(options, ['ttlMs'], 'withSession');
    const { connection } = this;
    const { ttlMs = connection.options.ttlMs } = options;
    const own = await connection.withSession(checkTtl(ttlMs, 'ttlMs'));
    return new SessionConclave(own.connection, own.session);
  }

  /**
   * A Conclave over the same connection in another namespace: for tools that look after several programs. No I/O. It has a session of its
   * own, opened by the first call that needs it. Closing it ends only that; closing this one closes it too.
   *
   * @throws TypeError for a bad name; ClosedError
   */
  inNamespace(namespace: string): Conclave {
    return new Conclave(this.connection.inNamespace(checkNamespace(namespace)), async () => {});
  }

  /**
   * Refuses new calls (`ClosedError`), rejects waiters, tells running callbacks to stop while their keys still stand, waits
   * for them, gives everything back by delete. What still runs after `drainTimeoutMs` keeps its key until its lease ends.
   * Leaves no timer that keeps the process alive, and no socket but of a dial that the network swallows: the kernel gives it
   * up after about two minutes. Idempotent.
   *
   * A callback (of `run` or `lead`, the handler of a queue) may await it: there it resolves when all is done but for what such
   * callbacks hold. That is given back as soon as they have ended, and then the rest is closed. The same goes for code that a
   * callback has started, for as long as the callback runs. Any other caller waits for everything.
   *
   * @throws RangeError for a bad `drainTimeoutMs`; then nothing is closed
   */
  async close(options: CloseOptions = {}): Promise<void> {
    checkOptions(options, ['drainTimeoutMs'], 'close');
    this.#closed ??= this.connection.close(options).then(() => this.#closeStore());
    const others = this.connection.closedButForCallers();
    return others ? Promise.race([this.#closed, others]) : this.#closed;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/** A Conclave bound to one session. After its loss every call that needs it rejects with `SessionLostError`. */
export class SessionConclave extends Conclave {
  readonly leaseId: bigint;
  /** Aborts with `SessionLostError` when the session is over. */
  readonly signal: AbortSignal;
  readonly #session: Session;

  constructor(connection: Connection, session: Session) {
    super(connection, async () => {});
    this.#session = session;
    this.leaseId = session.leaseId;
    this.signal = session.signal;
  }

  /** Judged locally, by the clock, on the safe side. */
  isValid(): boolean {
    return this.#session.isValid();
  }
}

function threadFor(
  store: Store,
  options: FoundationOptions,
  watchHeartbeatMs: number,
): KeepAliveThread | undefined {
  const { startThread } = options;
  const maxStallMs = maxStallOf(options);
  if (maxStallMs === undefined) return undefined;
  if (!startThread)
    throw new TypeError(
      "keepAlive: 'thread' is for connect() and world.client(): a transport cannot be handed to a thread",
    );
  return new KeepAliveThread(store, { startThread, maxStallMs, watchHeartbeatMs });
}

/** A year: what is longer was given in another unit. */
const maxTtlMs = 31_536_000_000;

/** @throws TypeError unless it is a number, RangeError unless it is whole seconds */
export function checkTtl(ttlMs: number, what: string): number {
  checkNumber(ttlMs, what);
  if (!Number.isInteger(ttlMs) || ttlMs % 1_000 !== 0 || ttlMs < 2_000 || ttlMs > maxTtlMs) {
    throw new RangeError(`${what} must be whole seconds, from 2000 to ${maxTtlMs} ms; got ${ttlMs}`);
  }
  return ttlMs;
}

/**
 * How long watches may be quiet: a silent member is given up within a third of the TTL, as long as that is not sooner than a
 * busy one answers.
 */
export function heartbeatOf(sessionTtlMs: number): number {
  return Math.min(1_000, Math.max(400, sessionTtlMs / 12));
}
