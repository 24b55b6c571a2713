import { report } from '../base/diagnostics.js';
import type { Timer } from '../base/runtime.js';
import { backOffMs } from '../store/request/retry.js';
import type { Store } from '../store/store.js';
import { SessionInThread, type SessionToKeep } from './session-in-thread.js';
import type { Command, FromThread, StartThread, Thread } from './thread-protocol.js';

export interface KeepAliveThreadOptions {
  readonly startThread: StartThread;
  readonly maxStallMs: number;
  readonly watchHeartbeatMs: number;
}

const restartMinMs = 100;
const restartMaxMs = 30_000;

/**
 * The main thread's side of the keep-alive thread, one for all sessions of a store: sends the heartbeats, hands on the news, and
 * replaces a thread that has died.
 *
 * The thread renews beside the main thread, not in its place. So without it all is as if none had been asked for.
 */
export class KeepAliveThread {
  readonly #store: Store;
  readonly #options: KeepAliveThreadOptions;
  readonly #heartbeatMs: number;
  readonly #sessions = new Map<bigint, SessionInThread>();
  #thread: Thread | undefined;
  #heartbeat: Timer | undefined;
  #restart: Timer | undefined;
  /** Threads that have ended since one has renewed anything. */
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
    // A stall may begin just before the next heartbeat is due.
    const patienceMs = maxStallMs + this.#heartbeatMs;
    try {
      this.#thread = startThread(
        { patienceMs, watchHeartbeatMs, timeoutMs: this.#store.timeoutMs },
        { message: (message) => this.#hear(message), ended: (error) => this.#ended(error) },
      );
    } catch (error) {
      return this.#ended(error);
    }
    for (const session of this.#sessions.values()) session.introduce();
  }

  keep(leaseId: bigint, toKeep: SessionToKeep): SessionInThread {
    const session = new SessionInThread(this.#store.context.highWater, toKeep, (command) => {
      if (!this.#sessions.has(leaseId)) return;
      this.#send({ ...command, leaseId });
      if (command.kind === 'stop') this.#sessions.delete(leaseId);
      if (this.#sessions.size === 0) this.#heartbeat?.cancel();
    });
    if (this.#sessions.size === 0) this.#beatLater();
    this.#sessions.set(leaseId, session);
    session.introduce();
    return session;
  }

  /** Hands on all that the thread has said, also in the middle of a computation. Those who are told may call it again. */
  catchUp(): void {
    for (let next = this.#thread?.receive(); next; next = this.#thread?.receive()) this.#hear(next);
  }

  /** Resolves when the thread has ended. Idempotent. */
  async close(): Promise<void> {
    const thread = this.#thread;
    this.#thread = undefined;
    this.#heartbeat?.cancel();
    this.#restart?.cancel();
    await thread?.terminate();
  }

  #hear(message: FromThread): void {
    if (message.kind === 'renewed') this.#failures = 0;
    this.#sessions.get(message.leaseId)?.hear(message);
  }

  #send(command: Command): void {
    const { generation, endpoints, context } = this.#store;
    this.#thread?.send({ ...command, knowledge: { generation, endpoints, mark: context.highWater.latest } });
  }

  /** By a timer, and not by a look at a hold: an endless loop may look, too. */
  #beatLater(): void {
    const beat = (): void => {
      this.#send({ kind: 'heartbeat' });
      this.#beatLater();
    };
    this.#heartbeat = this.#store.runtime.setTimer(this.#heartbeatMs, beat, { background: true });
  }

  #ended(error: unknown): void {
    this.catchUp();
    this.#thread = undefined;
    const delayMs = backOffMs(this.#failures++, restartMinMs, restartMaxMs);
    this.#restart = this.#store.runtime.setTimer(delayMs, () => this.start(), { background: true });
    report('conclave:retry', () => ({ what: 'keep-alive thread', attempt: this.#failures, error }));
  }
}
