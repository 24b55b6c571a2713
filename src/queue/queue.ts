import { keepProcessAlive, type Timer } from '../base/runtime.js';
import type { Json, NotJson } from '../base/json.js';
import type { InputOf, OutputOf } from '../base/schema.js';
import { checkOptions, Wait, type WaitOptions } from '../base/wait.js';
import type { Connection } from '../hold/client-context.js';
import { commitExactlyOnceAcrossSessions, removeExactlyOnce } from '../hold/exactly-once.js';
import { handledOnClose } from '../hold/handled-on-close.js';
import type { Hold } from '../hold/hold.js';
import { withStoreTimeout } from '../hold/with-store-timeout.js';
import { encodeTicket } from '../line/ticket-value.js';
import { compare, put } from '../store/model/operations.js';
import { beginSending, withTrace } from './activities.js';
import { atRate } from './at-rate.js';
import type { Timing } from './calendar.js';
import { cancel } from './cancel.js';
import { changeJob, type JobChange } from './change-job.js';
import { clear, type ClearOptions } from './clear.js';
import { Consumer, type JobsLeft } from './consumer.js';
import { DeadLetters } from './dead-letters.js';
import type { Delivery } from './delivery.js';
import { type Enqueued, Enqueuer } from './enqueuer.js';
import { type QueueEvent, queueEvents } from './events.js';
import { type FlowOptions, prepareFlow } from './flow.js';
import { getJob, type JobInfo, type JobPage, type JobsOptions, listJobs } from './find-jobs.js';
import { forceRelease } from './force-release.js';
import { GroupPromotion } from './maintenance/promote-grouped.js';
import { inspect, type QueueState } from './inspect.js';
import { QueueLayout } from './layout.js';
import { NextJob } from './next-job.js';
import { Permits } from './permits.js';
import { prepareJob, type PreparedJob, splitForTransactions } from './prepare-job.js';
import type { ProcessWorkOptions } from './processes/process-handler.js';
import { workInProcesses } from './processes/work-in-processes.js';
import {
  type CheckedQueueOptions,
  checkQueueOptions,
  type EnqueueOptions,
  type QueueOptions,
} from './queue-options.js';
import { replaceJob } from './replace-job.js';
import { Retention } from './retention.js';
import type { Schedule } from './schedule.js';
import { type NewSchedule, type ScheduleOptions, Schedules } from './schedules.js';
import { Search } from './search.js';
import type { QueueParts } from './settle.js';
import { type JobEnd, waitFor } from './wait-for.js';
import { Maintenance } from './maintenance/maintenance.js';
import { type Receive, work, type WorkOptions } from './work.js';

/** One of the jobs of `enqueueAll`. */
export interface NewJob<Input> extends EnqueueOptions {
  readonly value: Input;
}

/** One of the jobs of `enqueueFlow`. */
export interface FlowJob<Input> extends FlowOptions {
  readonly value: Input;
}

/**
 * A queue of jobs for workers in any number of processes. One worker at a time runs a job, until one has completed it.
 *
 * Guarantees:
 * - A job that `enqueue` has confirmed is delivered until a worker acknowledges it, it becomes a dead letter, or it is
 *   cancelled. If a worker is lost, its job goes to another one as soon as the session of the lost worker has expired.
 * - Fenced: a worker that has lost its delivery cannot acknowledge, fail or retry it: its call rejects.
 * - In order: if one `enqueue` has resolved before another of the same priority began, its job is taken first. That holds
 *   for the first attempt; jobs that are tried again go to the end, those that are given back to the front.
 * - `enqueue` puts a job once, even if answers are lost; with an `id`, even if it is called again.
 * - The cost of an operation does not grow with the number of waiting jobs.
 *
 * Not guaranteed: that a job is run only once. Guard what it writes, by `delivery.guard()` or by its `fencingToken`.
 *
 * Use one `Queue` object per queue and process: its jobs keep their order, and its `receive` calls share requests.
 *
 * @typeParam T what the jobs are, as in `Queue<Mail>`; or the schema that checks them, as in `Queue<typeof mailSchema>`. A function
 * `<Value>` about any queue takes a `Queue<StandardSchema<Value>>`, which is the same as a `Queue<Value>`
 */
export class Queue<T = unknown> {
  /** The jobs that failed for good: list, retry or drop them. */
  readonly deadLetters: DeadLetters;
  readonly #connection: Connection;
  readonly #parts: QueueParts;
  readonly #options: CheckedQueueOptions;
  readonly #enqueuer: Enqueuer;
  readonly #consumer: Consumer;
  readonly #permits: Permits;
  readonly #schedules: Schedules;
  readonly #groups: GroupPromotion;
  readonly #maintenance: Maintenance;

  /** @internal For the outbox, which puts jobs by transactions of its own. */
  static partsOf<T>(queue: Queue<T>): QueueParts & { readonly maxSize: number } {
    return { ...queue.#parts, maxSize: queue.#options.maxSize };
  }

  /** @internal No I/O. @throws TypeError, RangeError for a bad name or option */
  constructor(connection: Connection, name: string, options: QueueOptions = {}) {
    const layout = new QueueLayout(connection.namespace, name);
    this.#connection = connection;
    this.#options = checkQueueOptions(options, layout.title);
    this.#parts = { connection, layout, retention: Retention.of(connection, this.#options.keepMs) };
    this.#enqueuer = new Enqueuer(this.#parts, this.#options.maxSize);
    this.#groups = new GroupPromotion(this.#parts, this.#options.groupConcurrency);
    const onGroup = (group: string | undefined): void => this.#groups.promote(group);
    const search = new Search(connection.store, layout.ready);
    const permits = new Permits(this.#parts, this.#options.maxRunning);
    const onLook = (left: JobsLeft): void => permits.adaptTo(left);
    this.#consumer = new Consumer(this.#parts, this.#options, search, { onGroup, onLook });
    this.#permits = permits;
    this.deadLetters = new DeadLetters(this.#parts, onGroup);
    this.#schedules = new Schedules(this.#parts, this.#options);
    this.#maintenance = new Maintenance(this.#parts, { maxCrashes: this.#options.maxCrashes, onGroup });
  }

  /**
   * Puts a job into the queue. Resolves when it is stored. One round trip, which calls made at the same time share; two
   * where jobs of others wait.
   *
   * @throws InvalidValueError, TypeError, RangeError before any I/O; ResourceExhaustedError if the queue is full
   * (`maxSize`), or the store; UnavailableError if the store cannot be reached: nothing was put; OutcomeUnknownError if
   * nobody can tell whether the job was put: call again with the same `id`
   */
  async enqueue(value: InputOf<T>, options: EnqueueOptions = {}): Promise<Enqueued> {
    const job = await prepareJob(this.#parts, this.#options, value, options);
    const [enqueued] = await this.#send([job]);
    if (!enqueued) throw new TypeError('nothing was put');
    return enqueued;
  }

  /**
   * Puts jobs into the queue, in this order. Up to 40 go in one transaction, all or none.
   *
   * @throws as `enqueue`. If there are several transactions, the jobs of those before the failed one are in the queue
   */
  async enqueueAll(jobs: readonly NewJob<InputOf<T>>[]): Promise<readonly Enqueued[]> {
    if (!Array.isArray(jobs)) throw new TypeError('enqueueAll needs an array of { value, ...options }');
    const prepared: PreparedJob[] = [];
    for (const job of jobs as readonly NewJob<InputOf<T>>[]) {
      const { value, ...options } = job;
      prepared.push(await prepareJob(this.#parts, this.#options, value, options));
    }
    const enqueued: Enqueued[] = [];
    for (const some of splitForTransactions(prepared)) enqueued.push(...(await this.#send(some)));
    return enqueued;
  }

  /**
   * Puts jobs that wait for each other: `[{ id: 'charge', value }, { id: 'ship', value, after: ['charge'] }]`. A job begins once
   * all that it waits for are completed; a worker reads their results by `get`. If one of them fails for good,
   * `dependentsIfFailed` says what becomes of those that wait for it.
   *
   * It may be called again, for example after a crash: jobs that are there stay, and what is missing is put. Their ids and
   * ends are remembered for `keepMs`, so that has to be longer than until then.
   *
   * @returns what `enqueue` returns, in the order given
   * @throws TypeError if jobs wait for each other in a circle, or for one that is not among these; otherwise as `enqueueAll`:
   * jobs that others wait for are put first
   */
  async enqueueFlow(jobs: readonly FlowJob<InputOf<T>>[]): Promise<readonly Enqueued[]> {
    const prepared = await prepareFlow(this.#parts, this.#options, jobs);
    const put = new Map<string, Enqueued>();
    for (const some of splitForTransactions(prepared))
      for (const enqueued of await this.#send(some)) put.set(enqueued.id, enqueued);
    this.#maintenance.use()(); // in a rolling deploy all workers may be of versions that release no waiting job
    return jobs.flatMap(({ id }) => put.get(id) ?? []);
  }

  /**
   * A job that follows another one: `delivery.ack(result, { next: queue.nextJob(value) })` puts it in the transaction that
   * acknowledges that. No I/O, and nothing is checked before.
   */
  nextJob(value: InputOf<T>, options: EnqueueOptions = {}): NextJob {
    return new NextJob(async () => {
      const job = await prepareJob(this.#parts, this.#options, value, options);
      return { parts: this.#parts, job, onPut: () => this.#groups.promote(job.body.group) };
    });
  }

  /**
   * Waits for a job and takes it. Settle it with `ack`, `retry` or `fail`; if it is disposed of before that, it is given
   * back. One search and one transaction serve all waiting calls of this process. While the queue is empty, nothing is sent
   * but a look now and then, which all queues of the process share.
   *
   * The wait goes on while the store is unreachable, and under the next session if this one is lost.
   *
   * @throws WaitTimeoutError, the signal's reason, ClosedError: a job that was taken at that moment is given back; AuthError
   */
  async receive(options: WaitOptions = {}): Promise<Delivery<OutputOf<T>>> {
    const delivery = await this.#receive(options, () => {});
    delivery.begin();
    return delivery;
  }

  /** @param onRefused called with what the schema has against a job that was taken meanwhile */
  async #receive(options: WaitOptions, onRefused: (error: unknown) => void): Promise<Delivery<OutputOf<T>>> {
    const { layout } = this.#parts;
    const wait = Wait.start(this.#connection.runtime, options, `${layout.title}: receive`);
    wait.endsWith(this.#connection.closing);
    const keeper = keepProcessAlive(this.#connection.runtime);
    const limit = wait.immediate ? this.#limitAttempt(wait) : undefined;
    let endUse = (): void => {};
    try {
      wait.signal.throwIfAborted();
      this.#groups.isWorker = true;
      endUse = this.#maintenance.use();
      const take = (permit?: Hold): Promise<Delivery> => this.#consumer.receive(wait, permit, onRefused);
      return (await this.#permits.with(wait, take)) as Delivery<OutputOf<T>>;
    } finally {
      endUse();
      limit?.cancel();
      keeper.cancel();
      wait.end();
    }
  }

  /**
   * Runs the default export of a module, a `ProcessHandler`, in child processes: for jobs that compute. There are `concurrency`
   * processes, each with one job at a time. Results and errors count as those of a function do; a process that crashes fails its
   * attempt, and is replaced.
   *
   * Guarantees: the process is killed at once when its job is lost or has taken longer than `timeoutMs`, and `drainTimeoutMs` after the
   * job was cancelled or `signal` has aborted. None outlives this call, or this process.
   *
   * @param module `new URL('./resize.js', import.meta.url)`
   * @throws an Error if the module cannot be loaded or exports no handler: no job has spent an attempt on that; otherwise as with a
   * function
   */
  work(module: URL, options?: ProcessWorkOptions): Promise<void>;
  /**
   * Runs a handler for each job, one job at a time or several (`concurrency`), until `signal` aborts. When the handler
   * returns, the job is acknowledged with that result. When it throws, the attempt has failed, and the job is tried again
   * later; after a `FailJob` it is not.
   *
   * When `signal` aborts, this takes no more jobs, aborts `delivery.signal` of the running handlers while they still hold
   * their jobs, waits for them up to `drainTimeoutMs`, and resolves. If a handler throws after that, its job is given back,
   * and the attempt is not counted.
   *
   * @throws ClosedError if the Conclave was closed first (not an unhandled rejection if the call is not awaited); AuthError, and
   * other errors that another attempt cannot overcome
   */
  work(handler: (delivery: Delivery<OutputOf<T>>) => unknown, options?: WorkOptions): Promise<void>;
  work(
    handler: URL | ((delivery: Delivery<OutputOf<T>>) => unknown),
    options: WorkOptions = {},
  ): Promise<void> {
    return handledOnClose(this.#connection, this.#work(handler, options));
  }

  async #work(
    handler: URL | ((delivery: Delivery<OutputOf<T>>) => unknown),
    options: WorkOptions,
  ): Promise<void> {
    const { title } = this.#parts.layout;
    const receive: Receive<OutputOf<T>> = (wait, onRefused) => this.#receive(wait, onRefused);
    const { rate } = options;
    const paced = rate === undefined ? receive : atRate(this.#parts, rate, receive);
    if (!(handler instanceof URL)) return work(this.#connection, title, paced, handler, options);
    return workInProcesses(this.#connection, title, paced, handler, options);
  }

  /**
   * Puts a job into the queue at each instant of a timing, until `unschedule`. A timing is
   * `{ cron: '0 3 * * *', timeZone: 'Europe/Berlin' }` or `{ everyMs: 60_000 }`. Every process can call this when it starts:
   * the same schedule again changes nothing. A changed timing begins now; other changes apply from the next job on.
   *
   * Each instant fires once, even if processes crash. One of the processes that have called this or `receive` fires it, by
   * its clock; a clock that goes back fires nothing again. The id of the job is the name, `@` and the instant (ISO 8601).
   * Instants at which none of these processes was running are missed, see `catchUp`. Scheduled jobs are also put when the
   * queue is full (`maxSize`), since there is no caller to reject.
   *
   * @returns the schedule, with its next instant
   * @throws TypeError, RangeError, InvalidValueError before any I/O; ConflictError if a newer version of this library has
   * put the schedule of this name; otherwise as `enqueue`
   */
  async schedule(
    name: string,
    when: Timing,
    value: InputOf<T>,
    options: ScheduleOptions = {},
  ): Promise<Schedule> {
    const schedule = await this.#schedules.put(name, when, value, options);
    this.#maintenance.use(); // until the connection closes
    return schedule;
  }

  /**
   * Puts schedules as `schedule` does, and deletes those that an earlier call has put for the same set and that are missing in
   * this one: so a schedule that a new version of a program has renamed, or given up, does not go on. The latest call
   * decides. Schedules of other sets, and those put by `schedule`, stay.
   *
   * @param set a name for all of these, such as that of the program
   * @returns the schedules, in this order
   * @throws as `schedule`; some may have been put then: call again
   */
  async scheduleAll(
    set: string,
    schedules: readonly NewSchedule<InputOf<T>>[],
  ): Promise<readonly Schedule[]> {
    const put = await this.#schedules.putSet(set, schedules);
    if (put.length > 0) this.#maintenance.use(); // until the connection closes
    return put;
  }

  /** Deletes a schedule; its jobs stay in the queue. @returns false if there is no such schedule @throws as `enqueue` */
  async unschedule(name: string): Promise<boolean> {
    return this.#schedules.remove(name);
  }

  /** All schedules of the queue, by name. @throws ConflictError if a newer version of this library has put one */
  async schedules(): Promise<readonly Schedule[]> {
    return this.#schedules.list();
  }

  /** Once this has resolved, no process takes a job until `resume`. Running jobs go on. @throws as `enqueue` */
  async pause(): Promise<void> {
    const { holder, runtime } = this.#connection.options;
    const { paused } = this.#parts.layout;
    await this.#withStoreTimeout('pause', (signal) =>
      commitExactlyOnceAcrossSessions(
        this.#connection,
        {
          if: [compare.createRevision(paused, '=', 0n)],
          then: [put(paused, encodeTicket(holder, runtime.wallNow()))],
        },
        signal,
      ),
    );
  }

  /** Ends `pause`, for all processes. @throws as `enqueue` */
  async resume(): Promise<void> {
    const { store } = this.#connection;
    await this.#withStoreTimeout('resume', async (signal) => {
      const { kvs } = await store.get(this.#parts.layout.paused, { signal });
      if (kvs[0]) await removeExactlyOnce(this.#connection, kvs[0], signal);
    });
  }

  /** How many jobs wait, run and so on, and which worker runs which job. The store counts: no waiting job is sent. */
  async inspect(): Promise<QueueState> {
    return inspect(this.#parts);
  }

  /**
   * What is known of a job: where it is, or how it has ended, as long as that is remembered.
   *
   * @returns undefined if there is no such job, or nothing is remembered of it
   * @throws ConflictError if a newer version of this library has put it; UnavailableError, ClosedError, AuthError
   */
  async get(id: string): Promise<JobInfo | JobEnd | undefined> {
    return getJob(this.#parts, id);
  }

  /**
   * Jobs that have not ended, page by page, in the order in which they come up. Dead letters: `deadLetters.list()`.
   *
   * @throws TypeError, RangeError for bad options, before any I/O; otherwise as `get`
   */
  async jobs(options: JobsOptions = {}): Promise<JobPage> {
    return listJobs(this.#parts, options);
  }

  /**
   * Changes the value of a job that waits, or the time at which it runs: `{ delayMs: 0 }` runs a delayed one now.
   *
   * @returns false if no such job waits: a worker has it, it has ended, or there is none
   * @throws as `enqueue`
   */
  async change(id: string, change: JobChange<InputOf<T>>): Promise<boolean> {
    const changed = await changeJob(this.#parts, this.#options, id, change);
    this.#groups.promote(changed?.group);
    return changed !== undefined;
  }

  /**
   * Removes all jobs that wait, or those that have waited for long. Running jobs and dead letters stay. It works while etcd is over its
   * quota.
   *
   * @returns how many
   * @throws TypeError, RangeError, before any I/O; UnavailableError, ClosedError, AuthError: some may have been removed
   */
  async clear(options: ClearOptions = {}): Promise<number> {
    return clear(this.#parts, options, (group) => this.#groups.promote(group));
  }

  /**
   * Cancels a job that has not ended. A waiting job never begins, and its id can be put again at once. For a running one,
   * `delivery.signal` aborts. It may still be completed, but it is not tried again if its handler throws or its worker is
   * lost; and if a handler of `work` does not end within `drainTimeoutMs`, its job does.
   *
   * @returns whether the job was `waiting` or `running`; undefined if there is no such job, or it has ended
   * @throws as `enqueue`
   */
  async cancel(id: string): Promise<'waiting' | 'running' | undefined> {
    const was = await cancel(this.#parts, id);
    this.#groups.promote(was?.group);
    return was?.state;
  }

  /**
   * Takes a running job away from its worker, who is told so (`HoldLostError`), and gives it to another. The attempt counts as
   * that of a lost worker. To end a job, `cancel` it.
   *
   * @param options `reason`: told to the worker
   * @returns false if nobody works on this job
   * @throws as `enqueue`
   */
  async forceRelease(id: string, options: { readonly reason?: string } = {}): Promise<boolean> {
    return forceRelease(this.#parts, id, options);
  }

  /**
   * Waits until a job has ended, and tells how; at once if it has ended already. One read and one watch of one key, however
   * long it takes. The wait goes on while the store is unreachable. A dead letter has ended; one that is retried has not.
   *
   * If the caller of `enqueue` chose no `id`, only a result is kept of a completed job. If nothing at all is kept, because
   * `keepMs` is 0 or the store had no space, a job that was cancelled and acknowledged all the same counts as cancelled.
   *
   * @throws NotFoundError if there is no such job: it was never put, or ended longer than `keepMs` ago; or if it has ended
   * while the store could not be watched, and nothing is kept of it;
   * WaitTimeoutError, the signal's reason, ClosedError; AuthError
   */
  async waitFor<Result extends Json<Result>>(id: string, options?: WaitOptions): Promise<JobEnd<Result>>;
  /** @deprecated JSON changes such a result: a Date arrives as a text, a Map as `{}`, an object without its methods. */
  async waitFor<Result extends NotJson<Result>>(id: string, options?: WaitOptions): Promise<JobEnd<Result>>;
  async waitFor(id: string, options: WaitOptions = {}): Promise<JobEnd> {
    const keeper = keepProcessAlive(this.#connection.runtime);
    try {
      return await waitFor(this.#parts, id, options);
    } finally {
      keeper.cancel();
    }
  }

  /**
   * The events of all jobs of the queue, in all processes and in order, from now on. The first event is `watching`. No event
   * comes twice, and none is left out silently: if events were compacted before they could be read, there is a `missed`.
   * Each delivery ends with one event, which says what becomes of its job: `completed`, `retrying`, `returned`, `crashed`,
   * `dead` or `cancelled`. Events that etcd itself loses are not noticed (3.4.23 does at compactions).
   *
   * One watch over all keys of the queue, which opens with the first `next()`. `break` ends it. While nobody reads, the
   * watch stops; then it goes on where it was.
   *
   * @throws the signal's reason; ClosedError; AuthError; ConflictError if a newer version of this library has written to the
   * queue. It never ends by itself: while the store is unreachable it waits.
   */
  events(
    options: { readonly signal?: AbortSignal | undefined } = {},
  ): AsyncGenerator<QueueEvent, void, undefined> {
    checkOptions(options, ['signal'], `${this.#parts.layout.title}: events`);
    return queueEvents(this.#parts, options.signal);
  }

  #withStoreTimeout<Done>(what: string, work: (signal: AbortSignal) => Promise<Done>): Promise<Done> {
    const title = `${this.#parts.layout.title}: ${what}`;
    return withStoreTimeout(this.#connection, title, ({ signal }) => work(signal));
  }

  #send(prepared: readonly PreparedJob[]): Promise<readonly Enqueued[]> {
    const sending = beginSending(this.#parts, prepared);
    const putting = this.#put(sending ? prepared.map((job) => withTrace(job, sending)) : prepared);
    sending?.endWith(putting);
    return putting;
  }

  async #put(prepared: readonly PreparedJob[]): Promise<readonly Enqueued[]> {
    const { enqueued, groups } = await this.#enqueuer.put(prepared);
    for (const group of groups) this.#groups.promote(group);
    const all: Enqueued[] = [];
    for (const [i, each] of enqueued.entries()) {
      const job = prepared[i];
      all.push(job?.replaces && !each.created ? await this.#replace(job) : each);
    }
    return all;
  }

  async #replace(job: PreparedJob): Promise<Enqueued> {
    const replaced = await replaceJob(this.#parts, job);
    if (!replaced) {
      const [enqueued = { id: job.id, created: false }] = await this.#put([job]);
      return enqueued;
    }
    this.#groups.promote(replaced.group);
    if (replaced.was === 'running') this.#maintenance.use()(); // somebody has to put the next run
    return { id: job.id, created: false, reason: replaced.was };
  }

  /**
   * Ends the one attempt of `timeoutMs: 0` after the store's own time limit: while the store is over its quota, it may not
   * be known until there is space whether a job was taken.
   */
  #limitAttempt(wait: Wait): Timer {
    const { runtime, store } = this.#connection;
    const over = new AbortController();
    wait.endsWith(over.signal);
    return runtime.setTimer(
      store.timeoutMs,
      () => {
        if (wait.obstacle === '') wait.obstacle = '; the store does not answer';
        over.abort(wait.timeout());
      },
      { isLimit: true },
    );
  }
}
