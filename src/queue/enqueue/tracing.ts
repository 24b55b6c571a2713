import { type Activities, TracedActivity } from '../../base/activity.js';
import type { QueueContext } from '../model/context.js';
import { maxTraceBytes } from '../model/prepare-job.js';
import type { PreparedJob } from '../model/prepared-job.js';

export type Sending = TracedActivity<Activities['enqueue']>;

export function beginSending(
  { client, layout }: QueueContext,
  jobs: readonly PreparedJob[],
): Sending | undefined {
  return TracedActivity.start('enqueue', client.runtime, () => ({
    namespace: client.namespace,
    queue: layout.name,
    endpoint: client.store.endpoint,
    ids: jobs.map(({ id }) => id),
    trace: {},
  }));
}

/**
 * Adds the producer's trace context to a job. If the context is too large, its longest fields are dropped,
 * which removes baggage before ids.
 */
export function withTrace(job: PreparedJob, sending: Sending | undefined): PreparedJob {
  if (!sending) return job;
  const fields = Object.entries(sending.facts.trace).sort(([, a], [, b]) => a.length - b.length);
  while (Buffer.byteLength(JSON.stringify(fields)) > maxTraceBytes) fields.pop();
  return fields.length === 0 ? job : { ...job, body: { ...job.body, trace: Object.fromEntries(fields) } };
}
