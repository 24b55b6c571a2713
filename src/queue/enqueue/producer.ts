import { CallOrder } from '../../base/call-order.js';
import { mapLazily } from '../../base/collections.js';
import { isConclaveError } from '../../base/errors.js';
import { mapInTurns } from '../../base/in-turns.js';
import { toWallMs } from '../../base/runtime.js';
import { weakMemo } from '../../base/weak-memo.js';
import type { ClientContext } from '../../core/context/client-context.js';
import type { QueueContext } from '../model/context.js';
import type { JobId } from '../model/job-id.js';
import type { KnownJobState } from '../model/locate.js';
import type { CheckedQueueOptions, EnqueueOptions } from '../model/options.js';
import {
  checkAgainstSchema,
  type PreparedJob,
  prepareWithoutSchema,
  SerializedValue,
} from '../model/prepare-job.js';
import { EnqueueTimeout } from './enqueue-timeout.js';
import { type CallLimits, Enqueuer, type JobResult } from './enqueuer.js';
import { type FlowJob, prepareFlow } from './flow.js';
import { beginSending, withTrace } from './tracing.js';

export interface Enqueued {
  readonly id: string;
  /**
   * Whether a new job was created. If false, a job with this id already exists, and `reason` gives its state.
   */
  readonly created: boolean;
  /**
   * The state of the existing job with this id: `waiting`, `running`, `dead` (in the dead-letter queue), or
   * `ended` (finished less than `keepMs` ago).
   */
  readonly reason?: KnownJobState;
}

export interface ProducerListener {
  /** Called with each group that may have a free slot and a waiting job. */
  readonly onGroup: (group: string) => void;
  /** Called when a job may have a pending next run, which only maintenance starts. */
  readonly onNextRun: () => void;
}

interface SendOptions extends CallLimits {
  /** Collects the result of each job in order, or undefined for one that failed, for the report of a failure. */
  readonly results?: (Enqueued | undefined)[];
  /** Called when the enqueuer has the last batch. */
  readonly onSubmitted?: (() => void) | undefined;
}

type JobInput = EnqueueOptions<JobId> & Pick<FlowJob<JobId>, 'value' | 'after'>;

/** A call up to this size takes a few milliseconds to prepare, so it needs no copy and delays no other call. */
const maxJobsAtOnce = 250;

/** The calls that are being prepared in turns, and those that wait for them, by the prefix of the queue. */
const deferredOf = weakMemo<ClientContext, CallOrder>(() => new CallOrder());
/** For each job key, the progress of the calls that replace the job. */
const replacementsOf = weakMemo<ClientContext, Map<string, Submission>>(() => new Map());

/** Validates, traces and enqueues the jobs of `Queue.enqueue` and its variants. */
export class Producer {
  readonly #context: QueueContext;
  readonly #options: CheckedQueueOptions;
  readonly #listener: ProducerListener;
  readonly #enqueuer: Enqueuer;

  constructor(context: QueueContext, options: CheckedQueueOptions, listener: ProducerListener) {
    this.#context = context;
    this.#options = options;
    this.#listener = listener;
    this.#enqueuer = new Enqueuer(context, options.maxSize);
  }

  /**
   * Without a schema or a replacement there is nothing to wait for. That path avoids `async`, because the
   * promises of a call would cost as much as encoding its job.
   *
   * @throws synchronously or as a rejection
   */
  enqueue(
    value: unknown,
    options: EnqueueOptions<JobId>,
    call: SendOptions = {},
  ): Promise<readonly Enqueued[]> {
    return this.#enqueuePrepared([this.#prepare(value, options)], call);
  }

  enqueueAll(inputs: readonly JobInput[], call: SendOptions): Promise<readonly Enqueued[]> {
    const prepare = ({ value, ...options }: JobInput): PreparedJob => this.#prepare(value, options);
    if (inputs.length <= maxJobsAtOnce) return this.#enqueuePrepared(inputs.map(prepare), call);
    return this.#enqueueInTurns(mapLazily(copiesOf(inputs), prepare), call);
  }

  enqueueFlow(inputs: readonly FlowJob<JobId>[], call: SendOptions): Promise<readonly Enqueued[]> {
    if (inputs.length > maxJobsAtOnce)
      return this.#enqueueInTurns(prepareFlow(this.#context, this.#options, copiesOf(inputs, 'flow')), call);
    const jobs = [...prepareFlow(this.#context, this.#options, inputs)].filter((job) => job !== undefined);
    return this.#enqueuePrepared(jobs, call);
  }

  #prepare(value: unknown, given: EnqueueOptions<JobId>): PreparedJob {
    const options = this.#options.reuseId ? reusingId(given) : given;
    return prepareWithoutSchema(this.#context, this.#options, value, options);
  }

  #enqueuePrepared(jobs: readonly PreparedJob[], call: SendOptions): Promise<readonly Enqueued[]> {
    if (deferredOf(this.#context.client).size > 0) return this.#enqueueInTurns(jobs, call);
    return this.#submit(jobs, this.#options.schema && jobs.map(this.#validate), call);
  }

  /** Later calls wait until this one is prepared, but not for its schema or for etcd. */
  async #enqueueInTurns(
    steps: Iterable<PreparedJob | undefined>,
    call: SendOptions,
  ): Promise<readonly Enqueued[]> {
    const { client, layout } = this.#context;
    const { sending } = await deferredOf(client).run(layout.prefix, client.closing, async () => {
      const jobs: PreparedJob[] = [];
      await mapInTurns(client.runtime, steps, (job) => job && jobs.push(job));
      const validations = this.#options.schema && (await mapInTurns(client.runtime, jobs, this.#validate));
      return { sending: this.#submit(jobs, validations, call) };
    });
    return sending;
  }

  readonly #validate = ({ body }: PreparedJob): Promise<void> => {
    const what = `value for ${this.#context.layout.title}`;
    const validation = checkAgainstSchema(this.#options, body.value, what);
    validation.catch(() => {}); // a large call awaits it in a later turn
    return validation;
  };

  #submit(
    jobs: readonly PreparedJob[],
    validations: readonly Promise<void>[] | undefined,
    call: SendOptions,
  ): Promise<readonly Enqueued[]> {
    const validated = validations && Promise.all(validations).then(() => jobs);
    const ordered = this.#orderReplacements(jobs, validated);
    return ordered || validated
      ? this.#sendInOrder(validated ?? jobs, ordered, call)
      : this.#send(jobs, call);
  }

  /** Replacements reach the enqueuer in call order, even if an asynchronous schema validates them out of order. */
  async #sendInOrder(
    preparing: readonly PreparedJob[] | Promise<readonly PreparedJob[]>,
    ordered: OrderedCall | undefined,
    call: SendOptions,
  ): Promise<readonly Enqueued[]> {
    let timeout: EnqueueTimeout | undefined;
    try {
      const prepared = preparing instanceof Promise ? await preparing : preparing;
      if (ordered?.earlier) {
        await ordered.earlier.validated; // a slow schema is not an outage
        timeout = new EnqueueTimeout(this.#context);
        await ordered.earlier.submitted;
        if (timeout.error) throw timeout.error;
      }
      return await this.#send(prepared, { ...call, timeout, onSubmitted: ordered?.end });
    } finally {
      timeout?.cancel();
      ordered?.end();
    }
  }

  /** Sends one transaction at a time. */
  #send(jobs: readonly PreparedJob[], call: SendOptions): Promise<readonly Enqueued[]> {
    return jobs.length === 1 ? this.#sendBatch(jobs, call) : this.#sendEach(jobs, call);
  }

  async #sendEach(jobs: readonly PreparedJob[], call: SendOptions): Promise<Enqueued[]> {
    const notLast = { ...call, onSubmitted: undefined };
    const enqueued: (readonly Enqueued[])[] = [];
    for (const batch of this.#enqueuer.split(jobs))
      enqueued.push(await this.#sendBatch(batch, batch.at(-1) === jobs.at(-1) ? call : notLast));
    return enqueued.flat();
  }

  #sendBatch(jobs: readonly PreparedJob[], call: SendOptions): Promise<readonly Enqueued[]> {
    const sending = beginSending(this.#context, jobs);
    const traced = jobs.map((job) => withTrace(job, sending));
    const enqueueing = this.#enqueuer
      .enqueue(traced, call)
      .then((outcomes) => this.#report(jobs, outcomes, call));
    sending?.endWith(enqueueing);
    call.onSubmitted?.();
    return enqueueing;
  }

  /** @throws the error of a failed replacement, after reporting the other jobs */
  #report(
    jobs: readonly PreparedJob[],
    all: readonly JobResult[],
    { results }: SendOptions,
  ): readonly Enqueued[] {
    const outcomes = all.map((result) => ('error' in result ? undefined : result));
    if (outcomes.some((outcome) => outcome?.groups.length))
      for (const group of new Set(outcomes.flatMap((outcome) => outcome?.groups ?? [])))
        this.#listener.onGroup(group);
    if (outcomes.some((outcome) => outcome?.isNextRun)) this.#listener.onNextRun();
    const enqueued = jobs.map(({ id }, i) => {
      const reason = outcomes[i]?.existing;
      return reason ? { id, created: false, reason } : { id, created: true };
    });
    if (results) enqueued.forEach((each, i) => results.push(outcomes[i] && each));
    if (!outcomes.includes(undefined)) return enqueued;
    const errors = all.flatMap((result) => ('error' in result ? [result.error] : []));
    throw errors.find((error) => isConclaveError(error, 'OUTCOME_UNKNOWN')) ?? errors[0];
  }

  /** @returns undefined if the call replaces no job */
  #orderReplacements(jobs: readonly PreparedJob[], preparing: unknown): OrderedCall | undefined {
    if (!jobs.some(({ replaces }) => replaces)) return undefined;
    const { client, layout } = this.#context;
    const keys = jobs.flatMap(({ id, replaces }) => (replaces ? layout.prefix + id : []));
    const latest = replacementsOf(client);
    const pending = [...new Set(keys.flatMap((key) => latest.get(key) ?? []))];
    const earlier = pending.length > 0 ? allOf(pending) : undefined;
    let end = (): void => {};
    const submitted = new Promise<void>((resolve) => (end = resolve));
    const submission = allOf([...pending, { validated: Promise.resolve(preparing), submitted }]);
    for (const key of keys) latest.set(key, submission);
    void submission.submitted.then(() => {
      for (const key of keys) if (latest.get(key) === submission) latest.delete(key);
    });
    return { earlier, end };
  }
}

/** Applies the queue's `reuseId` to a job that is not validated yet. */
function reusingId(options: EnqueueOptions<JobId>): EnqueueOptions<JobId> {
  const applies = (options as typeof options | null)?.id !== undefined && options.reuseId === undefined;
  return applies ? { ...options, reuseId: true } : options;
}

/** Copies all that the caller could change in jobs that are not validated yet. */
function copiesOf<Job extends JobInput>(jobs: readonly Job[], kind?: 'flow'): readonly Job[] {
  return jobs.map((job) => {
    const copy: { -readonly [Name in keyof JobInput]: JobInput[Name] } & Job = { ...job };
    const { runAt, expiresAt, backoff } = copy;
    copy.value = new SerializedValue(job.value);
    if (typeof runAt === 'object') copy.runAt = toWallMs(runAt) ?? runAt;
    if (typeof expiresAt === 'object') copy.expiresAt = toWallMs(expiresAt) ?? expiresAt;
    if (backoff && typeof backoff === 'object')
      copy.backoff = { ...backoff, minMs: backoff.minMs, maxMs: backoff.maxMs };
    if (kind !== 'flow') return copy;
    const { id, after } = job; // may be getters of a class, which a spread omits
    return Object.assign(copy, { id, after: Array.isArray(after) ? after.slice() : after });
  });
}

interface Submission {
  readonly validated: Promise<unknown>;
  /** Resolves when the calls have reached the enqueuer, or failed. */
  readonly submitted: Promise<unknown>;
}

function allOf(calls: readonly Submission[]): Submission {
  return {
    validated: Promise.allSettled(calls.map(({ validated }) => validated)).then(() => {}), // retains no jobs
    submitted: Promise.all(calls.map(({ submitted }) => submitted)),
  };
}

interface OrderedCall {
  /** Undefined if there is no earlier call, because even a needless `await` would let later calls overtake. */
  readonly earlier: Submission | undefined;
  readonly end: () => void;
}
