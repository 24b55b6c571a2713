import type { Login } from '../role.js';

/** The options of a client process, passed as JSON in its only argument. */
export interface ClientOptions {
  /** The process name, which is also the prefix of its clients' names. */
  readonly name: string;
  readonly workload: string;
  /** The number of clients in the process. Each has its own connection. */
  readonly clientsPerProcess: number;
  readonly endpoints: readonly string[];
  /** Set if authentication is enabled. */
  readonly login?: Login;
  readonly namespace: string;
  readonly ttlMs: number;
  readonly dialTimeoutMs: number;
  readonly seed: number;
  /** The file to which the process writes its history. */
  readonly history: string;
  readonly triggers: readonly Trigger[];
  /** The rate of the process's clock, relative to real time. */
  readonly clockRate: number;
}

/** A trigger that fires when the library passes a probe point in a protocol. */
export interface Trigger {
  /** The name of the probe point. See `Runtime.probe`, and the `use.*` points of the workloads. */
  readonly probe: string;
  /** The pass on which to fire, where 1 is the next pass. */
  readonly nth: number;
  /**
   * With `stop` or `kill`, the process immediately pauses or kills itself. With `report`, it notifies the
   * parent.
   */
  readonly act: 'stop' | 'kill' | 'report';
}

/** A message from the parent to a client process. */
export type Command =
  | { readonly command: 'arm'; readonly trigger: Trigger }
  /** Removes all `stop` and `kill` triggers. */
  | { readonly command: 'disarm' }
  /** Sets the offset of the wall clock. */
  | { readonly command: 'jump'; readonly aheadMs: number }
  /** Runs the garbage collector. */
  | { readonly command: 'collect' }
  /** Stops starting new rounds and releases all holds. */
  | { readonly command: 'drain' }
  /** Runs the workload's final step. Sent to one client after all clients have stopped. */
  | { readonly command: 'finish' }
  /** Closes the clients and exits. */
  | { readonly command: 'end' };

/** A message from a client process to the parent. */
export type Report =
  | { readonly report: 'ready' | 'disarmed' | 'drained' | 'finished' | 'collected' }
  /** All clients are closed. `timers` is the number of timers still pending. */
  | { readonly report: 'closed'; readonly timers: number }
  /** A client completed a round successfully. */
  | { readonly report: 'round'; readonly client: number }
  | { readonly report: 'passed'; readonly probe: string };
