import type { ClientContext } from '../../hold/client-context.js';
import type { QueueContext } from '../model/context.js';
import type { KnownJobState } from '../model/locate.js';
import type { CheckedQueueOptions, EnqueueOptions } from '../model/options.js';
import { prepareJob, type PreparedJob, prepareWithoutSchema } from '../model/prepare-job.js';
import { Enqueuer } from './enqueuer.js';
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

/** For each job key, resolves when the latest call that replaces the job has reached the enqueuer. */
const submitting = new WeakMap<ClientContext, Map<string, Promise<unknown>>>();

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

  /** Replacements reach the enqueuer in call order, even if an asynchronous schema validates them out of order. */
  async enqueue(
    jobs: readonly (readonly [value: unknown, options: EnqueueOptions])[],
  ): Promise<readonly Enqueued[]> {
    const context = this.#context;
    // Without a schema there is nothing to wait for, and a promise per job would cost as much as preparing it.
    const preparing = this.#options.schema
      ? Promise.all(jobs.map(([value, options]) => prepareJob(context, this.#options, value, options)))
      : jobs.map(([value, options]) => prepareWithoutSchema(context, this.#options, value, options));
    const turn = this.#takeTurn(jobs.map(([, options]) => options));
    try {
      const prepared = preparing instanceof Promise ? await preparing : preparing;
      if (turn?.earlier) await turn.earlier;
      return await this.send(prepared, turn?.end);
    } finally {
      turn?.end();
    }
  }

  /** Sends one transaction at a time. @param onSubmitted called when the enqueuer has the last batch */
  async send(jobs: readonly PreparedJob[], onSubmitted?: () => void): Promise<readonly Enqueued[]> {
    const enqueued: Enqueued[] = [];
    const batches = this.#enqueuer.split(jobs);
    for (const batch of batches) {
      const sending = beginSending(this.#context, batch);
      const enqueueing = this.#enqueue(sending ? batch.map((job) => withTrace(job, sending)) : batch);
      sending?.endWith(enqueueing);
      if (batch === batches.at(-1)) onSubmitted?.();
      enqueued.push(...(await enqueueing));
    }
    return enqueued;
  }

  async #enqueue(jobs: readonly PreparedJob[]): Promise<readonly Enqueued[]> {
    const outcomes = await this.#enqueuer.enqueue(jobs);
    if (outcomes.some(({ groups }) => groups.length > 0))
      for (const group of new Set(outcomes.flatMap(({ groups }) => groups))) this.#listener.onGroup(group);
    if (outcomes.some(({ isNextRun }) => isNextRun)) this.#listener.onNextRun();
    return jobs.map(({ id }, i) => {
      const reason = outcomes[i]?.existing;
      return reason ? { id, created: false, reason } : { id, created: true };
    });
  }

  /** @param options not validated yet @returns undefined if the call replaces no job */
  #takeTurn(options: readonly (EnqueueOptions | null)[]): Turn | undefined {
    if (!options.some((each) => each?.replace)) return undefined;
    const { connection, layout } = this.#context;
    const keys = options.flatMap((each) =>
      each?.replace && typeof each.id === 'string' ? layout.prefix + each.id : [],
    );
    const latest = submitting.get(connection) ?? new Map<string, Promise<unknown>>();
    submitting.set(connection, latest);
    const pending = keys.flatMap((key) => latest.get(key) ?? []);
    const earlier = pending.length > 0 ? Promise.all(pending) : undefined;
    let end = (): void => {};
    const submitted = Promise.all([earlier, new Promise<void>((resolve) => (end = resolve))]);
    for (const key of keys) latest.set(key, submitted);
    void submitted.then(() => {
      for (const key of keys) if (latest.get(key) === submitted) latest.delete(key);
    });
    return { earlier, end };
  }
}

interface Turn {
  /** Undefined if there is no earlier call, because even a needless `await` would let later calls overtake. */
  readonly earlier: Promise<unknown> | undefined;
  readonly end: () => void;
}
