import { type ErrorCode, isConclaveError } from './errors.js';
import type { Reporter } from './reporter.js';
import type { Clock } from './runtime.js';

/** A long-running call that is not doing its work. See `Health.failures`. */
export interface CallFailure {
  /** Describes the call, as in `queue "mails": work`. */
  readonly call: string;
  /** A call that is `retrying` recovers by itself. One that has `ended` must be started again. */
  readonly state: 'retrying' | 'ended';
  /** The time since the call ended, or since the first of its consecutive errors, in milliseconds. */
  readonly forMs: number;
  /** Omitted if the error came from application code. */
  readonly code?: ErrorCode;
  /** Omitted if the error came from application code, whose messages may contain secrets. */
  readonly message?: string;
}

/** Receives the errors after which one long-running call continues. */
export interface CallMonitor {
  /** @param delayMs the time until the next attempt */
  retrying(error: unknown, delayMs?: number): void;
  recovered(): void;
}

interface Entry extends Omit<CallFailure, 'forMs'> {
  readonly since: number;
  readonly until: number;
}

/** Limits memory if calls with generated names keep failing. */
const maxEnded = 100;
/**
 * How long an attempt must last to count as a recovery, which is the default timeout of a request. A successful
 * attempt need not return: a standby or an idle worker just waits.
 */
const recoveryMs = 5_000;

/** Tracks the long-running calls that are retrying or have ended with an error. */
export class CallFailures {
  readonly #clock: Clock;
  readonly #reporter: Reporter;
  readonly #retrying = new Map<CallMonitor, Entry>();
  readonly #ended = new Map<string, Entry>();

  constructor(clock: Clock, reporter: Reporter) {
    this.#clock = clock;
    this.#reporter = reporter;
  }

  list(): CallFailure[] {
    const now = this.#clock.now();
    return [...this.#ended.values(), ...this.#retrying.values()].flatMap(({ since, until, ...failure }) =>
      now < until ? { ...failure, forMs: now - since } : [],
    );
  }

  /** Returns a monitor for a call. It must get `recovered` when the call stops. */
  monitor(call: string): CallMonitor {
    const monitor: CallMonitor = {
      retrying: (error, delayMs = 0) => {
        const entry = this.#publish(call, 'retrying', error);
        const known = this.#retrying.get(monitor);
        const since = known && entry.since < known.until ? known.since : entry.since;
        const until = Math.max(known?.until ?? 0, entry.since + delayMs + recoveryMs);
        this.#retrying.set(monitor, { ...entry, since, until });
      },
      recovered: () => void this.#retrying.delete(monitor),
    };
    return monitor;
  }

  /** Runs a call. If it rejects, it is listed until a call with the same description starts. */
  async run(call: string, body: (monitor: CallMonitor) => Promise<void>): Promise<void> {
    const monitor = this.monitor(call);
    this.#ended.delete(call);
    try {
      await body(monitor);
    } catch (error) {
      if (!isConclaveError(error, 'CLOSED')) this.#ended.set(call, this.#publish(call, 'ended', error));
      for (const oldest of [...this.#ended.keys()].slice(0, -maxEnded)) this.#ended.delete(oldest);
      throw error;
    } finally {
      monitor.recovered();
    }
  }

  #publish(call: string, state: Entry['state'], error: unknown): Entry {
    this.#reporter.report('conclave:call-failed', () => ({ call, state, error }));
    const reason = isConclaveError(error) && ({ code: error.code, message: error.message } as const);
    return { call, state, since: this.#clock.now(), until: Infinity, ...reason };
  }
}
