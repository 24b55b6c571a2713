import { whenAborted } from '../../../base/cancellation.js';
import { invariant } from '../../../base/invariant.js';
import type { Timer } from '../../../base/runtime.js';
import type { QueueContext } from '../../model/context.js';
import type { Delivery } from '../delivery.js';
import type { ClaimListener, Runner } from '../receive-call.js';
import type { JobSource } from '../run-jobs.js';
import { Preemption } from './preemption.js';

/** How long a prefetched job may wait for a runner before it is returned to the queue. */
const maxWaitMs = 250;
/** How long a prefetched job is expected to wait at most. The margin absorbs variation between jobs. */
const plannedWaitMs = 100;
/** How much of a slow job's duration is remembered after each faster job. */
const decay = 7 / 8;

interface PrefetcherOptions {
  /** The maximum number of jobs that wait for a runner. */
  readonly prefetch: number;
  readonly concurrency: number;
  /** Aborts when the worker stops. */
  readonly signal: AbortSignal;
  readonly consumer: JobSource;
}

interface Prefetched {
  readonly delivery: Delivery;
  /** The time at which the job goes back to the queue. */
  readonly deadline: number;
}

interface Waiter {
  readonly runner: Runner;
  readonly resolve: (delivery: Delivery) => void;
  readonly reject: (error: unknown) => void;
}

/**
 * A buffer of jobs that a worker has claimed but not started. If one of them may not start, all of them go
 * back to the queue, where the next claim applies the usual rules to them in their original order.
 */
export class Prefetcher {
  readonly #context: QueueContext;
  readonly #options: PrefetcherOptions;
  readonly #depth: Depth;
  readonly #preemption: Preemption;
  /** The jobs in claim order. */
  readonly #buffer: Prefetched[] = [];
  readonly #waiters: Waiter[] = [];
  /** When each busy runner got its job. */
  readonly #busySince = new Map<Runner, number>();
  /** The releases in flight. Nothing is claimed until they end, because it would overtake their jobs. */
  readonly #releases = new Set<Promise<void>>();
  /** The number of pending claims, how many of them are reading their job, and the controller that cancels them. */
  #claims = { count: 0, reading: 0, controller: new AbortController() };
  /** When the latest job started. */
  #startedAt = -Infinity;
  #timer: Timer | undefined;

  constructor(context: QueueContext, options: PrefetcherOptions) {
    const { prefetch, concurrency, signal, consumer } = options;
    this.#context = context;
    this.#options = options;
    this.#depth = new Depth(prefetch, concurrency);
    this.#preemption = new Preemption(context, { consumer, by: 'pause or priority' }, () => {
      if (this.#buffer.some(({ delivery }) => this.#preemption.affects(delivery))) this.#reset();
    });
    whenAborted(signal, () => {
      for (const { reject } of this.#waiters.splice(0)) reject(signal.reason);
      this.#timer?.cancel();
      this.#preemption.close();
      this.#reset();
    });
  }

  /** Returns the next job, which the runner must start immediately. Each runner passes the same object. */
  receive(runner: Runner): Promise<Delivery> {
    return new Promise((resolve, reject) => {
      const since = this.#busySince.get(runner);
      if (since !== undefined) this.#depth.finished(this.#now() - since);
      this.#busySince.delete(runner);

      const [first] = this.#buffer;
      if (first && !this.#mayStart(first)) this.#reset();
      this.#options.signal.throwIfAborted();
      const waiter = { runner, resolve, reject };
      const next = this.#buffer.shift();
      if (next) this.#start(waiter, next.delivery);
      else this.#waiters.push(waiter);
      this.#refill(runner);
    });
  }

  /** Resolves when the jobs that are being returned to the queue have been released. */
  async drain(): Promise<void> {
    invariant?.(this.#buffer.length === 0, 'a worker that has stopped keeps no prefetched job');
    await Promise.all(this.#releases);
  }

  /** Checks the clock as well, because handlers that block the event loop delay the timer and the watches. */
  #mayStart({ delivery, deadline }: Prefetched): boolean {
    if (this.#hasStoredLimits()) return false;
    return this.#now() < deadline && !delivery.isExpired && delivery.isHeld();
  }

  #start({ runner, resolve }: Waiter, delivery: Delivery): void {
    this.#startedAt = this.#now();
    this.#busySince.set(runner, this.#startedAt);
    this.#setTimer(maxWaitMs);
    resolve(delivery);
  }

  #refill(runner: Runner | undefined = this.#waiters[0]?.runner): void {
    invariant?.(
      this.#buffer.length === 0 || this.#waiters.length === 0,
      'no job is buffered while a runner waits',
    );
    if (!runner || this.#releases.size > 0) return;
    if (this.#hasStoredLimits()) this.#claimForWaiters();
    else this.#claimToDepth(runner);
  }

  /** Claims in bulk once the buffer is half empty, and immediately for a runner that would get no job. */
  #claimToDepth(runner: Runner): void {
    const claims = this.#claims;
    const depth = this.#depth.value;
    // Negative if more runners are waiting than claims are pending.
    const surplus = this.#buffer.length + claims.count - this.#waiters.length;
    if (surplus > depth / 2) return;
    const { signal } = claims.controller;
    const endReading = (): void => {
      claims.reading = Math.max(0, claims.reading - 1); // a call can inherit a job that it has not claimed
    };
    // Jobs go to the waiters in order, so each claim occupies the next waiter, however long its job takes to validate.
    const claimed: ClaimListener['claimed'] = (_, claim) => {
      const next = this.#waiters[claims.reading]?.runner;
      claims.reading++;
      next?.listener?.claimed?.(next, claim);
    };
    const onClaimed = (delivery: Delivery | undefined): void => {
      claims.count--;
      endReading();
      if (signal.aborted) {
        if (delivery) this.#release(delivery);
        return;
      }
      if (delivery) this.#add(delivery);
      else this.#reset(); // the limits of the queue have changed
    };
    const onFailed = (error: unknown): void => {
      if (!signal.aborted) this.#fail(error, runner);
    };
    const listener = { claimed, dropped: endReading };
    const prefetch = { ...runner, token: undefined, listener, isPrefetch: true } as const;
    for (let i = surplus; i < depth; i++) {
      claims.count++;
      this.#options.consumer.receive({ signal }, prefetch).then(onClaimed, onFailed);
    }
  }

  /** Limits count claims, so under a stored limit each runner claims only the job that it starts. */
  #claimForWaiters(): void {
    const { consumer, signal } = this.#options;
    for (const { runner, resolve, reject } of this.#waiters.splice(0))
      consumer.receive({ signal }, runner).then(resolve, reject);
  }

  #add(delivery: Delivery): void {
    const waiter = this.#waiters.shift();
    if (waiter) {
      this.#start(waiter, delivery);
      return;
    }
    // No watch shows a job of a group, which would wait behind the others.
    const last = this.#buffer.at(-1)?.delivery ?? delivery;
    const isUrgent =
      delivery.fencingToken > last.fencingToken && delivery.job.body.priority > last.job.body.priority;
    this.#buffer.push({ delivery, deadline: this.#now() + maxWaitMs });
    this.#setTimer(maxWaitMs);
    this.#preemption.cover(delivery, this.#buffer[0]?.delivery);
    if (isUrgent || this.#preemption.affects(delivery)) this.#reset();
  }

  /** Passes on the error of a claim. A permanent error recurs when a runner needs its next job. */
  #fail(error: unknown, runner: Runner): void {
    const waiter = this.#waiters.shift();
    this.#reset();
    if (waiter) waiter.reject(error);
    else runner.onError(error);
  }

  /** Returns all prefetched jobs to the queue, and keeps claiming only for the runners that are waiting. */
  #reset(): void {
    const { controller } = this.#claims;
    this.#claims = { count: 0, reading: 0, controller: new AbortController() };
    this.#depth.restart();
    for (const { delivery } of this.#buffer.splice(0)) this.#release(delivery);
    this.#refill(); // before the abort, so that the process keeps its position among the idle workers
    controller.abort();
  }

  #release(delivery: Delivery): void {
    const release = delivery[Symbol.asyncDispose]().then(() => {
      this.#releases.delete(release);
      this.#refill();
    });
    this.#releases.add(release);
  }

  /** Sets the timer unless it is running. It is not moved for each job; `#onTimer` sets it again instead. */
  #setTimer(delayMs: number): void {
    this.#timer ??= this.#context.client.runtime.setTimer(delayMs, () => this.#onTimer());
  }

  #onTimer(): void {
    this.#timer = undefined;
    const deadline = this.#buffer[0]?.deadline ?? this.#startedAt + maxWaitMs;
    const remainingMs = deadline - this.#now();
    if (remainingMs > 0) {
      this.#setTimer(remainingMs);
      return;
    }
    this.#preemption.close();
    // With all runners busy, pending claims would take jobs from workers that can start them.
    if (this.#waiters.length === 0) this.#reset();
  }

  #hasStoredLimits(): boolean {
    return this.#options.consumer.hasStoredLimits;
  }

  #now(): number {
    return this.#context.client.runtime.now();
  }
}

/**
 * Decides how many jobs a worker prefetches: only as many as it is likely to start soon, and no more than it
 * has run since it last returned jobs. These heuristics save requests; no guarantee depends on them.
 */
class Depth {
  readonly #max: number;
  readonly #concurrency: number;
  /** The number of jobs that have finished since the latest restart. */
  #finished = 0;
  /** The recent peak of the time that a job occupies a runner. */
  #jobMs = 0;

  constructor(max: number, concurrency: number) {
    this.#max = max;
    this.#concurrency = concurrency;
  }

  get value(): number {
    const startable = Math.floor(plannedWaitMs / this.#jobMs) * this.#concurrency;
    return Math.min(this.#max, this.#finished, startable);
  }

  /** Records that a job occupied its runner for `ms`. */
  finished(ms: number): void {
    this.#finished++;
    // The cap lets a worker recover quickly from a single very slow job.
    this.#jobMs = Math.max(Math.min(ms, 4 * maxWaitMs), decay * this.#jobMs);
  }

  /** Starts again from 0, because prefetching did not pay off. */
  restart(): void {
    this.#finished = 0;
  }
}
