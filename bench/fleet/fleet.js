// Runs the workers and producers of one shape, in virtual or real time, and records what they do.
import { isConclaveError } from 'conclave';
import { Random } from 'conclave/testing';
import { concurrencyOf, planOf, roundTripMsOf } from './shape.js';

/**
 * The clock and the server that a fleet runs on.
 *
 * @typedef {object} Environment
 * @property {(index: number, roundTripMs: number) => Promise<object>} connect opens the client of a process
 * @property {() => number} now
 * @property {(client: object, ms: number) => Promise<void>} sleep waits inside a process
 * @property {(ms: number) => Promise<void>} advance lets the fleet run for this time
 * @property {(promise: Promise<unknown>) => Promise<unknown>} run lets the fleet run until the promise settles
 * @property {(client: object) => void} [crash]
 * @property {(client: object) => () => void} [stall] returns the function that resumes the process
 */

/**
 * @typedef {object} Job
 * @property {number} value the job's index in the history
 * @property {number} queue
 * @property {{ group?: string, priority?: number, delayMs?: number }} options
 * @property {number} dueAt
 * @property {number} [retryAt] the end of the latest backoff
 * @property {'throttled' | 'paused'} [limit] what holds back the job's group
 * @property {number} [precedes] the value of the first job that FIFO order puts behind this job
 */

/**
 * @typedef {object} History
 * @property {Job[]} jobs
 * @property {{ worker: number, job: Job, token?: bigint, at: number, ms: number }[]} starts including those of
 *   the warm-up. For a primitive other than a queue, the job has only `dueAt`
 * @property {number} errors
 * @property {number} from the start of the measurement
 * @property {number} to
 */

/** The workers start evenly over this time. */
const rampUpMs = 200;
/** The time allowed for an acknowledgment or a release. */
const settleMs = 200;

/** Each returns a function that uses the primitive once, and calls `work` when it may proceed. */
const primitives = {
  mutex(client, { limit }, worker) {
    const mutex = client.mutex(`lock${worker % limit}`);
    return (work) => mutex.run(work);
  },
  semaphore(client, { limit }) {
    const semaphore = client.semaphore('shared', { limit });
    return (work) => semaphore.run(work);
  },
  limiter(client, { rate }) {
    const limiter = client.rateLimiter('shared', rate);
    return (work) => limiter.take().then(work);
  },
  counter(client) {
    const counter = client.counter('shared');
    return (work) => counter.add(1).then(work);
  },
  debounce(client, _, worker) {
    const queue = client.queue('shared');
    return (work) => queue.enqueue(worker, { id: 'document', replace: true, delayMs: 2_000 }).then(work);
  },
};

/** The options of a retry whose stack trace is as long as the part that Conclave stores. */
const failure = {
  delayMs: 50,
  error: Object.assign(new Error('the database is unavailable'), {
    stack: '\n    at async Client.query (/app/node_modules/database/dist/client.js:120:15)'.repeat(16),
  }),
};

/** A fleet runs until the caller stops its virtual clock or its process. */
export class Fleet {
  #environment;
  #shape;
  #plan;
  #random;
  #workers = [];
  #producers = [];
  #jobs = [];
  #starts = [];
  #errors = [];
  #isProducing = true;
  #onError = (error) => void this.#errors.push(error);

  /** @param {Environment} environment @param {import('./shape.js').Shape} shape */
  constructor(environment, shape) {
    this.#environment = environment;
    this.#shape = shape;
    this.#plan = planOf(shape);
    const [arrivals, durations, options] = times(3, (index) => new Random(shape.seed).split(index));
    this.#random = { arrivals, durations, options };
  }

  async warmUp() {
    this.#workers = await this.#connect(this.#shape.workers);
    await (this.#shape.kind === 'queue' ? this.#warmUpQueues() : this.#warmUpPrimitive());
  }

  /**
   * @returns {Promise<History>}
   * @throws the first error that was not a `ConclaveError`
   */
  async measure() {
    const { burst, crashed, stalled, workers } = this.#shape;
    if (burst) this.#enqueueAll(0, burst).catch(this.#onError);
    for (const client of this.#workers.slice(0, crashed * workers)) this.#environment.crash(client);
    const stalls = this.#workers
      .toReversed()
      .slice(0, stalled * workers)
      .map((client) => this.#environment.stall(client));
    const from = this.#environment.now();
    await this.#environment.advance(this.#plan.measureMs / 2);
    for (const resume of stalls) resume();
    await this.#environment.advance(this.#plan.measureMs / 2);
    const to = this.#environment.now();
    for (const error of this.#errors) if (!isConclaveError(error)) throw error;
    return { jobs: this.#jobs, starts: this.#starts, errors: this.#errors.length, from, to };
  }

  /**
   * Warms up, measures, and then finishes every job. The shape must not have paused groups.
   *
   * @returns {Promise<number>} the number of jobs, or of uses of the primitive
   * @throws the first error
   */
  async runToEnd() {
    await this.warmUp();
    await this.measure();
    this.#isProducing = false;
    const isRunning = ({ at, ms }) => at + ms + settleMs > this.#environment.now();
    while (this.#starts.length < this.#jobs.length || this.#starts.some(isRunning)) {
      await this.#environment.advance(settleMs);
      if (this.#errors.length > 0) throw this.#errors[0];
    }
    return this.#starts.length;
  }

  #connect(count) {
    return Promise.all(
      times(count, (index) => this.#environment.connect(index, roundTripMsOf(this.#shape, index))),
    );
  }

  async #warmUpQueues() {
    const { load, producers, warmUpMs } = this.#shape;
    const { isBacklog, throttle } = this.#plan;
    this.#producers = await this.#connect(load ? producers : 1);
    if (isBacklog && !throttle) await this.#fillBacklog();
    if (throttle || this.#shape.paused) await this.#environment.run(this.#fillLimitedGroups());
    const start = (client, worker) => {
      for (const queue of this.#queuesOf(client)) this.#work(queue, worker).catch(this.#onError);
    };
    await this.#startWorkers(start);
    if (throttle) await this.#resumeThrottledGroups();
    if (load) {
      await this.#environment.advance(Math.min(warmUpMs, 3_000)); // The workers become idle.
      for (const client of this.#producers) this.#produce(client).catch(this.#onError);
    }
    await this.#joinDuringWarmUp(start);
  }

  #work(queue, worker) {
    const { batch, failures } = this.#shape;
    const { rate } = this.#plan;
    const concurrency = concurrencyOf(this.#shape, worker) / (batch || 1);
    const options = { concurrency, onError: this.#onError, ...(rate && { rate }) };
    const handle = (deliveries) =>
      this.#handle(
        worker,
        deliveries.map(({ value, fencingToken }) => ({
          job: this.#jobs[Number(value)],
          token: fencingToken,
        })),
      );
    const retry = (delivery) => {
      this.#jobs[Number(delivery.value)].retryAt = this.#environment.now() + failure.delayMs;
      return delivery.retry(failure);
    };
    return batch
      ? queue.workBatches(handle, { ...options, maxBatchSize: batch })
      : queue.work(
          (delivery) => (delivery.attempt > failures ? handle([delivery]) : retry(delivery)),
          options,
        );
  }

  async #warmUpPrimitive() {
    const start = (client, worker) => {
      const use = primitives[this.#shape.kind](client, this.#plan, worker);
      for (let slot = 0; slot < concurrencyOf(this.#shape, worker); slot++) void this.#keepUsing(use, worker);
    };
    await this.#startWorkers(start);
    await this.#joinDuringWarmUp(start);
  }

  async #startWorkers(start) {
    const count = this.#shape.workers - this.#shape.joining;
    for (let worker = 0; worker < count; worker++) {
      start(this.#workers[worker], worker);
      await this.#environment.advance(rampUpMs / count);
    }
  }

  async #joinDuringWarmUp(start) {
    const { workers, joining, warmUpMs } = this.#shape;
    await this.#environment.advance(warmUpMs / 2);
    for (let worker = workers - joining; worker < workers; worker++) start(this.#workers[worker], worker);
    await this.#environment.advance(warmUpMs / 2);
  }

  async #keepUsing(use, worker) {
    while (this.#isProducing) {
      const call = { dueAt: this.#environment.now() };
      try {
        await use(() => this.#handle(worker, [{ job: call }]));
      } catch (error) {
        this.#onError(error);
        await this.#environment.sleep(this.#workers[worker], 1); // Time must pass even if every call fails.
      }
    }
  }

  #handle(worker, jobs) {
    const ms = exponential(this.#random.durations, this.#shape.handlerMs);
    const at = this.#environment.now();
    for (const { job, token } of jobs) this.#starts.push({ worker, job, token, at, ms });
    const { resultBytes } = this.#shape;
    const working = this.#environment.sleep(this.#workers[worker], ms);
    return resultBytes ? working.then(() => 'x'.repeat(resultBytes)) : working;
  }

  /** Enqueues more jobs than an ideal fleet could start. */
  async #fillBacklog() {
    const { queues, warmUpMs } = this.#shape;
    const { slots, perSecond, measureMs } = this.#plan;
    const count = slots + (1.2 * perSecond * (warmUpMs + measureMs + 1_000)) / 1_000;
    for (let queue = 0; queue < queues; queue++)
      await this.#environment.run(this.#enqueueAll(queue, Math.ceil(count / queues)));
  }

  /** Leaves the throttled groups paused too. */
  async #fillLimitedGroups() {
    const queue = this.#queueOf(this.#producers[0], 0);
    for (const limit of ['throttled', 'paused']) {
      for (const group of times(this.#shape[limit], (index) => `${limit}${index}`)) {
        await queue.pause({ group });
        if (limit === 'throttled') await queue.setLimits({ group, rate: this.#plan.throttle });
        const jobs = times(this.#shape.heldJobs, () => this.#record({ queue: 0, options: { group }, limit }));
        await queue.enqueueAll(jobs.map(({ value }) => ({ value: this.#padded(value), group })));
      }
    }
  }

  async #resumeThrottledGroups() {
    const { throttled, stagger } = this.#shape;
    const queue = this.#queueOf(this.#producers[0], 0);
    for (let index = 0; index < throttled; index++) {
      queue.resume({ group: `throttled${index}` }).catch(this.#onError);
      await this.#environment.advance((stagger * this.#plan.throttle.perMs) / throttled);
    }
  }

  #enqueueAll(queue, count) {
    const jobs = times(count, () => this.#newJob(queue));
    for (const job of jobs) job.precedes = job.value + 1;
    const entries = jobs.map(({ value, options }) => ({ value: this.#padded(value), ...options }));
    return this.#queueOf(this.#producers[0], queue).enqueueAll(entries);
  }

  /** Enqueues single jobs on a schedule that does not slow down with the queue. */
  async #produce(client) {
    const queues = this.#queuesOf(client);
    const meanGapMs = (1_000 * this.#shape.producers) / this.#plan.perSecond;
    let at = this.#environment.now();
    while (this.#isProducing) {
      at += exponential(this.#random.arrivals, meanGapMs);
      const waitMs = at - this.#environment.now();
      if (waitMs > 0) await this.#environment.sleep(client, waitMs);
      const job = this.#newJob(this.#pick(queues.length));
      const onEnqueued = () => (job.precedes = this.#jobs.length);
      queues[job.queue].enqueue(this.#padded(job.value), job.options).then(onEnqueued, this.#onError);
    }
  }

  #newJob(queue) {
    const { tenants, priorities, delayMs } = this.#shape;
    const groups = tenants || this.#shape.groups * this.#plan.slots;
    const options = {
      ...(groups && { group: `g${this.#pick(groups)}` }),
      ...(priorities > 1 && { priority: this.#pick(priorities) }),
      ...(delayMs && { delayMs: 1 + this.#pick(delayMs) }),
    };
    return this.#record({ queue, options });
  }

  #padded(value) {
    const { valueBytes } = this.#shape;
    return valueBytes ? String(value).padStart(valueBytes - '""'.length) : value;
  }

  #record(fields) {
    const dueAt = this.#environment.now() + (fields.options.delayMs ?? 0);
    const job = { value: this.#jobs.length, dueAt, ...fields };
    this.#jobs.push(job);
    return job;
  }

  #queuesOf(client) {
    return times(this.#shape.queues, (index) => this.#queueOf(client, index));
  }

  #queueOf(client, index) {
    const { limit } = this.#plan;
    const { groupConcurrency, groupRate, failures } = this.#shape;
    return client.queue(`q${index}`.padEnd(this.#shape.nameBytes, '-'), {
      ...(limit && { maxRunning: limit }),
      ...(failures && { attempts: failures + 1 }),
      ...(groupConcurrency > 1 && { groupConcurrency }),
      ...(groupRate && { groupRate: { max: groupRate, perMs: 1_000 } }),
    });
  }

  #pick(count) {
    return Math.floor(this.#random.options.next() * count);
  }
}

function times(length, create) {
  return Array.from({ length }, (_, index) => create(index));
}

function exponential(random, mean) {
  return -mean * Math.log(1 - random.next());
}
