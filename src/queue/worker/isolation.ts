import { weakMemo } from '../../base/collections.js';
import { invariant } from '../../base/invariant.js';
import type { Store } from '../../store/store.js';
import type { QueueContext } from '../model/context.js';
import { type Crashes, isSuspect, suspectMs } from '../model/crashes.js';

/** How long a running job keeps others from starting. It may be waiting for one of them. */
export const exclusiveMs = 60_000;
/** How long after its crash a suspect waits for an idle process, before a busy one makes room for it. */
const makeRoomAfterMs = 60_000;
/** Deferred suspects return one by one, at random within this time or a tenth of their wait. */
const deferMs = 10_000;
/** Long enough to wait for the running jobs, and then claim. */
const makeRoomMs = exclusiveMs + deferMs;

/** How often to check whether an isolation has ended by time, or by a job of another `Queue` object. */
export const isolationPollMs = 1_000;
/** How long suspects start back to back, so that short ones do not each wait for the running jobs. */
const turnMs = 5_000;

interface IsolationOptions<Job> {
  readonly maxCrashes: number;
  readonly crashesOf: (job: Job) => Crashes | undefined;
}

/** When a suspect that cannot start is due again. */
export interface Deferral {
  readonly runAt: number;
  readonly delayMs?: number;
  /** The process should `reserve` the job. */
  readonly makesRoom: boolean;
}

/** A job that is running, or a claim that is in flight. */
interface Run {
  readonly queue: string;
  readonly isSuspect: boolean;
  readonly since: number;
}

/** What all queues of one client share. */
interface Process {
  readonly runs: Set<Run>;
  /** A suspect that this process has deferred until its running jobs have finished. */
  next?: { readonly queue: string; readonly job: unknown; readonly since: number } | undefined;
}

const processOf = weakMemo<Store, Process>(() => ({ runs: new Set() }));

/**
 * A crash counts against every job of its process, so a suspect runs without other jobs of its queue and
 * without other suspects. One that cannot start is deferred, so that later jobs pass it.
 */
export class Isolation<Job> {
  readonly #context: QueueContext;
  readonly #options: IsolationOptions<Job>;
  readonly #process: Process;
  /** Between these times, only other jobs start. They get as much time as suspects have taken from them. */
  #yieldsFrom = -Infinity;
  #yieldsUntil = -Infinity;

  constructor(context: QueueContext, options: IsolationOptions<Job>) {
    this.#context = context;
    this.#options = options;
    this.#process = processOf(context.client.store);
  }

  /** The suspect to claim before any other job of this queue. */
  get nextSuspect(): Job | undefined {
    const next = this.#nextOfProcess();
    return next?.queue === this.#context.layout.prefix ? (next.job as Job) : undefined;
  }

  /** Whether jobs of this queue are running, beside which no suspect may start. */
  get isBusy(): boolean {
    return this.#hasRun((run) => this.#excludes(run));
  }

  isSuspect(job: Job): boolean {
    const crashes = this.#options.crashesOf(job);
    return (
      crashes !== undefined &&
      isSuspect(crashes, this.#options.maxCrashes, this.#context.client.runtime.wallNow())
    );
  }

  /** Returns the leading jobs that may start now, or what to do if the first one may not. */
  startable(jobs: readonly Job[]): readonly Job[] | 'wait' | 'defer' {
    const { nextSuspect } = this;
    if (nextSuspect) return jobs[0] === nextSuspect && !this.isBusy ? [nextSuspect] : 'wait';
    if (this.#hasRun((run) => run.isSuspect && this.#excludes(run))) return 'wait';
    const firstSuspect = jobs.findIndex((job) => this.isSuspect(job));
    if (firstSuspect < 0) return jobs;
    if (firstSuspect > 0) return jobs.slice(0, firstSuspect);
    return this.#acceptsSuspect() && !this.isBusy ? jobs.slice(0, 1) : 'defer';
  }

  /** @param isFirst only the first of several suspects can make room, if it has waited long enough */
  deferralOf(job: Job, isFirst: boolean): Deferral {
    const { runtime } = this.#context.client;
    const now = runtime.wallNow();
    const waitedMs = Math.min(now - (this.#options.crashesOf(job)?.at ?? 0), suspectMs);
    const makesRoom = isFirst && waitedMs >= makeRoomAfterMs && this.#acceptsSuspect();
    const delayMs = Math.ceil(runtime.random() * Math.max(deferMs, waitedMs / 10));
    // A correction for clock skew would move the job, so the next suspect has a fixed time.
    return makesRoom ? { runAt: now + makeRoomMs, makesRoom } : { runAt: now + delayMs, delayMs, makesRoom };
  }

  /** Makes a deferred job the next suspect, unless the process has another by now. */
  reserve(job: Job): void {
    if (this.#acceptsSuspect())
      this.#process.next = { queue: this.#context.layout.prefix, job, since: this.#now() };
  }

  /** Ends the wait for the next suspect, which is about to start. */
  endReservation(): void {
    const { next } = this.#process;
    this.#process.next = undefined;
    this.#startTurn();
    if (next) this.#yieldAfter(next.since);
  }

  /** Counts a job as running until the returned function is called. */
  track(job: Job): () => void {
    const { runs, next } = this.#process;
    const run = { queue: this.#context.layout.prefix, isSuspect: this.isSuspect(job), since: this.#now() };
    runs.add(run);
    if (run.isSuspect) this.#startTurn();
    if (job === next?.job) this.endReservation();
    return () => {
      invariant?.(runs.has(run), 'a job stops counting as running only once');
      runs.delete(run);
      if (run.isSuspect) this.#yieldAfter(run.since);
    };
  }

  /** Gives up the next suspect, which becomes ready again when it is due. */
  giveUpNextSuspect(): void {
    if (this.nextSuspect) this.#process.next = undefined;
  }

  /** Records that no job is waiting. */
  caughtUp(): void {
    this.#yieldsUntil = -Infinity;
  }

  #startTurn(): void {
    if (this.#now() >= this.#yieldsUntil) this.#yieldsFrom = this.#now() + turnMs;
  }

  #yieldAfter(since: number): void {
    this.#yieldsUntil = Math.max(this.#yieldsUntil, since) + 2 * Math.min(this.#now() - since, exclusiveMs);
  }

  #acceptsSuspect(): boolean {
    const isYielding = this.#yieldsFrom <= this.#now() && this.#now() < this.#yieldsUntil;
    const hasSuspect = this.#hasRun((run) => run.isSuspect && this.#now() < run.since + suspectMs);
    return !isYielding && !hasSuspect && !this.#nextOfProcess();
  }

  /** Returns the next suspect of any queue, until that job is due again. */
  #nextOfProcess(): Process['next'] {
    const { next } = this.#process;
    return next && this.#now() < next.since + makeRoomMs ? next : undefined;
  }

  #excludes({ queue, since }: Run): boolean {
    return queue === this.#context.layout.prefix && this.#now() < since + exclusiveMs;
  }

  #hasRun(matches: (run: Run) => boolean): boolean {
    for (const run of this.#process.runs) if (matches(run)) return true;
    return false;
  }

  #now(): number {
    return this.#context.client.runtime.now();
  }
}
