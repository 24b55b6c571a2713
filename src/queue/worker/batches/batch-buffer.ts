import { AsyncResource } from 'node:async_hooks';
import { whenAborted } from '../../../base/cancellation.js';
import { sleep } from '../../../base/runtime.js';
import { restartDelayMs } from '../../../store/request/retry.js';
import type { QueueContext } from '../../model/context.js';
import { crashCount } from '../../model/crashes.js';
import { maxClaims } from '../claim.js';
import type { Delivery } from '../delivery.js';
import { Preemption } from '../prefetch/preemption.js';
import { StartToken } from '../receive-call.js';
import type { WorkerSupervisor } from '../supervisor.js';
import type { JobSource } from '../run-jobs.js';
import { ExpectedJobs } from './expected-jobs.js';

/** The maximum number of pending receives. It fills one claim and lets that claim read ahead for the next. */
const maxPending = 2 * maxClaims;

interface Job {
  readonly delivery: Delivery;
  /** Reserved before the claim, and spent when the batch starts. */
  readonly token: StartToken;
}

/** Claims jobs and keeps them until their batch starts. Their attempts and timeouts have not started yet. */
export class BatchBuffer {
  readonly expected: ExpectedJobs;
  readonly #context: QueueContext;
  readonly #consumer: JobSource;
  readonly #supervisor: WorkerSupervisor;
  readonly #onChange: () => void;
  readonly #onError: (error: unknown) => void;
  readonly #preemption: Preemption;
  readonly #jobs: (Job & { readonly arrivedAt: number })[] = [];
  readonly #releases = new Set<Promise<void>>();
  /** The number of jobs that are requested and have not arrived. */
  #pending = 0;
  /** Aborts the pending receives. */
  #unneeded = new AbortController();
  #failures = 0;
  #lastError: unknown;
  /** The backoff after `#lastError`. */
  #backoffMs = 0;

  /** @param onChange called when a job has arrived or left, or a receive has failed */
  constructor(
    context: QueueContext,
    consumer: JobSource,
    supervisor: WorkerSupervisor,
    onChange: () => void,
  ) {
    this.#context = context;
    this.#consumer = consumer;
    this.#supervisor = supervisor;
    this.#onChange = onChange;
    this.expected = new ExpectedJobs(context.client.runtime, onChange);
    this.#preemption = new Preemption(context, { consumer, by: 'pause' }, () => this.#releasePaused());
    // The consumer is shared, so it runs in the async context of whichever call started it.
    this.#onError = AsyncResource.bind((error: unknown) => supervisor.reportWhileWaiting(error));
  }

  get size(): number {
    return this.#jobs.length;
  }

  /** When the oldest job arrived, or Infinity if there is none. */
  get oldestAt(): number {
    return this.#jobs[0]?.arrivedAt ?? Infinity;
  }

  /** Whether the oldest job has crashed. It is late already, and no job can join it if it is a suspect. */
  get startsWithCrashed(): boolean {
    const [oldest] = this.#jobs;
    return oldest !== undefined && crashCount(oldest.delivery.job.record) > 0;
  }

  /** Requests jobs until `size` of them are buffered or pending. */
  fillTo(size: number): void {
    if (this.size === 0) this.expected.batchEmpty();
    // `#add` counts its job as pending before it returns.
    while (this.#pending < Math.min(size - this.size, maxPending)) void this.#add(this.#claim());
  }

  /**
   * Removes up to `count` jobs and returns those that may start, in queue order. Their rate limit tokens are
   * spent, so nothing may be awaited before the handler starts.
   */
  take(count: number): Delivery[] {
    const batch: Delivery[] = [];
    this.expected.batchStarted();
    for (const job of this.#jobs.splice(0, count)) {
      const { delivery, token } = job;
      // An expired job is dead-lettered by its next claim.
      if (delivery.isExpired || delivery.isCancelled || !delivery.isHeld()) {
        this.#release(job);
        continue;
      }
      const isSpent = token.spend();
      if (isSpent) batch.push(delivery);
      else void this.#add(this.#renewToken(delivery, token));
    }
    return batch.sort(inQueueOrder);
  }

  /** Stops claiming, and returns the buffered jobs to the queue. Never rejects. */
  async clear(): Promise<void> {
    this.#unneeded.abort();
    this.#unneeded = new AbortController();
    for (const job of this.#jobs.splice(0)) this.#release(job);
    await Promise.all(this.#releases);
  }

  /** Like `clear`, for a worker that has stopped. */
  close(): Promise<void> {
    this.#preemption.close();
    return this.clear();
  }

  /** Buffers a job when it arrives, unless the buffer was cleared in the meantime. */
  async #add(arriving: Promise<Job | undefined>): Promise<void> {
    const { signal } = this.#unneeded;
    this.#pending++;
    const job = await arriving;
    this.#pending--;
    if (job) {
      if (signal.aborted) this.#release(job);
      else this.#keep(job);
    }
    this.#onChange();
  }

  #keep(job: Job): void {
    this.#preemption.cover(job.delivery);
    if (this.#preemption.affects(job.delivery)) this.#release(job);
    else this.#jobs.push({ ...job, arrivedAt: this.#context.client.runtime.now() });
  }

  #releasePaused(): void {
    for (const job of this.#jobs.splice(0)) {
      if (this.#preemption.affects(job.delivery)) this.#release(job);
      else this.#jobs.push(job);
    }
    this.#onChange();
  }

  /** Claims a job. After an error, backs off and returns undefined. */
  async #claim(): Promise<Job | undefined> {
    const { client } = this.#context;
    const supervisor = this.#supervisor;
    const { signal } = this.#unneeded;
    const token = new StartToken(this.#context, supervisor.tokens);
    const runner = {
      token,
      rate: supervisor.rate,
      onError: this.#onError,
      stop: supervisor.stop.signal,
      listener: this.expected,
    };
    try {
      const delivery = await this.#consumer.receive({ signal }, runner);
      this.expected.arrived(runner, delivery);
      this.#failures = 0;
      supervisor.claimed();
      return { delivery, token };
    } catch (error) {
      this.expected.dropped(runner);
      token.refund();
      if (signal.aborted || supervisor.stop.signal.aborted) return undefined;
      // One error can reject all pending receives, and counts only once.
      if (error !== this.#lastError) {
        this.#lastError = error;
        this.#backoffMs = restartDelayMs(client.runtime, this.#failures, error);
        this.#failures++;
        supervisor.stopOrReport(error);
      }
      await sleep(client.runtime, this.#backoffMs, { signal }).catch(() => {});
      return undefined;
    }
  }

  /**
   * Replaces an expired token. The job stays claimed, because the token of its next claim could expire too,
   * for example if validation is slow.
   */
  async #renewToken(delivery: Delivery, token: StartToken): Promise<Job | undefined> {
    const forget = whenAborted(this.#unneeded.signal, () => token.refund());
    // A permanent error recurs in the next claim.
    const isReserved = await token.reserve(() => {}).catch(() => false);
    forget();
    if (isReserved) return { delivery, token };
    this.#release({ delivery, token });
    return undefined;
  }

  #release({ delivery, token }: Job): void {
    token.refund();
    const released: Promise<void> = delivery[Symbol.asyncDispose]().then(() => {
      this.#releases.delete(released);
    });
    this.#releases.add(released);
  }
}

/** Claims return jobs in queue order, but an asynchronous schema delivers them in any order. */
function inQueueOrder({ job: a }: Delivery, { job: b }: Delivery): number {
  const byPriority = b.body.priority - a.body.priority;
  if (byPriority) return byPriority;
  return a.claim.position < b.claim.position ? -1 : 1;
}
