import { checkJson } from '../../base/json.js';
import { validate } from '../../base/schema.js';
import type { JobBody, Prerequisite } from './records.js';
import { type CheckedQueueOptions, checkEnqueueOptions, type EnqueueOptions } from './options.js';
import type { QueueContext } from './context.js';

/** A job that is checked and ready to be put. */
export interface PreparedJob {
  readonly id: string;
  readonly body: Omit<JobBody, 'place'>;
  /** Wall clock, milliseconds since 1970; undefined: at once. */
  readonly runAt: number | undefined;
  /** If `runAt` is so long after the call. */
  readonly delayMs: number | undefined;
  /** It takes the place of what is remembered of an earlier job with its id. */
  readonly reusesId: boolean;
  /** If one of its id is in the queue, that one gets its value, or it runs after that. */
  readonly replaces: boolean;
  /** The jobs that it waits for first. */
  readonly after?: readonly Prerequisite[];
  /** The size of its value. */
  readonly bytes: number;
}

/** How many jobs fit into one transaction: the server takes 128 operations, and requests of 1.5 MB. */
export const jobsPerTransaction = 40;
/** The largest value, as JSON: the server refuses requests of more than 1.5 MB. */
export const maxValueBytes = 900_000;

/**
 * Checks a job and completes it with the defaults of its queue. No I/O.
 *
 * @throws InvalidValueError, TypeError, RangeError; ClosedError
 */
export async function prepareJob(
  { layout, connection }: QueueContext,
  queueOptions: CheckedQueueOptions,
  value: unknown,
  options: EnqueueOptions,
): Promise<PreparedJob> {
  const now = connection.runtime.wallNow();
  const what = `${layout.title}: enqueue`;
  const { id, runAt, delayMs, ...checked } = checkEnqueueOptions(options, queueOptions, now, what);
  connection.closing.throwIfAborted();
  const snapshot = await snapshotValue(queueOptions, value, maxValueBytes, `value for ${layout.title}`);
  const { priority, attempts, backoff, group, expiresAt, timeoutMs } = checked;
  const body = {
    value: snapshot.value,
    priority,
    attempts,
    backoff,
    enqueuedAt: now,
    ...(group !== undefined && { group }),
    ...(expiresAt !== undefined && { expiresAt }),
    ...(timeoutMs !== undefined && { timeoutMs }),
    ...(id !== undefined && { isNamed: true as const }),
  };
  return {
    id: id ?? connection.runtime.id().toString(16).padStart(16, '0'),
    body,
    runAt,
    delayMs,
    reusesId: options.reuseId === true || options.replace === true,
    replaces: options.replace ?? false,
    bytes: snapshot.bytes,
  };
}

/** A copy of a value, as it is after a way through JSON. */
interface Snapshot {
  readonly value: unknown;
  /** Its size as JSON. */
  readonly bytes: number;
}

/**
 * Checks a value and copies it: it is sent later, together with other jobs, and the caller may change the original
 * meanwhile.
 *
 * @throws InvalidValueError; TypeError; RangeError if it is too large
 */
export async function snapshotValue(
  { schema }: Pick<CheckedQueueOptions, 'schema'>,
  value: unknown,
  maxBytes: number,
  what: string,
): Promise<Snapshot> {
  const text = JSON.stringify(checkJson(value));
  const bytes = Buffer.byteLength(text);
  if (bytes > maxBytes) throw new RangeError(`${what}: ${bytes} bytes exceeds the maximum of ${maxBytes}`);
  const copy: unknown = JSON.parse(text);
  // The schema checks what a worker will read: a Date, for example, is a string there.
  if (schema) await validate(schema, copy, what);
  return { value: copy, bytes };
}

/** Splits jobs, in their order, so that each part fits into one transaction and has no id twice. */
export function splitForTransactions<Job extends Pick<PreparedJob, 'id' | 'bytes'>>(
  jobs: readonly Job[],
  maxBytes: number = maxValueBytes,
): readonly (readonly Job[])[] {
  const all: Job[][] = [];
  let ids = new Set<string>();
  let bytes = 0;
  for (const job of jobs) {
    bytes += job.bytes;
    const last = all.at(-1);
    if (last && last.length < jobsPerTransaction && bytes <= maxBytes && !ids.has(job.id)) {
      last.push(job);
      ids.add(job.id);
    } else {
      all.push([job]);
      ids = new Set([job.id]);
      bytes = job.bytes;
    }
  }
  return all;
}
