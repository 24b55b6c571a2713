import type { DiagnosticEvents, DiagnosticJob } from '../../base/diagnostics.js';
import { TransportError } from '../../store/transport.js';
import type { LogLine } from './logger.js';

export interface LogEntry extends LogLine {
  /** The limit on lines with this message, which must then be a constant. @default Infinity */
  readonly perMinute?: number;
  /** Further fields. Each scope gets one line per minute despite the limit, so that no queue hides another. */
  readonly scope?: Record<string, string>;
  /** Drops the line if its error already has one. */
  readonly mayRepeat?: boolean;
}

export type LogRules = {
  readonly [Name in keyof DiagnosticEvents]?: (event: DiagnosticEvents[Name]) => LogEntry | undefined;
};

/** Matches the claim on a job, and the holds that a queue acquires for itself. */
const holdOfQueue = /\/queue\/[^/]+\/(active|live|keepers|maintainers|limit-keepers|permits)\//;

/**
 * Decides which events of one client are logged, and how. Each rule lists its fields, so that a field that is
 * added to a payload is not logged by accident. The `error` of an event is added as a summary.
 */
export function logRules(): LogRules {
  let hasLostSession = false;
  return {
    'conclave:session-lost': ({ leaseId, reason }) => {
      if (reason === 'closed') return undefined;
      hasLostSession = true;
      const fields = { leaseId: String(leaseId), reason };
      return { level: 'error', message: 'session lost', fields, perMinute: 10 };
    },
    'conclave:session-opened': ({ leaseId }) => {
      if (!hasLostSession) return undefined;
      hasLostSession = false;
      const fields = { leaseId: String(leaseId) };
      return { level: 'info', message: 'session opened after a loss', fields, perMinute: 10 };
    },
    'conclave:lost': ({ key, fencingToken, heldMs }) => {
      // A lost session ends dozens of these, which must not use up the lines for the application's locks.
      const area = holdOfQueue.exec(key)?.[1];
      if (area !== undefined && area !== 'active' && area !== 'live') return undefined;
      const fields = { key, fencingToken: String(fencingToken), heldMs: Math.round(heldMs) };
      return { level: 'error', message: area ? 'job claim lost' : 'hold lost', fields, perMinute: 20 };
    },
    'conclave:failover': ({ from, to }) => {
      const message = 'failed over to another endpoint';
      return { level: 'warn', message, fields: { from, to }, perMinute: 5 };
    },
    'conclave:retry': ({ what, attempt, error }) => {
      // Idle connections are closed and auth tokens expire, so a single retry of a request is routine.
      // The keep-alive thread sends its transport errors as text.
      const isOfRequest = error instanceof TransportError || what.startsWith('keep-alive thread: ');
      if (attempt === 1 && isOfRequest) return undefined;
      return { level: 'warn', message: 'retrying', fields: { what, attempt }, perMinute: 1 };
    },
    'conclave:call-failed': ({ call, state }) =>
      state === 'ended'
        ? { level: 'error', message: 'long-running call ended', fields: { call }, perMinute: 20 }
        : {
            level: 'warn',
            message: 'long-running call is retrying',
            fields: { call },
            perMinute: 2,
            mayRepeat: true,
          },
    'conclave:config-failed': ({ key }) => {
      return { level: 'warn', message: 'configuration not updated', fields: { key }, perMinute: 10 };
    },
    'conclave:job-failed': (event) => ({
      level: 'warn',
      message: 'job attempt failed',
      ...aboutJob(event, { attempt: event.attempt }),
    }),
    'conclave:job-dead': (event) => ({
      level: 'error',
      message: 'job dead-lettered',
      ...aboutJob(event, { reason: event.reason, dependency: event.dependency }),
    }),
    'conclave:schedule-blocked': ({ namespace, queueName: queue, schedule, id }) => ({
      level: 'warn',
      message: 'schedule is skipping occurrences until its job finishes or is canceled',
      scope: { namespace, queue },
      fields: { schedule, id },
      perMinute: 20,
    }),
    'conclave:shutdown': ({ namespace, state }) => {
      return { level: 'info', message: `shutdown ${state}`, fields: { namespace } };
    },
    'conclave:warning': ({ message }) => ({ level: 'warn', message, fields: {} }),
  };
}

function aboutJob(
  { namespace, queueName: queue, id, group, type }: DiagnosticJob,
  others: LogEntry['fields'],
): Omit<LogEntry, 'level' | 'message'> {
  return { scope: { namespace, queue }, fields: { id, group, type, ...others }, perMinute: 200 };
}
