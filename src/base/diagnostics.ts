import { type Channel, channel } from 'node:diagnostics_channel';
import { outsideCallbacks } from './callback-context.js';
import { serializable } from './serializable.js';

/** The fields of a diagnostic event that identify a job. */
export interface DiagnosticJob {
  namespace: string;
  /** A description, such as `queue "mails"`. */
  queue: string;
  queueName: string;
  id: string;
  group?: string;
  /** The job's type, if the publishing process declares it in `types`. */
  type?: string;
}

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
   * An attempt of a job failed, or its worker was lost. The process that stores the failure publishes it.
   * `error` is never undefined or null.
   */
  'conclave:job-failed': DiagnosticJob & { attempt: number; error: unknown };
  /**
   * A job was dead-lettered. `error` is the error of its last attempt, if that caused it. `dependency` is the
   * id of the job whose outcome caused it.
   */
  'conclave:job-dead': DiagnosticJob & {
    reason: 'failed' | 'crashed' | 'expired' | 'unreadable';
    error?: unknown;
    dependency?: string | undefined;
  };
  /**
   * A schedule with `overlap: 'skip'` has not fired for five occurrences and a minute, and its job `id` has not
   * finished. The process that runs the queue's maintenance publishes it, normally once for that job.
   */
  'conclave:schedule-blocked': {
    namespace: string;
    queue: string;
    queueName: string;
    schedule: string;
    id: string;
  };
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
  /** The client changed its endpoint, and the new endpoint has responded. */
  'conclave:failover': { from: string; to: string };
  /** A long-running call had an error. See `Health.failures`. */
  'conclave:call-failed': { call: string; state: 'retrying' | 'ended'; error: unknown };
  /**
   * The etcd cluster was re-created or restored from a snapshot. Every hold is lost or re-established, and
   * watches restart. `known` is the last revision seen before the change.
   */
  'conclave:other-store': { revision: bigint; known: bigint };
  /** A timer fired late because the event loop was blocked or the process was paused. */
  'conclave:event-loop-lag': { lagMs: number };
  /** A `shutdown` started, or finished closing the client. */
  'conclave:shutdown': { namespace: string; state: 'started' | 'finished' };
  /** A problem that does not fail a call. */
  'conclave:warning': { message: string; error?: unknown };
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
  'conclave:job-dead': channel('conclave:job-dead'),
  'conclave:schedule-blocked': channel('conclave:schedule-blocked'),
  'conclave:config-changed': channel('conclave:config-changed'),
  'conclave:config-failed': channel('conclave:config-failed'),
  'conclave:session-opened': channel('conclave:session-opened'),
  'conclave:session-lost': channel('conclave:session-lost'),
  'conclave:keep-alive': channel('conclave:keep-alive'),
  'conclave:retry': channel('conclave:retry'),
  'conclave:failover': channel('conclave:failover'),
  'conclave:call-failed': channel('conclave:call-failed'),
  'conclave:other-store': channel('conclave:other-store'),
  'conclave:event-loop-lag': channel('conclave:event-loop-lag'),
  'conclave:shutdown': channel('conclave:shutdown'),
  'conclave:warning': channel('conclave:warning'),
};

/**
 * Publishes one event. `payload` is called only if there is a subscriber or a listener. An event that belongs to
 * a client goes through its `Reporter`.
 */
export function report<Name extends keyof DiagnosticEvents>(
  name: Name,
  payload: () => DiagnosticEvents[Name],
  listener?: (event: DiagnosticEvents[Name]) => void,
): void {
  const target = channels[name];
  if (!target.hasSubscribers && !listener) return;
  outsideCallbacks(() => {
    const event = payload();
    listener?.(event);
    if (target.hasSubscribers) target.publish(serializable(event));
  });
}
