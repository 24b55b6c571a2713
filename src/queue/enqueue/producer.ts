import { isConclaveError } from '../../base/errors.js';
import { weakMemo } from '../../base/weak-memo.js';
import type { ClientContext } from '../../core/context/client-context.js';
import type { QueueContext } from '../model/context.js';
import type { JobId } from '../model/job-id.js';
import type { KnownJobState } from '../model/locate.js';
import type { CheckedQueueOptions, EnqueueOptions } from '../model/options.js';
import { prepareJob, type PreparedJob, prepareWithoutSchema } from '../model/prepare-job.js';
import { EnqueueTimeout } from './enqueue-timeout.js';
import { type CallLimits, Enqueuer, type JobResult } from './enqueuer.js';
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

type JobInput = readonly [value: unknown, options: EnqueueOptions<JobId>];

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
  enqueue(inputs: readonly JobInput[], call: SendOptions = {}): Promise<readonly Enqueued[]> {
    const context = this.#context;
    const jobs = this.#options.reuseId ? inputs.map(reusingId) : inputs;
    const prepared = this.#options.schema
      ? Promise.all(jobs.map(([value, options]) => prepareJob(context, this.#options, value, options)))
      : jobs.map(([value, options]) => prepareWithoutSchema(context, this.#options, value, options));
    const ordered = this.#orderReplacements(
      jobs.map(([, options]) => options),
      prepared,
    );
    return ordered || prepared instanceof Promise
      ? this.#sendInOrder(prepared, ordered, call)
      : this.send(prepared, call);
  }

  /** Replacements reach the enqueuer in call order, even if an asynchronous schema validates them out of order. */
  async #sendInOrder(
    preparing: PreparedJob[] | Promise<PreparedJob[]>,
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
      return await this.send(prepared, { ...call, timeout, onSubmitted: ordered?.end });
    } finally {
      timeout?.cancel();
      ordered?.end();
    }
  }

  /** Sends one transaction at a time. */
  send(jobs: readonly PreparedJob[], call: SendOptions): Promise<readonly Enqueued[]> {
    const batches = this.#enqueuer.split(jobs);
    return batches.length === 1 ? this.#sendBatch(jobs, call) : this.#sendEach(batches, call);
  }

  async #sendEach(batches: readonly (readonly PreparedJob[])[], call: SendOptions): Promise<Enqueued[]> {
    const notLast = { ...call, onSubmitted: undefined };
    const enqueued: (readonly Enqueued[])[] = [];
    for (const batch of batches)
      enqueued.push(await this.#sendBatch(batch, batch === batches.at(-1) ? call : notLast));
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

  /** @param options not validated yet @returns undefined if the call replaces no job */
  #orderReplacements(
    options: readonly (EnqueueOptions<JobId> | null)[],
    preparing: unknown,
  ): OrderedCall | undefined {
    if (!options.some((each) => each?.replace)) return undefined;
    const { client, layout } = this.#context;
    const keys = options.flatMap((each) =>
      each?.replace && each.id !== undefined ? layout.prefix + String(each.id) : [],
    );
    const latest = replacementsOf(client);
    const pending = keys.flatMap((key) => latest.get(key) ?? []);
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
function reusingId([value, options]: JobInput): JobInput {
  const applies = (options as typeof options | null)?.id !== undefined && options.reuseId === undefined;
  return [value, applies ? { ...options, reuseId: true } : options];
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
