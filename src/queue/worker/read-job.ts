import { toText } from '../../base/bytes.js';
import { report } from '../../base/diagnostics.js';
import { type StandardSchema, validate } from '../../base/schema.js';
import type { QueueContext } from '../model/context.js';
import { attemptOf, bodyIn, type JobBody, placeholderBody } from '../model/records.js';
import type { ClaimedJob } from './claim.js';
import { afterFailure, type Disposition } from './disposition.js';
import { type OwnedJob, settle } from './settle.js';
import { beginProcessing } from './tracing.js';

/** A claimed job and the value for its handler. */
export interface ReadJob {
  readonly job: OwnedJob;
  /** A copy, so that mutating it does not affect what is stored. */
  readonly value: unknown;
}

/** Is notified of a claimed job that is not delivered. */
export interface ReadListener {
  /** Called with the job's group once the job is dead-lettered or requeued. */
  ended(group: string | undefined): void;
  /** Called if the schema rejects the job's value. */
  refused(error: unknown): void;
}

/**
 * Decodes and validates a claimed job. An expired or unreadable job is dead-lettered. If the schema rejects
 * the value, only this attempt fails, because the next worker may have a newer schema.
 *
 * @returns undefined if the job was settled instead
 * @throws ConflictError if a newer version of Conclave wrote the job. It is requeued for a newer worker.
 */
export async function readJob(
  context: QueueContext,
  schema: StandardSchema | undefined,
  claimed: ClaimedJob,
  listener: ReadListener,
): Promise<ReadJob | undefined> {
  const { connection, layout } = context;
  const { runtime } = connection;
  let stored: JobBody | undefined;
  try {
    stored = bodyIn(claimed.body);
  } catch (error) {
    // Requeuing needs only the priority.
    const unread = withBody(claimed, { ...placeholderBody, priority: claimed.priority });
    await settle(context, unread, { kind: 'requeue', delayMs: 0 });
    throw error;
  }
  const body = stored ?? { ...placeholderBody, value: claimed.body && toText(claimed.body.value) };
  const job = withBody(claimed, body);
  const settleAs = async (disposition: Disposition): Promise<undefined> => {
    await settle(context, job, disposition);
    listener.ended(body.group);
  };
  if (!stored) {
    const error = "the job's data is missing or was written by another application";
    return settleAs({ kind: 'dead', reason: 'unreadable', error });
  }
  if (runtime.wallNow() > (body.expiresAt ?? Infinity)) return settleAs({ kind: 'dead', reason: 'expired' });
  const value = typeof body.value === 'object' ? bodyIn(claimed.body)?.value : body.value;
  if (!schema) return { job, value };
  try {
    return { job, value: await validate(schema, value, `job ${JSON.stringify(job.id)} of ${layout.title}`) };
  } catch (error) {
    const { id, record } = job;
    report('conclave:job-failed', () => ({ queue: layout.title, id, attempt: attemptOf(record), error }));
    beginProcessing(context, job)?.fail(error).end();
    listener.refused(error);
    return settleAs(afterFailure(runtime, job, { error, reason: 'unreadable' }));
  }
}

function withBody(
  { id, record, ticket, readyKey, isUntouched, keepsSlot }: ClaimedJob,
  body: JobBody,
): OwnedJob {
  return { id, body, record, ticket, readyKey, isUntouched, keepsSlot };
}
