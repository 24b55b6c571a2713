import type { DiagnosticEvents } from '../../base/diagnostics.js';
import type { QueueContext } from './context.js';

type JobEvent<Name extends keyof DiagnosticEvents> = Omit<DiagnosticEvents[Name], keyof QueueFields>;
type QueueFields = Pick<DiagnosticEvents['conclave:job-failed'], 'namespace' | 'queue' | 'queueName'>;

/**
 * Publishes a failed attempt. Call it only after etcd has stored the failure. A worker that fails to store it
 * counts as lost, so maintenance would publish the same attempt again.
 */
export function reportFailedAttempt(context: QueueContext, event: JobEvent<'conclave:job-failed'>): void {
  context.client.reporter.report('conclave:job-failed', () => ({ ...queueFields(context), ...event }));
}

/** Publishes a dead letter that etcd has stored. */
export function reportDeadLetter(context: QueueContext, event: JobEvent<'conclave:job-dead'>): void {
  context.client.reporter.report('conclave:job-dead', () => ({ ...queueFields(context), ...event }));
}

function queueFields({ client, layout }: QueueContext): QueueFields {
  return { namespace: client.namespace, queue: layout.title, queueName: layout.name };
}
