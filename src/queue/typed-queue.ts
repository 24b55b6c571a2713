import type { AbortOptions } from '../base/abort-options.js';
import type { StandardSchema } from '../base/schema.js';
import type { WaitOptions } from '../base/wait.js';
import type { Enqueued } from './enqueue/producer.js';
import type { JobId } from './model/job-id.js';
import type { JobInput, JobOutput, JobResult, JobTypeName, JobTypes } from './model/job-types.js';
import type { EnqueueOptions } from './model/options.js';
import type { Queue } from './queue.js';
import type { QueueEvent, QueueEventsOptions } from './read/events.js';
import type { DetailedJob, FinishedJob, GetJobOptions, JobEnd, JobInfo } from './read/job-info.js';
import type { JobStreamEvent } from './read/watch-job.js';
import type { JobHandler, JobHandlers } from './worker/job-handlers.js';
import type { ProcessWorkOptions } from './worker/processes/process-handler.js';
import type { WorkOptions } from './worker/work.js';

/**
 * A job id from which the compiler infers the job's type. At runtime it is an ordinary string, and any string is
 * assignable to it.
 */
export type TypedJobId<Name extends string> = string & { readonly '~jobType'?: Name };

/**
 * A `Queue` that declares its job `types`. Each value is an object whose `type` field names its job type.
 *
 * `enqueue` rejects a value of another type. A worker leaves such a job to newer workers for an hour, and then
 * fails its attempts.
 */
export interface TypedQueue<Types extends JobTypes> extends Queue<
  StandardSchema<JobInput<Types>, JobOutput<Types>>,
  JobResult<Types>
> {
  /** Used only for type inference, by `relayOutbox`. @hidden */
  readonly '~schema'?: StandardSchema<JobInput<Types>, JobOutput<Types>>;

  /**
   * Adds a job like `Queue.enqueue`. The returned `id` carries the job's type to `waitFor`, `get` and `events`.
   *
   * @example
   * const { id } = await tasks.enqueue({ type: 'mail', to: 'ada@example.org' });
   */
  enqueue<Name extends JobTypeName<Types>>(
    value: { readonly type: Name } & JobInput<Types, Name>,
    options?: EnqueueOptions & AbortOptions,
  ): Promise<Enqueued & { readonly id: TypedJobId<Name> }>;

  /**
   * Runs jobs like `Queue.work`, with one handler for each job type.
   *
   * @example
   * await tasks.work({ mail: ({ value, signal }) => sendMail(value, { signal }) });
   * @throws TypeError if a job type has no handler
   */
  work(
    handlers: JobHandlers<Types>,
    options?: WorkOptions<JobOutput<Types>, JobResult<Types>>,
  ): Promise<void>;
  /**
   * Runs jobs like `Queue.work`, with a single handler for all job types.
   *
   * @example
   * await tasks.work(({ value, signal }) => sendMail(value, { signal }));
   */
  work(
    handler: JobHandler<JobOutput<Types>, JobResult<Types>>,
    options?: WorkOptions<JobOutput<Types>, JobResult<Types>>,
  ): Promise<void>;
  /**
   * Runs jobs in child processes like `Queue.work`. The module exports a single handler for all job types.
   *
   * @example
   * await tasks.work(new URL('./tasks.js', import.meta.url), { concurrency: 4 });
   */
  work(module: URL, options?: ProcessWorkOptions<JobOutput<Types>, JobResult<Types>>): Promise<void>;
  /** The only signature that TypeScript explains if none matches, so it covers the others. @hidden */
  work(
    handlers: JobHandlers<Types> | JobHandler<JobOutput<Types>, JobResult<Types>> | URL,
    options?: WorkOptions<JobOutput<Types>, JobResult<Types>>,
  ): Promise<void>;

  /**
   * Waits for a job like `Queue.waitFor`. For an id that did not come from `enqueue`, the result can be that of any
   * type, unless you assert the job's type, as in `waitFor<'mail'>(id)`.
   *
   * @example
   * const outcome = await tasks.waitFor<'mail'>('welcome-ada', { timeoutMs: 30_000 });
   */
  waitFor<Name extends JobTypeName<Types>>(
    id: TypedJobId<Name> | number,
    options?: WaitOptions,
  ): Promise<JobEnd<JobResult<Types, Name>>>;
  /**
   * Waits for a job with any kind of id like `Queue.waitFor`. The result can be that of any type.
   *
   * @example
   * const outcome = await tasks.waitFor(42n, { timeoutMs: 30_000 });
   */
  waitFor(id: JobId, options?: WaitOptions): Promise<JobEnd<JobResult<Types>>>;

  /** Returns the state or outcome of a job like `Queue.get`. The job's type is inferred as in `waitFor`. */
  get<Name extends JobTypeName<Types>>(
    id: TypedJobId<Name> | number,
    options?: AbortOptions & { readonly details?: false | undefined },
  ): Promise<JobInfo<JobInput<Types, Name>> | FinishedJob<JobResult<Types, Name>> | undefined>;
  /**
   * Returns the state or outcome of a job, or undefined if nothing about it is retained. With `details`, a finished
   * job also has its attempts, its times and, if it is dead, its value.
   */
  get<Name extends JobTypeName<Types>>(
    id: TypedJobId<Name> | number,
    options: GetJobOptions,
  ): Promise<DetailedJob<JobInput<Types, Name>, JobResult<Types, Name>> | undefined>;

  /** Streams the events of one job like `Queue.events`. The job's type is inferred as in `waitFor`. */
  events<Name extends JobTypeName<Types>>(
    options: QueueEventsOptions & { readonly id: TypedJobId<Name> | number },
  ): AsyncGenerator<JobStreamEvent<JobInput<Types, Name>, JobResult<Types, Name>>, void, undefined>;
  /** Streams the events of all jobs like `Queue.events`. */
  events(options?: QueueEventsOptions): AsyncGenerator<QueueEvent<JobResult<Types>>, void, undefined>;
}
