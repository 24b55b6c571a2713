import { toText } from '../../base/bytes.js';
import { Cancellation, whenAborted } from '../../base/cancellation.js';
import { isConclaveError, WaitTimeoutError } from '../../base/errors.js';
import { failureText } from '../../base/failure-text.js';
import type { Runtime, Timer } from '../../base/runtime.js';
import { type StandardSchema, validateMaybeSync } from '../../base/schema.js';
import { defaultDrainTimeoutMs } from '../../core/session/stop-sequence.js';
import { get } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { type ReadItem, ReadPacer } from '../../store/read/read-pacer.js';
import { unthrottledStore } from '../../store/traffic-classes.js';
import { backoffMs, retry } from '../../store/request/retry.js';
import { withFailure } from '../model/attempts.js';
import type { QueueContext } from '../model/context.js';
import { backoffOf } from '../model/job-settings.js';
import { hasUndeclaredType } from '../model/job-types.js';
import type { CheckedQueueOptions } from '../model/options.js';
import { bodyIn, type JobBody, type JobRecord, placeholderBody } from '../model/records.js';
import type { Recipient } from './receive-call.js';
import { beginProcessing } from './tracing.js';
import { afterFailure, type ClaimedJob, type JobVerdict, type OwnedJob } from './verdict.js';

/** How long a job may wait for a worker that knows its type or schema, which is enough for a rolling deploy. */
const unknownTypeMs = 3_600_000;
/** Ends a canceled job, and has no effect on a lost one. */
const returned: JobVerdict = { kind: 'returned' };

/** A claimed job and the value for its handler. */
export interface ReadJob {
  readonly job: OwnedJob;
  /** A copy, so that mutating it does not affect what is stored. */
  readonly value: unknown;
}

export interface ReadContext extends QueueContext {
  /** The calls that could inherit a job. */
  readonly pending: { readonly size: number };
  readonly options: Pick<CheckedQueueOptions, 'schema' | 'types' | 'timeoutMs' | 'attempts' | 'backoff'>;
  /** Set if a claim can leave a body unread. */
  readonly bodies?: BodyReader;
  /** Called with the group of a job that was settled instead of delivered. */
  readonly onGroup?: (group: string | undefined) => void;
}

/**
 * Reads, decodes and validates a claimed job. An expired or unreadable job is dead-lettered. If the schema
 * rejects the value or times out, only this attempt fails, because the next worker may have a newer schema.
 * An unknown job type, or a value that the producer's schema accepted, uses no attempt at first.
 *
 * @returns undefined if the job was settled instead
 * @throws ConflictError if a newer version of Conclave wrote the job. It is requeued for a newer worker.
 */
export async function readJob(
  context: ReadContext,
  claimed: ClaimedJob,
  call: Recipient | undefined,
): Promise<ReadJob | undefined> {
  const { client, options, bodies } = context;
  let kv = claimed.body;
  if (kv === 'unread') {
    if (!bodies) throw new TypeError('a claim without its body needs a BodyReader');
    // A cancellation has to wait for the body, which names the group whose slot it frees.
    const read = await interruptible(context, { job: claimed, call }, (interrupted) =>
      bodies.read(claimed, interrupted),
    );
    if (!read) return drop(context, withoutBody(claimed, options), returned);
    kv = read.result;
  }
  let stored: JobBody | undefined;
  try {
    stored = bodyIn(kv);
  } catch (error) {
    await claimed.claim.settle(withoutBody(claimed, options), { kind: 'requeue', delayMs: 0 });
    throw error;
  }
  const body = stored ?? substituteBody(claimed, kv);
  const job = withBody(claimed, body, options);
  if (!stored) {
    const error = "the job's data is missing or was written by another application";
    return drop(context, job, { kind: 'dead', reason: 'unreadable', error });
  }
  if (client.runtime.wallNow() > (body.expiresAt ?? Infinity))
    return drop(context, job, { kind: 'dead', reason: 'expired' });
  // Decoding the body again makes the handler's copy.
  const value = typeof body.value === 'object' ? bodyIn(kv)?.value : body.value;
  return options.schema ? validateJob(context, { job, value, schema: options.schema }, call) : { job, value };
}

async function validateJob(
  context: ReadContext,
  { job, value, schema }: ReadJob & { readonly schema: StandardSchema },
  call: Recipient | undefined,
): Promise<ReadJob | undefined> {
  const { client, options } = context;
  const { ticket, body } = job;
  try {
    const output = validateMaybeSync(schema, value, ticket.title);
    if (!(output instanceof Promise)) return { job, value: output };
    const limits = { timeoutMs: body.timeoutMs ?? options.timeoutMs, signal: ticket.messages.releaseRequest };
    const valid = await interruptible<unknown>(context, { job, call, ...limits }, () => output);
    if (valid) return { job, value: valid.result };
  } catch (error) {
    beginProcessing(context, job)?.fail(error).end();
    const reason = isConclaveError(error, 'WAIT_TIMEOUT') ? 'failed' : 'unreadable';
    const isUnknown =
      (body.isValidated === true && isConclaveError(error, 'INVALID_VALUE')) ||
      (options.types && hasUndeclaredType(body.value, options.types));
    const deferral = isUnknown ? afterUnknownType(client.runtime, job.record, error) : undefined;
    const verdict = deferral ?? afterFailure(client.runtime, job, { error, reason });
    return drop(context, job, verdict).finally(() => call?.runner?.onError(error));
  }
  return drop(context, job, returned);
}

/** Delays a job of an unknown type or schema without using an attempt. @returns undefined if it has waited long enough */
function afterUnknownType(runtime: Runtime, record: JobRecord, cause: unknown): JobVerdict | undefined {
  const at = runtime.wallNow();
  const first = record.errors?.find((each) => each.isUnknownType);
  // A clock that was far ahead at the first rejection must not extend the wait indefinitely.
  const waitedMs = Math.abs(at - (first?.at ?? at));
  if (waitedMs >= unknownTypeMs) return undefined;
  // This worker is always free, so it rejects a backlog many times. Doubling would leave the others idle.
  const delayMs = backoffMs(runtime, 0, { minMs: 1_000 + waitedMs / 4, maxMs: 60_000, jitter: 'half' });
  const error = failureText(cause);
  const requeue = { kind: 'requeue', delayMs, failure: { error: cause } } as const;
  if (first) return { ...requeue, unknownType: { error } };
  const errors = withFailure(record, { at, error, isUnknownType: true });
  return { ...requeue, unknownType: { error, errors } };
}

async function drop(context: ReadContext, job: OwnedJob, verdict: JobVerdict): Promise<undefined> {
  await job.claim.settle(job, verdict, ({ newGroup }) => {
    if (newGroup !== undefined) context.onGroup?.(newGroup);
  });
  context.onGroup?.(job.body.group);
}

/** Replaces a missing or foreign body. If the record does not name the group, maintenance frees the job's slot. */
function substituteBody({ record: { admission } }: ClaimedJob, kv: KeyValue | undefined): JobBody {
  return { ...placeholderBody, value: kv && toText(kv.value), ...(admission && { group: admission.group }) };
}

type RetryOptions = Partial<Pick<CheckedQueueOptions, 'attempts' | 'backoff'>>;

/** Returning a job to the queue needs only its priority. */
export function withoutBody(claimed: ClaimedJob, options: RetryOptions): OwnedJob {
  return {
    ...withBody(claimed, { ...placeholderBody, priority: claimed.priority }, options),
    lacksBody: true,
  };
}

function withBody(
  claimed: ClaimedJob,
  body: JobBody,
  { attempts: workerAttempts, backoff }: RetryOptions,
): OwnedJob {
  const stored = claimed.record;
  const record = stored.workerAttempts === workerAttempts ? stored : { ...stored, workerAttempts };
  return { ...claimed, body, record, backoff: backoffOf(body, backoff) };
}

interface UndeliveredJob {
  readonly job: ClaimedJob | OwnedJob;
  /** The call for which the job was claimed. */
  readonly call: Recipient | undefined;
  /** @default Infinity */
  readonly timeoutMs?: number;
  /** Also interrupts the step. @default never */
  readonly signal?: Cancellation;
}

/**
 * Runs a step between the claim of a job and its delivery, when no `Delivery` watches the claim yet.
 *
 * @returns undefined as soon as the job is lost, its caller stops, or the client closes
 * @throws WaitTimeoutError after `timeoutMs`; the error of the step
 */
async function interruptible<T>(
  { client: { runtime, closing }, pending }: ReadContext,
  { job: { id, ticket, claim }, call, timeoutMs = Infinity, signal }: UndeliveredJob,
  step: (interrupted: Cancellation) => Promise<T>,
): Promise<{ readonly result: T } | undefined> {
  const { session, messages, key, createRevision } = ticket;
  const interrupted = new Cancellation();
  const interrupt = (): void => interrupted.abort(undefined);
  let timer: Timer | undefined;
  const dependent = session.remember({
    key,
    createRevision,
    stop: () => Promise.resolve(), // `closing` interrupts, and the job is returned as background work
    sessionLost: interrupt,
    keyGone: interrupt,
    note: undefined,
  });
  claim.onLost = interrupt;
  if (messages.forced || !session.isAlive()) interrupt();
  const unsubscribers = [whenAborted(closing, interrupt)];
  if (signal) unsubscribers.push(whenAborted(signal, interrupt));
  const stop = call?.runner?.stop ?? call?.wait?.ended;
  const onStop = (): void => {
    // A later call inherits the job, or a caller that polls with a short timeout would never get one.
    const mayBeInherited =
      !call?.runner && (isConclaveError(stop?.reason, 'WAIT_TIMEOUT') || pending.size > 0);
    if (!mayBeInherited) interrupt();
    else if (timeoutMs === Infinity)
      timer = runtime.setTimer(defaultDrainTimeoutMs, interrupt, { background: true });
  };
  if (stop) unsubscribers.push(whenAborted(stop, onStop));
  try {
    return await new Promise((resolve, reject) => {
      const onTimeout = (): void => {
        const text = `the schema did not validate ${ticket.title} within its timeoutMs of ${timeoutMs}`;
        reject(new WaitTimeoutError(text, timeoutMs, { jobId: id }));
      };
      if (timeoutMs < Infinity) timer = runtime.setTimer(timeoutMs, onTimeout, { isLimit: true });
      whenAborted(interrupted, () => resolve(undefined));
      step(interrupted).then((result) => resolve({ result }), reject);
    });
  } finally {
    timer?.cancel();
    session.forget(dependent);
    for (const unsubscribe of unsubscribers) unsubscribe();
  }
}

interface WantedBody {
  readonly job: ClaimedJob;
  readonly interrupted: Cancellation;
  readonly resolve: (body: KeyValue | undefined) => void;
}

/** Limits claims to the bodies that can arrive in time, and reads the bodies of a claim whose response was lost. */
export class BodyReader {
  /** Set while bodies are being read. Never rejects. */
  reading: Promise<void> | undefined;
  readonly #context: QueueContext;
  readonly #pacer: ReadPacer;
  #wanted: WantedBody[] = [];

  constructor(context: QueueContext) {
    this.#context = context;
    this.#pacer = new ReadPacer(unthrottledStore(context.client.store));
  }

  /** The number of jobs that the next claim may take. */
  get limit(): number {
    return this.#pacer.limit;
  }

  recordClaim(jobs: readonly ClaimedJob[], tookMs: number): void {
    const bodies = jobs.map(({ body }) => body).filter((body) => body !== 'unread');
    if (bodies.length < jobs.length) this.#pacer.lost();
    else this.#pacer.arrived(jobs.length, bodies, tookMs);
  }

  /**
   * Reads bodies in the order of the calls, and retries after any error.
   *
   * @param interrupted is aborted if the claim is gone. Once it has aborted, the promise may stay pending.
   */
  read(job: ClaimedJob, interrupted: Cancellation): Promise<KeyValue | undefined> {
    return new Promise((resolve) => {
      this.#wanted.push({ job, interrupted, resolve });
      this.reading ??= this.#readWanted();
    });
  }

  async #readWanted(): Promise<void> {
    while (this.#wanted[0]) {
      const found = await this.#readSome(this.#wanted[0].interrupted.signal).catch(() => []);
      this.#wanted.splice(0, found.length).forEach(({ interrupted, resolve }, i) => {
        const [claim, body] = found[i]?.kvs ?? [];
        // Without the claim, the body may belong to a later job with this id.
        if (claim) resolve(body);
        else interrupted.abort(undefined);
      });
      this.#wanted = this.#wanted.filter(({ interrupted }) => !interrupted.aborted);
    }
    this.reading = undefined;
  }

  #readSome(signal: AbortSignal): Promise<readonly ReadItem[]> {
    const { client, layout } = this.#context;
    const items = this.#wanted.map(({ job }) => [
      get(job.ticket.key, { keysOnly: true }),
      get(layout.job(job.id)),
    ]);
    // Without a timeout, the attempts get longer until even a very slow link delivers one body.
    const attempt = (): Promise<readonly ReadItem[]> =>
      this.#pacer.readSome(items, { signal, timeoutMs: Infinity });
    return retry(client.runtime, attempt, { signal, shouldRetry: () => !signal.aborted });
  }
}
