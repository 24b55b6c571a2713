import type { Login } from '../role.js';

/** The options of a client process, passed as JSON in its only argument. */
export interface ClientOptions {
  /** The process name, which is also the prefix of its desks' names. */
  readonly name: string;
  readonly workload: string;
  /** The number of clients (desks) in the process. Each has its own connection. */
  readonly desks: number;
  readonly endpoints: readonly string[];
  /** Set if authentication is enabled. */
  readonly login?: Login;
  readonly namespace: string;
  readonly ttlMs: number;
  readonly dialTimeoutMs: number;
  readonly seed: number;
  /** The file to which the process writes its history. */
  readonly history: string;
  readonly aims: readonly Aim[];
  /** The rate of the process's clock, relative to real time. */
  readonly clockRate: number;
}

/** A trigger that fires when the library passes a probe point in a protocol. */
export interface Aim {
  /** The name of the probe point. See `Runtime.probe`, and the `use.*` points of the workloads. */
  readonly probe: string;
  /** The pass on which to fire, where 1 is the next pass. */
  readonly nth: number;
  /**
   * With `stop` or `kill`, the process immediately pauses or kills itself. With `tell`, it notifies the
   * parent.
   */
  readonly act: 'stop' | 'kill' | 'tell';
}

/** A message from the parent to a client process. */
export type Order =
  | { readonly order: 'aim'; readonly aim: Aim }
  /** Removes all `stop` and `kill` triggers. */
  | { readonly order: 'disarm' }
  /** Sets the offset of the wall clock. */
  | { readonly order: 'jump'; readonly aheadMs: number }
  /** Runs the garbage collector. */
  | { readonly order: 'collect' }
  /** Stops starting new rounds and releases all holds. */
  | { readonly order: 'rest' }
  /** Runs the workload's final step. Sent to one client after all clients have stopped. */
  | { readonly order: 'finish' }
  /** Closes the clients and exits. */
  | { readonly order: 'end' };

/** A message from a client process to the parent. */
export type Report =
  | { readonly report: 'ready' | 'disarmed' | 'rested' | 'finished' | 'collected' }
  /** All clients are closed. `timers` is the number of timers still pending. */
  | { readonly report: 'closed'; readonly timers: number }
  /** A desk completed a round successfully. */
  | { readonly report: 'round'; readonly desk: number }
  | { readonly report: 'passed'; readonly probe: string };
