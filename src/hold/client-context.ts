import { Mutex } from 'async-mutex';
import { ClosedError } from '../base/errors.js';
import type { Runtime } from '../base/runtime.js';
import { checkTimeout, settledWithin } from '../base/wait.js';
import type { Store } from '../store/store.js';
import { LineViews } from '../line/line-view.js';
import { CallbackContext } from './callback-context.js';
import { LocalQueues } from './local-queue.js';
import type { SessionOptions } from '../session/open-lease.js';
import { LockDelayClock } from '../line/lock-delay-clock.js';
import { Session } from '../session/session.js';

export interface CloseOptions {
  /** How long running callbacks are waited for, milliseconds. @default 10000 */
  readonly drainTimeoutMs?: number;
}

interface Origin {
  /** Closes this one, too. */
  readonly parent?: Connection;
  readonly isForOneSession?: boolean;
}

const defaultDrainTimeoutMs = 10_000;
const idleRestMs = 10_000;

/** What `close` waits for: a callback that runs under a hold, or what is to be found out. */
class Task {
  end = (): void => {};
  standAside = (): void => {};
  readonly ended = new Promise<void>((resolve) => (this.end = resolve));
  /** Resolves when it calls `close`: it may wait for that, so others that do the same must not wait for it. */
  readonly isAside = new Promise<void>((resolve) => (this.standAside = resolve));
}

const tasksInContext = new CallbackContext<Task>();

/**
 * What all primitives of one Conclave share: the store, the session, the views of lines, and the end of it all.
 *
 * The session is opened by the first that needs it, once for all, and anew after a loss. A lost session never comes back.
 */
export class Connection {
  readonly store: Store;
  readonly options: SessionOptions;
  readonly runtime: Runtime;
  readonly views: LineViews;
  /** For lines in which whoever waits may do so for days, and in thousands of them: those of queues. */
  readonly idleViews: LineViews;
  readonly queues: LocalQueues = new LocalQueues();
  readonly lockDelayClock: LockDelayClock;
  /** No other session is opened once its own is lost. */
  readonly isForOneSession: boolean;
  /** Aborts with `ClosedError` when no new call is accepted any more. */
  readonly closing: AbortSignal;
  /** Aborts when `close` has waited for callbacks as long as it does. */
  readonly closed: AbortSignal;

  readonly #closer = new AbortController();
  readonly #closedController = new AbortController();
  readonly #opening = new Mutex();
  /** The attempt that has not begun, for all who call before it does: of those who have given up by then nothing is left. */
  #nextOpening: Promise<Session> | undefined;
  readonly #parent: Connection | undefined;
  /** Until they are closed. */
  readonly #children = new Set<Connection>();
  readonly #tasks = new Set<Task>();
  #session: Session | undefined;
  #closed: Promise<void> | undefined;

  constructor(store: Store, options: SessionOptions, { parent, isForOneSession = false }: Origin = {}) {
    this.store = store;
    this.options = options;
    this.runtime = options.runtime;
    this.views = new LineViews(store, options.runtime);
    this.idleViews = new LineViews(store, options.runtime, { restMs: idleRestMs });
    this.closing = this.#closer.signal;
    this.closed = this.#closedController.signal;
    this.lockDelayClock = parent?.lockDelayClock ?? new LockDelayClock();
    this.isForOneSession = isForOneSession;
    this.#parent = parent;
  }

  get namespace(): string {
    return this.options.namespace;
  }

  /** The living session, if one is open. Looks at the clock. */
  get openSession(): Session | undefined {
    return this.#session?.isAlive() ? this.#session : undefined;
  }

  /**
   * The living session, opened if there is none.
   *
   * @throws ClosedError; UnavailableError if one cannot be opened in time; SessionLostError if this
   * connection was made for one session and that is lost
   */
  async session(): Promise<Session> {
    this.closing.throwIfAborted();
    if (this.#session?.isAlive()) return this.#session;
    if (this.#session && this.isForOneSession) throw this.#session.signal.reason;
    this.#nextOpening ??= this.#opening.runExclusive(async () => {
      this.#nextOpening = undefined;
      // Those who have called while another attempt was under way share its session.
      if (this.#session?.isAlive()) return this.#session;
      this.closing.throwIfAborted();
      this.#session = await Session.open(this.store, this.options, this.closed);
      return this.#session;
    });
    return this.#nextOpening;
  }

  /** A connection over the same store that closes with this one. Its session is opened by the first that needs it. @throws ClosedError */
  inNamespace(namespace: string): Connection {
    const { options } = this;
    return this.#child({ ...options, namespace, holder: { ...options.holder, ns: namespace } });
  }

  /** A connection over the same store with a session of its own, open when this resolves. */
  async withSession(ttlMs: number): Promise<{ connection: Connection; session: Session }> {
    const connection = this.#child({ ...this.options, ttlMs }, true);
    try {
      const session = await connection.session();
      connection.closing.throwIfAborted(); // closed while the session was being opened
      return { connection, session };
    } catch (error) {
      await connection.close();
      throw error;
    }
  }

  #child(options: SessionOptions, isForOneSession = false): Connection {
    this.closing.throwIfAborted();
    const connection = new Connection(this.store, options, { parent: this, isForOneSession });
    this.#children.add(connection);
    return connection;
  }

  /** Takes note of what is to be found out, or to be given back: `close` waits for it. @returns `work` */
  track<T>(work: Promise<T>): Promise<T> {
    return this.runCallback(() => work);
  }

  /** Starts what runs a callback under a hold, and then gives that back: `close` waits for it. @returns what `start` does */
  runCallback<T>(start: () => Promise<T>): Promise<T> {
    const task = new Task();
    this.#tasks.add(task);
    const work = tasksInContext.run(() => (this.#tasks.has(task) ? task : undefined), start);
    const onEnd = (): void => {
      this.#tasks.delete(task);
      task.end();
    };
    work.then(onEnd, onEnd);
    return work;
  }

  /**
   * Refuses new calls, rejects waiters, tells callbacks to stop and waits for them, gives everything back by delete.
   * Idempotent; never rejects. The store stays open: its opener closes it.
   */
  close({ drainTimeoutMs = defaultDrainTimeoutMs }: CloseOptions = {}): Promise<void> {
    this.#closed ??= this.#close(checkTimeout(drainTimeoutMs, 'drainTimeoutMs'));
    return this.#closed;
  }

  /**
   * For a callback that calls `close`, which waits for the callback: resolves when all is done but for what such callbacks hold.
   *
   * @returns undefined if `close` does not wait for the caller
   */
  closedButForCallers(): Promise<void> | undefined {
    const callers = tasksInContext.around().filter((task) => this.#waitsFor(task));
    if (callers.length === 0) return undefined;
    for (const task of callers) task.standAside();
    return this.#othersClosed();
  }

  #waitsFor(task: Task): boolean {
    return this.#tasks.has(task) || [...this.#children].some((child) => child.#waitsFor(task));
  }

  async #othersClosed(): Promise<void> {
    await Promise.all([
      ...[...this.#children].map((child) => child.#othersClosed()),
      ...[...this.#tasks].map(({ ended, isAside }) => Promise.race([ended, isAside])),
      // `close` has begun to give back what no callback holds.
      this.#opening.waitForUnlock().then(() => this.#session?.untilBackgroundWorkEnds()),
    ]);
  }

  async #close(drainTimeoutMs: number): Promise<void> {
    const reason = new ClosedError('this Conclave has been closed');
    const children = [...this.#children];
    this.#closer.abort(reason);
    await Promise.all([
      ...children.map((child) => child.close({ drainTimeoutMs })),
      this.#closeSession(reason, drainTimeoutMs),
      // Also those whose session is lost: they have been told to stop, and need the time to do so.
      settledWithin(this.runtime, Promise.all([...this.#tasks].map(({ ended }) => ended)), drainTimeoutMs),
    ]);
    this.#closedController.abort(reason);
    if (this.#parent) this.#parent.#children.delete(this);
  }

  async #closeSession(reason: Error, drainTimeoutMs: number): Promise<void> {
    // One that is being opened right now is waited for, or nobody would close it.
    await this.#opening.waitForUnlock();
    await this.#session?.close(reason, drainTimeoutMs);
  }
}
