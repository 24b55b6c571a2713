import { type Channel, channel } from 'node:diagnostics_channel';
import { outsideCallbacks } from './outside-callbacks.js';
import { serializable } from './serializable.js';

/**
 * The events that Conclave publishes through `node:diagnostics_channel`, by channel name. A channel without
 * subscribers computes no payload. Channel names and payloads are public and stable. Times are in
 * milliseconds.
 */
export interface DiagnosticEvents {
  /**
   * A hold was granted. `waitedMs` is measured from the call and includes local queuing and opening the
   * session.
   */
  'conclave:acquired': { key: string; fencingToken: bigint; waitedMs: number };
  /** The application released a hold. */
  'conclave:released': { key: string; fencingToken: bigint; heldMs: number };
  /** A hold was lost, or must be assumed lost. */
  'conclave:lost': { key: string; fencingToken: bigint; heldMs: number; error: Error };
  /**
   * A `queue.work` handler threw or timed out, or a job failed schema validation. The job is retried or
   * dead-lettered.
   */
  'conclave:job-failed': { queue: string; id: string; attempt: number; error: unknown };
  /** A configuration value or setting changed. `revision` is 0n if the fallback is in effect. */
  'conclave:config-changed': { key: string; revision: bigint };
  /**
   * A configuration value could not be updated. Either the stored value is invalid or missing and the last
   * valid value stays in effect, or the watch failed and will be retried.
   */
  'conclave:config-failed': { key: string; error: unknown };
  'conclave:session-opened': { leaseId: bigint; ttlMs: number };
  'conclave:session-lost': { leaseId: bigint; reason: string };
  /** etcd responded to a lease renewal. */
  'conclave:keep-alive': { leaseId: bigint; endpoint: string; latencyMs: number };
  /** A request, a stream or a whole protocol step is being retried. */
  'conclave:retry': { what: string; attempt: number; error: unknown };
  /** A long-running call had an error. See `Health.failures`. */
  'conclave:call-failed': { call: string; state: 'retrying' | 'ended'; error: unknown };
  /**
   * The etcd cluster was re-created or restored from a snapshot. Every hold is lost or re-established, and
   * watches restart. `known` is the last revision seen before the change.
   */
  'conclave:other-store': { revision: bigint; known: bigint };
  /** A timer fired late because the event loop was blocked or the process was paused. */
  'conclave:event-loop-lag': { lagMs: number };
}

/**
 * Keeps strong references to the channels for the life of the process. Node keeps only a weak reference to a
 * channel that has no subscribers. If garbage collection runs at the wrong moment, Node drops subscribers
 * that are added afterward.
 */
const channels: Readonly<Record<keyof DiagnosticEvents, Channel>> = {
  'conclave:acquired': channel('conclave:acquired'),
  'conclave:released': channel('conclave:released'),
  'conclave:lost': channel('conclave:lost'),
  'conclave:job-failed': channel('conclave:job-failed'),
  'conclave:config-changed': channel('conclave:config-changed'),
  'conclave:config-failed': channel('conclave:config-failed'),
  'conclave:session-opened': channel('conclave:session-opened'),
  'conclave:session-lost': channel('conclave:session-lost'),
  'conclave:keep-alive': channel('conclave:keep-alive'),
  'conclave:retry': channel('conclave:retry'),
  'conclave:call-failed': channel('conclave:call-failed'),
  'conclave:other-store': channel('conclave:other-store'),
  'conclave:event-loop-lag': channel('conclave:event-loop-lag'),
};

/** Publishes one event. `payload` is called only if the channel has subscribers. */
export function report<Name extends keyof DiagnosticEvents>(
  name: Name,
  payload: () => DiagnosticEvents[Name],
): void {
  const target = channels[name];
  if (target.hasSubscribers) outsideCallbacks(() => target.publish(serializable(payload())));
}
