import { toText } from '../../base/bytes.js';
import { report } from '../../base/diagnostics.js';
import { type StandardSchema, validate } from '../../base/schema.js';
import { beginProcessing } from './tracing.js';
import type { ClaimedJob } from './claim.js';
import { afterFailure } from '../model/old-attempts.js';
import { attemptOf, bodyIn, type JobBody } from '../model/records.js';
import type { DeadReason } from '../model/moves.js';
import { type HeldJob, settle } from './settle.js';
import type { QueueContext } from '../model/context.js';

/** A claimed job with the value for its handler. */
export interface ReadJob {
  readonly job: HeldJob;
  readonly value: unknown;
}

/** Who hears of a job that its worker does not get. */
export interface ReadListener {
  /** The job is a dead letter, or waits for another attempt. @param group of the job */
  ended(group: string | undefined): void;
  /** The schema has refused its value. */
  refused(error: unknown): void;
}

/**
 * Reads a claimed job. One that has expired or cannot be read becomes a dead letter. If the schema refuses the value, the
 * attempt has failed: the next one may be that of a worker that knows such jobs, as in a rolling deploy.
 *
 * @returns undefined if there is nothing to work on
 * @throws ConflictError if a newer version of this library has put it: the job is given back, for a worker of that version
 */
export async function readJob(
  context: QueueContext,
  schema: StandardSchema | undefined,
  claimed: ClaimedJob,
  listener: ReadListener,
): Promise<ReadJob | undefined> {
  const { connection, layout } = context;
  const stored = await bodyOf(context, claimed);
  const body = stored ?? { ...nothing, value: claimed.body && toText(claimed.body.value) };
  const job: HeldJob = { ...claimed, body };
  const bury = async (reason: DeadReason, error?: string): Promise<undefined> => {
    const record = { ...job.record, ...(error !== undefined && { error }) };
    await settle(context, job, { kind: 'dead', job: { ...job, record }, reason });
    listener.ended(body.group);
  };
  if (!stored) return bury('unreadable', "the job's data is missing or was written by another application");
  const { expiresAt, value } = body;
  const { runtime } = connection;
  if (expiresAt !== undefined && runtime.wallNow() > expiresAt) return bury('expired');
  if (!schema) return { job, value };
  try {
    const checked = await validate(schema, value, `job ${JSON.stringify(job.id)} of ${layout.title}`);
    return { job, value: checked };
  } catch (error) {
    const { id, record } = job;
    report('conclave:job-failed', () => ({ queue: layout.title, id, attempt: attemptOf(record), error }));
    beginProcessing(context, job)?.fail(error).end();
    listener.refused(error);
    await settle(context, job, afterFailure(runtime, job, { error, reason: 'unreadable' }));
    listener.ended(body.group);
    return undefined;
  }
}

async function bodyOf(context: QueueContext, claimed: ClaimedJob): Promise<JobBody | undefined> {
  try {
    return bodyIn(claimed.body);
  } catch (error) {
    // To give it back, only its priority is needed.
    const job = { ...claimed, body: { ...nothing, priority: claimed.priority } };
    await settle(context, job, { kind: 'requeue', job, delayMs: 0 });
    throw error;
  }
}

/** Stands for a body that cannot be read. */
export const nothing: JobBody = {
  value: null,
  priority: 0,
  attempts: 1,
  backoff: { minMs: 0, maxMs: 0 },
  enqueuedAt: 0,
  place: '',
};
