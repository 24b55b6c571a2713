import { toText } from '../../base/bytes.js';
import { isConclaveError } from '../../base/errors.js';
import { type StandardSchema, validateMaybeSync } from '../../base/schema.js';
import type { QueueContext } from '../model/context.js';
import { hasUndeclaredType } from '../model/job-types.js';
import type { CheckedQueueOptions } from '../model/options.js';
import { bodyIn, type JobBody, placeholderBody } from '../model/records.js';
import type { BodyReader } from './body-reader.js';
import type { ClaimedJob } from './claim.js';
import { afterFailure, afterUnknownType, type JobVerdict } from './disposition.js';
import { interruptible, type InterruptionContext } from './interruptible.js';
import type { ReceiveCall } from './receive-call.js';
import { type OwnedJob, settle } from './settle.js';
import { beginProcessing } from './tracing.js';

/** A claimed job and the value for its handler. */
export interface ReadJob {
  readonly job: OwnedJob;
  /** A copy, so that mutating it does not affect what is stored. */
  readonly value: unknown;
}

export interface ReadContext extends QueueContext, InterruptionContext {
  readonly options: Pick<CheckedQueueOptions, 'schema' | 'types' | 'timeoutMs'>;
  readonly bodies: BodyReader;
  /** Called with the group of a job that was settled instead of delivered. */
  readonly onGroup: (group: string | undefined) => void;
}

/**
 * Reads, decodes and validates a claimed job. An expired or unreadable job is dead-lettered. If the schema
 * rejects the value or times out, only this attempt fails, because the next worker may have a newer schema.
 * An unknown job type uses no attempt at first.
 *
 * @returns undefined if the job was settled instead
 * @throws ConflictError if a newer version of Conclave wrote the job. It is requeued for a newer worker.
 */
export async function readJob(
  context: ReadContext,
  claimed: ClaimedJob,
  call: ReceiveCall | undefined,
): Promise<ReadJob | undefined> {
  const { client, options, bodies } = context;
  let kv = claimed.body;
  if (kv === 'unread') {
    // A cancellation has to wait for the body, which names the group whose slot it frees.
    const read = await interruptible(
      context,
      { id: claimed.id, ticket: claimed.ticket, call },
      (interrupted) => bodies.read(claimed, interrupted),
    );
    if (!read) return drop(context, withoutBody(claimed), returned);
    kv = read.result;
  }
  let stored: JobBody | undefined;
  try {
    stored = bodyIn(kv);
  } catch (error) {
    await settle(context, withoutBody(claimed), { kind: 'requeue', delayMs: 0 });
    throw error;
  }
  const body = stored ?? { ...placeholderBody, value: kv && toText(kv.value) };
  const job = withBody(claimed, body);
  if (!stored) {
    const error = "the job's data is missing or was written by another application";
    return drop(context, job, { kind: 'dead', reason: 'unreadable', error });
  }
  if (client.runtime.wallNow() > (body.expiresAt ?? Infinity))
    return drop(context, job, { kind: 'dead', reason: 'expired' });
  const value = typeof body.value === 'object' ? bodyIn(kv)?.value : body.value;
  return options.schema ? validateJob(context, { job, value, schema: options.schema }, call) : { job, value };
}

async function validateJob(
  context: ReadContext,
  { job, value, schema }: ReadJob & { readonly schema: StandardSchema },
  call: ReceiveCall | undefined,
): Promise<ReadJob | undefined> {
  const { client, options } = context;
  const { id, ticket, body } = job;
  try {
    const output = validateMaybeSync(schema, value, ticket.title);
    if (!(output instanceof Promise)) return { job, value: output };
    const limits = { timeoutMs: body.timeoutMs ?? options.timeoutMs, signal: ticket.messages.releaseRequest };
    const valid = await interruptible<unknown>(context, { id, ticket, call, ...limits }, () => output);
    if (valid) return { job, value: valid.result };
  } catch (error) {
    beginProcessing(context, job)?.fail(error).end();
    const reason = isConclaveError(error, 'WAIT_TIMEOUT') ? 'failed' : 'unreadable';
    const isUnknown = options.types && hasUndeclaredType(body.value, options.types);
    const deferral = isUnknown ? afterUnknownType(client.runtime, job.record, error) : undefined;
    const verdict = {
      ...(deferral ?? afterFailure(client.runtime, job, { error, reason })),
      failure: { error },
    };
    return drop(context, job, verdict).finally(() => call?.worker?.onError(error));
  }
  return drop(context, job, returned);
}

/** Ends a canceled job, and has no effect on a lost one. */
const returned: JobVerdict = { kind: 'returned' };

async function drop(context: ReadContext, job: OwnedJob, disposition: JobVerdict): Promise<undefined> {
  await settle(context, job, disposition);
  context.onGroup(job.body.group);
}

/** Returning a job to the queue needs only its priority. */
function withoutBody(claimed: ClaimedJob): OwnedJob {
  return withBody(claimed, { ...placeholderBody, priority: claimed.priority });
}

function withBody(
  { id, record, ticket, readyKey, isUntouched, keepsSlot }: ClaimedJob,
  body: JobBody,
): OwnedJob {
  return { id, body, record, ticket, readyKey, isUntouched, keepsSlot };
}
