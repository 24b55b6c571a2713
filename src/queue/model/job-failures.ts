import type { DiagnosticEvents } from '../../base/diagnostics.js';
import type { QueueContext } from './context.js';
import type { JobBody } from './records.js';

type JobEvent<Name extends keyof DiagnosticEvents> = Omit<DiagnosticEvents[Name], keyof SharedFields>;
type SharedFields = Pick<
  DiagnosticEvents['conclave:job-failed'],
  'namespace' | 'queue' | 'queueName' | 'group' | 'type'
>;

/**
 * Publishes a failed attempt. Call it only after etcd has stored the failure. A worker that fails to store it
 * counts as lost, so maintenance would publish the same attempt again.
 */
export function reportFailedAttempt(
  context: QueueContext,
  body: JobBody,
  event: JobEvent<'conclave:job-failed'>,
): void {
  context.client.reporter.report('conclave:job-failed', () => ({ ...fieldsOf(context, body), ...event }));
}

/** Publishes a dead letter that etcd has stored. */
export function reportDeadLetter(
  context: QueueContext,
  body: JobBody,
  event: JobEvent<'conclave:job-dead'>,
): void {
  context.client.reporter.report('conclave:job-dead', () => ({ ...fieldsOf(context, body), ...event }));
}

function fieldsOf(context: QueueContext, body: JobBody): SharedFields {
  const { title: queue, name: queueName } = context.layout;
  return { namespace: context.client.namespace, queue, queueName, ...groupAndType(context, body) };
}

/** Omits an undeclared `type`, because that is part of the value, which must not be logged. */
export function groupAndType({ types = {} }: QueueContext, { group, value }: JobBody): Partial<SharedFields> {
  const type = Object.keys(types).find((name) => name === Reflect.get(Object(value), 'type'));
  return { ...(group !== undefined && { group }), ...(type !== undefined && { type }) };
}
