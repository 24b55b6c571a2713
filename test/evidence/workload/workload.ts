import type { Conclave, Hold } from '../../../src/index.js';
import type { Random } from '../../../src/testing/random.js';
import type { ClockSettings } from '../history/limits/clocks.js';
import type { Change, Entry, Facts, Violation } from '../history/record.js';

/**
 * The environment of one client in a run. The same workload runs in virtual time and in a process on a real
 * cluster.
 */
export interface WorkloadContext {
  /** The client's name in histories. */
  readonly name: string;
  readonly conclave: Conclave;
  readonly random: Random;
  /** The seed of a simulated run, for choices on which all clients must agree. */
  readonly seed?: number;
  /** The client's value of that queue option, in a simulated run whose clients use it. */
  readonly keepRecent?: number | undefined;
  /** The stored form of the client's queues. @default 1 */
  readonly queueFormat?: 2;
  /** Aborts when the client must stop. It should then acquire nothing more and release its holds. */
  readonly signal: AbortSignal;
  /**
   * Waits for `ms` milliseconds on the client's clock. Resolves early, without an error, when `signal`
   * aborts.
   */
  pause(ms: number): Promise<void>;
  /** Blocks the event loop for `ms` milliseconds. Only a simulation does so, and only while it injects faults. */
  compute?(ms: number): void;
  /**
   * Runs a call, and records it with its result. An error is recorded and rethrown; `outcomeOf` decides which
   * errors leave the outcome unknown.
   *
   * @param output extracts the facts to record from the result
   */
  call<T>(
    call: string,
    on: string,
    input: Facts,
    work: () => Promise<T>,
    output?: (result: T) => Facts,
  ): Promise<T>;
  /**
   * Registers a hold, and must be called for every grant. A loss is recorded as `lost`, with key, token and
   * reason. A simulation also checks that the ticket exists whenever the hold reports being held.
   *
   * @returns the same hold
   */
  claim<H extends Hold>(on: string, hold: H): H;
  /** Records a notification that the client received outside a call. */
  note(what: string, on: string, facts?: Facts): void;
}

/** The path that the clients of a workload with `deniable` have no permission for. */
export const forbiddenPath = '/forbidden';

/** Everything that a run recorded. */
export interface Evidence {
  /** Sorted by time. */
  readonly entries: readonly Entry[];
  /** Sorted by revision, without gaps. */
  readonly changes: readonly Change[];
  /** The namespace of the clients. */
  readonly namespace: string;
  /** The session TTL of all clients. */
  readonly ttlMs: number;
  /**
   * The maximum delay between a change and its observation.
   *
   * @default 0
   */
  readonly lagMs?: number;
  /**
   * The maximum fraction by which one wall clock runs faster than another, counted from the first entry.
   *
   * @default 0.25
   */
  readonly clockDrift?: number;
  /**
   * When the clients were closed.
   *
   * @default unknown
   */
  readonly closedAt?: number;
  /** The seed and the clocks of a simulated run. */
  readonly seed?: number;
  readonly clocks?: ClockSettings;
}

/** The operations that clients repeat, and the invariants that must hold for them. */
export interface Workload {
  readonly name: string;
  /**
   * The minimum number of clients for a meaningful run.
   *
   * @default 2
   */
  readonly clients?: number;
  /**
   * Whether the workload's requests belong to no session. An unresponsive member is then abandoned after the
   * request timeout of the etcd client, instead of a timeout derived from the TTL.
   *
   * @default false
   */
  readonly needsNoSession?: boolean;
  /**
   * If set, simulated clients use `keepAlive: 'thread'` with this limit, and the faults include stalls.
   *
   * @default no thread
   */
  readonly maxStallMs?: number;
  /**
   * If set, most simulated runs delay each message by up to this long while faults are injected. Without
   * latency, requests of different clients are rarely in flight at the same time.
   *
   * @default no latency, except from a fault
   */
  readonly latencyMs?: number;
  /**
   * If set, simulated faults include rotated passwords, and denials of these key prefixes. The clients also
   * never have permission for `forbiddenPath`.
   *
   * @default etcd rejects no client
   */
  readonly deniable?: readonly string[];
  /**
   * Whether etcd keeps electing leaders in some simulated runs, until `finish` has returned.
   *
   * @default false
   */
  readonly outlastsElections?: boolean;
  /**
   * Whether some simulated runs cut all clients off from etcd for longer than their request timeout.
   *
   * @default false
   */
  readonly hasOutages?: boolean;
  /**
   * Whether simulated faults include dropped watch events, a restore, a stalled dispatcher and a distant client.
   *
   * @default false
   */
  readonly hasQueueFaults?: boolean;
  /**
   * The share of those runs that have a distant client.
   *
   * @default 0.2
   */
  readonly farShare?: number;
  /**
   * Whether half of the simulated runs are long and have only the faults under which progress has a tight bound.
   *
   * @default false
   */
  readonly hasMildRuns?: boolean;
  /**
   * Whether the faults of simulated runs are only dropped watch events, a full quota, a restore and latency.
   *
   * @default false
   */
  readonly hasOnlySilentFaults?: boolean;
  /**
   * The share of simulated runs whose wall clocks differ by seconds from the start.
   *
   * @default 0
   */
  readonly skewedShare?: number;
  /**
   * Whether the clients of some simulated runs get a `keepRecent`.
   *
   * @default false
   */
  readonly usesKeepRecent?: boolean;
  /**
   * The number of keys after which a simulated session continues on another lease.
   *
   * @default one lease per session
   */
  readonly keysPerLease?: number;
  /**
   * The prefixes of keys that a simulated run may leave behind, in addition to persistent keys.
   *
   * @default none
   */
  readonly leavesKeys?: readonly string[];
  /**
   * The number of ordinary micro runs that one micro run of this workload counts as, because it does more.
   *
   * @default 1
   */
  readonly weight?: number;
  /**
   * Whether `npm run simulate -- --short` omits the workload, because it is a slow variant of another.
   *
   * @default false
   */
  readonly skipsShortRun?: boolean;
  /**
   * Runs one round of one client. It may throw errors of the library; the runner then continues with the next
   * round.
   */
  runRound(context: WorkloadContext): Promise<void>;
  /**
   * Runs on one client after all clients have finished their rounds and the faults are cleared, so that
   * nothing is left waiting.
   */
  finish?(context: WorkloadContext): Promise<void>;
  /** Checks the evidence after all clients have stopped and all faults are cleared. */
  check(evidence: Evidence): readonly Violation[];
  /**
   * The events that a batch of runs must reach; otherwise it tests less than it seems to. See
   * `WorkloadContext.note` and the error codes.
   */
  readonly sometimes?: readonly string[];
  /** Returns the events for `sometimes` that only etcd's history shows. */
  reached?(evidence: Evidence): readonly string[];
}
