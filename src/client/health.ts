import type { AbortOptions } from '../base/abort-options.js';
import type { CallFailure } from '../base/call-failures.js';
import { sessionKey } from '../base/keys.js';
import type { DatabaseUsage } from '../base/quota.js';
import type { Runtime, Timer } from '../base/runtime.js';
import { checkOptions, checkSignal, checkTimeout } from '../base/wait.js';
import type { ClientContext } from '../core/context/client-context.js';
import { unthrottled } from '../store/request/caller.js';

export interface HealthOptions extends AbortOptions {
  /** How long to wait for etcd to respond, in milliseconds. @default `dialTimeoutMs` */
  readonly timeoutMs?: number | undefined;
}

/** The result of `Conclave.health`. */
export interface Health {
  /** True if a linearizable read succeeded within the timeout. */
  readonly connected: boolean;
  /** The endpoint that responded, or the first endpoint tried if none did. */
  readonly endpoint: string;
  /**
   * The time until the session is considered lost unless it is renewed, in milliseconds. Undefined if no
   * session is open.
   */
  readonly sessionRemainingMs: number | undefined;
  /** The worst event loop lag during the check, in milliseconds, measured by how late a timer fired. */
  readonly lagMs: number;
  /**
   * The size and the quota of the database of one etcd member. Omitted if etcd does not report them to this
   * user in time, and on the in-memory engine.
   */
  readonly database?: DatabaseUsage;
  /**
   * The long-running calls, such as `work` and `lead`, that are retrying or have ended with an error, including
   * those of Conclaves derived from this one. Omitted if there are none.
   */
  readonly failures?: readonly CallFailure[];
}

export async function healthOf(client: ClientContext, options: HealthOptions): Promise<Health> {
  checkOptions(options, ['timeoutMs', 'signal'], 'health');
  const { store, runtime, namespace, closing } = client;
  const { timeoutMs = store.timeoutMs } = options;
  checkTimeout(timeoutMs);
  const signal = checkSignal(options, 'health');
  const tried = store.endpoint;
  if (closing.aborted) return { connected: false, endpoint: tried, sessionRemainingMs: undefined, lagMs: 0 };
  const lag = new LagMeter(runtime);
  const limits = { timeoutMs, signal, ...unthrottled };
  // The key never exists. The read only proves that the cluster has a quorum.
  const read = store.get(sessionKey(namespace, 0n), { countOnly: true, ...limits });
  const usage = store.storage.usage(limits);
  const connected = await read.then(
    () => true,
    () => false,
  );
  const database = await usage;
  const lagMs = lag.end();
  signal?.throwIfAborted(); // an aborted read says nothing about etcd
  const failures = [...client.listFailures(), ...store.failures.list()];
  return {
    connected,
    endpoint: connected ? store.endpoint : tried,
    sessionRemainingMs: client.openSession?.remainingMs,
    lagMs,
    ...(database && { database }),
    ...(failures.length > 0 && { failures }),
  };
}

const tickMs = 10;

/** Measures event loop lag by setting consecutive timers and recording how late each one fires. */
class LagMeter {
  readonly #runtime: Runtime;
  #dueAt = 0;
  #timer: Timer;
  #worstMs = 0;

  constructor(runtime: Runtime) {
    this.#runtime = runtime;
    this.#timer = this.#next();
  }

  /**
   * Stops measuring and returns the worst lag in milliseconds. The pending timer counts if it is already
   * overdue.
   */
  end(): number {
    this.#timer.cancel();
    this.#sample();
    return this.#worstMs;
  }

  #next(): Timer {
    this.#dueAt = this.#runtime.now() + tickMs;
    return this.#runtime.setTimer(
      tickMs,
      () => {
        this.#sample();
        this.#timer = this.#next();
      },
      { background: true },
    );
  }

  #sample(): void {
    this.#worstMs = Math.max(this.#worstMs, this.#runtime.now() - this.#dueAt);
  }
}
