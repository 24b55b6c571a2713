import { type Channel, channel } from 'node:diagnostics_channel';
import { outsideCallbacks } from './callback-context.js';
import type { Runtime } from './runtime.js';

/** Identifies a lock or an election by the name that the application gave it. */
export interface LockFacts {
  readonly kind: 'mutex' | 'rwLock' | 'semaphore' | 'multiLock' | 'election' | 'shard';
  readonly namespace: string;
  /** The name or path. For a multi-lock, all names separated by commas. */
  readonly name: string;
}

export interface QueueFacts {
  readonly namespace: string;
  readonly queue: string;
  /** The etcd endpoint in use when the activity started. */
  readonly endpoint: string;
}

/** The part of an activity that lets an application callback run inside it. */
export interface Scope {
  /** The handle that the application received. Undefined for a job that failed schema validation. */
  readonly hold: object | undefined;
  /** Set by a subscriber to run the callback in the subscriber's own context. */
  around?: <T>(callback: () => T) => T;
}

/**
 * Timed operations and their attributes. This is an internal contract between the library and
 * `conclave/otel`.
 */
export interface Activities {
  /** Spans from the call until the hold is granted. `isGranted` is set at the end. */
  wait: LockFacts & { isGranted: boolean };
  /** Spans from the grant until the hold is released or lost. */
  hold: LockFacts & Scope & { readonly key: string; readonly fencingToken: bigint };
  /**
   * A batch of jobs being enqueued. Whatever a subscriber writes to `trace` at the start is stored with each
   * job.
   */
  enqueue: QueueFacts & { readonly ids: readonly string[]; readonly trace: Record<string, string> };
  /** Spans a call of `receive`. `hold` is set at the end, to the `hold` of the resulting `delivery`, if any. */
  receive: QueueFacts & { hold: object | undefined };
  /** Spans from when the application receives a job until the job is settled or lost. */
  delivery: QueueFacts &
    Scope & {
      readonly id: string;
      readonly attempt: number;
      /** True if the job was delivered before, whether or not that counted as an attempt. */
      readonly isRepeated: boolean;
      readonly trace: Readonly<Record<string, string>>;
    };
  /** Starts in the scope of its `delivery`. */
  settle: QueueFacts & {
    readonly id: string;
    readonly how: 'ack' | 'retry' | 'fail' | 'postpone' | 'release' | 'cancel';
  };
}

export interface ActivityEnd {
  /** The same object that was published at the start. */
  readonly facts: object;
  readonly durationMs: number;
  /** Wraps the error, because any value can be thrown, including undefined. */
  readonly failure: { readonly error: unknown } | undefined;
}

/**
 * Channels that receive the facts of each activity when it starts.
 *
 * Node's `tracingChannel` does not fit: it can only propagate context through an `AsyncLocalStorage`, and
 * OpenTelemetry does not expose its instance. Reconsider this if the OpenTelemetry API ever does.
 */
const starts: Readonly<Record<keyof Activities, Channel>> = {
  wait: channel('conclave:activity:wait'),
  hold: channel('conclave:activity:hold'),
  enqueue: channel('conclave:activity:enqueue'),
  receive: channel('conclave:activity:receive'),
  delivery: channel('conclave:activity:delivery'),
  settle: channel('conclave:activity:settle'),
};

/** Receives one `ActivityEnd` for each started activity. */
const ends = channel('conclave:activity:end');

/** An operation in progress whose end is reported to subscribers. */
export class TracedActivity<Facts extends object> {
  readonly facts: Facts;
  readonly #runtime: Runtime;
  readonly #startedAt: number;
  #failure: ActivityEnd['failure'];
  #hasEnded = false;

  /**
   * Starts an activity.
   *
   * @returns undefined, without calling `facts`, if there are no subscribers
   */
  static start<Name extends keyof Activities>(
    name: Name,
    runtime: Runtime,
    facts: () => Activities[Name],
  ): TracedActivity<Activities[Name]> | undefined {
    if (!starts[name].hasSubscribers) return undefined;
    const activity = new TracedActivity(facts(), runtime);
    outsideCallbacks(() => starts[name].publish(activity.facts));
    return activity;
  }

  static hasSubscribers(name: keyof Activities): boolean {
    return starts[name].hasSubscribers;
  }

  private constructor(facts: Facts, runtime: Runtime) {
    this.facts = facts;
    this.#runtime = runtime;
    this.#startedAt = runtime.now();
  }

  get hasEnded(): boolean {
    return this.#hasEnded;
  }

  /** Marks the activity as failed. Only the first error is kept. */
  fail(error: unknown): this {
    this.#failure ??= { error };
    return this;
  }

  /** Publishes the end of the activity. Idempotent. */
  end(): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    const durationMs = this.#runtime.now() - this.#startedAt;
    const end: ActivityEnd = { facts: this.facts, durationMs, failure: this.#failure };
    outsideCallbacks(() => ends.publish(end));
  }

  /**
   * Ends the activity when `work` settles. It observes the promise without chaining onto the caller's path,
   * so instrumentation does not change the order of execution.
   *
   * @param work must be awaited by the caller, because this method marks its rejection as handled
   */
  endWith<T>(work: Promise<T>, onResult?: (result: T) => void): void {
    void work.then(
      (result) => {
        onResult?.(result);
        this.end();
      },
      (error: unknown) => this.fail(error).end(),
    );
  }
}

/** Runs the callback in the context that a subscriber attached to the activity, if any. */
export function within<T>(activity: TracedActivity<Scope> | undefined, callback: () => T): T {
  const around = activity?.facts.around;
  return around ? around(callback) : callback();
}
