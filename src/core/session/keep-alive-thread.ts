import { detached } from '../../base/callback-context.js';
import type { Timer } from '../../base/runtime.js';
import { backoffMs, type BackoffPolicy, restartBackoff } from '../../store/request/retry.js';
import type { Store } from '../../store/store.js';
import { SessionInThread, type SessionToKeep } from './session-in-thread.js';
import type { ThreadCommand, FromThread, StartThread, Thread } from './thread-protocol.js';

export interface KeepAliveThreadOptions {
  readonly startThread: StartThread;
  readonly maxStallMs: number;
  readonly watchHeartbeatMs: number;
}

const threadBackoff: BackoffPolicy = { ...restartBackoff, jitter: 'none' };

/**
 * Manages the keep-alive thread from the main thread. It sends heartbeats, dispatches the thread's events to
 * sessions, and restarts the thread if it dies. All sessions of a store share one instance.
 *
 * The main thread keeps renewing leases too, so while the thread is down, sessions behave as if it had not
 * been enabled.
 */
export class KeepAliveThread {
  readonly #store: Store;
  readonly #options: KeepAliveThreadOptions;
  readonly #heartbeatMs: number;
  readonly #sessions = new Map<bigint, SessionInThread>();
  #thread: Thread | undefined;
  #heartbeat: Timer | undefined;
  #restart: Timer | undefined;
  /** The number of thread exits since a thread last renewed a lease. */
  #failures = 0;

  constructor(store: Store, options: KeepAliveThreadOptions) {
    this.#store = store;
    this.#options = options;
    this.#heartbeatMs = Math.min(1_000, options.maxStallMs / 10);
    store.expectStalls();
    store.context.endpoints.onReplaced = () => this.#send({ kind: 'learn' });
  }

  get maxStallMs(): number {
    return this.#options.maxStallMs;
  }

  start(): void {
    const { startThread, maxStallMs, watchHeartbeatMs } = this.#options;
    // Allow one extra heartbeat interval, because the event loop may become blocked just before a heartbeat
    // is due.
    const stallTimeoutMs = maxStallMs + this.#heartbeatMs;
    try {
      this.#thread = startThread(
        { stallTimeoutMs, watchHeartbeatMs, timeoutMs: this.#store.timeoutMs },
        { message: (message) => this.#dispatch(message), ended: (error) => this.#ended(error) },
      );
    } catch (error) {
      return this.#ended(error);
    }
    for (const session of this.#sessions.values()) session.register();
  }

  keep(leaseId: bigint, toKeep: SessionToKeep): SessionInThread {
    const session = new SessionInThread(this.#store.context.highWater, toKeep, (command) => {
      if (!this.#sessions.has(leaseId)) return;
      this.#send({ ...command, leaseId });
      if (command.kind === 'stop') this.#sessions.delete(leaseId);
      if (this.#sessions.size === 0) this.#heartbeat?.cancel();
    });
    if (this.#sessions.size === 0) this.#scheduleHeartbeat();
    this.#sessions.set(leaseId, session);
    session.register();
    return session;
  }

  /**
   * Dispatches all pending events from the thread synchronously, so it works while the event loop is blocked.
   * It is reentrant.
   */
  catchUp(): void {
    for (let next = this.#thread?.receive(); next; next = this.#thread?.receive()) this.#dispatch(next);
  }

  /** Stops the thread and resolves when it has exited. Idempotent. */
  async close(): Promise<void> {
    const thread = this.#thread;
    this.#thread = undefined;
    this.#heartbeat?.cancel();
    this.#restart?.cancel();
    await thread?.terminate();
  }

  #dispatch(message: FromThread): void {
    if (message.kind === 'renewed') this.#failures = 0;
    detached(() => this.#sessions.get(message.leaseId)?.handleEvent(message));
  }

  #send(command: ThreadCommand): void {
    const { generation, endpoints, identity, context } = this.#store;
    const cluster = { generation, endpoints, clusterId: identity.id, mark: context.highWater.latest };
    this.#thread?.send({ ...command, cluster });
  }

  /**
   * Schedules the next heartbeat. Only a timer sends heartbeats, because a timer proves that the event loop
   * is running. Checking a hold sends no heartbeat, because code stuck in an infinite loop may keep checking
   * its hold.
   */
  #scheduleHeartbeat(): void {
    const beat = (): void => {
      this.#send({ kind: 'heartbeat' });
      this.#scheduleHeartbeat();
    };
    this.#heartbeat = this.#store.runtime.setTimer(this.#heartbeatMs, beat, { background: true });
  }

  #ended(error: unknown): void {
    this.catchUp();
    this.#thread = undefined;
    const delayMs = backoffMs(this.#store.runtime, this.#failures, threadBackoff);
    this.#failures++;
    this.#restart = this.#store.runtime.setTimer(delayMs, () => this.start(), { background: true });
    this.#store.reporter.report('conclave:retry', () => ({
      what: 'keep-alive thread',
      attempt: this.#failures,
      error,
    }));
  }
}
