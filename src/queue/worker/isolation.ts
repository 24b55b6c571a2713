import { weakMemo } from '../../base/collections.js';
import { invariant } from '../../base/invariant.js';
import { get, txn } from '../../store/model/operations.js';
import { kvsOf } from '../../store/model/results.js';
import type { Store } from '../../store/store.js';
import type { QueueContext } from '../model/context.js';
import { isSuspect, sinceCrashMs, suspectMs } from '../model/crashes.js';
import { waitingAt, withBody } from '../model/location.js';
import type { CheckedQueueOptions } from '../model/options.js';
import { locationIn, type WaitingJob } from '../model/search.js';
import type { DelayedTarget } from '../model/target.js';
import { transition } from '../model/transition.js';

/** How long a running job keeps others from starting. It may be waiting for one of them. */
export const exclusiveMs = 60_000;
/** How long after its crash a suspect waits for an idle process, before a busy one makes room for it. */
const makeRoomAfterMs = 60_000;
/** Deferred suspects return one by one, at random within this time or a tenth of their wait. */
const deferMs = 10_000;
/** Long enough to wait for the running jobs, and then claim. */
const makeRoomMs = exclusiveMs + deferMs;

/** How long suspects start back to back, so that short ones do not each wait for the running jobs. */
const turnMs = 5_000;

type IsolationOptions = Pick<CheckedQueueOptions, 'maxCrashes' | 'groupConcurrency'>;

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
  next?: { readonly queue: string; readonly job: WaitingJob; readonly since: number } | undefined;
}

const processOf = weakMemo<Store, Process>(() => ({ runs: new Set() }));

/**
 * A crash counts against every job of its process, so a suspect runs without other jobs of its queue and
 * without other suspects. One that cannot start is deferred, so that later jobs pass it.
 */
export class Isolation {
  readonly #context: QueueContext;
  readonly #options: IsolationOptions;
  readonly #process: Process;
  /** Between these times, only other jobs start. They get as much time as suspects have taken from them. */
  #yieldsFrom = -Infinity;
  #yieldsUntil = -Infinity;

  constructor(context: QueueContext, options: IsolationOptions) {
    this.#context = context;
    this.#options = options;
    this.#process = processOf(context.client.store);
  }

  /** The suspect to claim before any other job of this queue. */
  get nextSuspect(): WaitingJob | undefined {
    const next = this.#nextOfProcess();
    return next?.queue === this.#context.layout.prefix ? next.job : undefined;
  }

  isSuspect({ record }: Pick<WaitingJob, 'record'>): boolean {
    const { runtime } = this.#context.client;
    return record.crashes > 0 && isSuspect(record, this.#options.maxCrashes, runtime.wallNow());
  }

  /** Returns the leading jobs that may start now, or what to do if the first one may not. */
  startable(jobs: readonly WaitingJob[]): readonly WaitingJob[] | 'wait' | 'defer' {
    const { nextSuspect } = this;
    if (nextSuspect) return jobs[0] === nextSuspect && !this.#isBusy() ? [nextSuspect] : 'wait';
    if (this.#hasRun((run) => run.isSuspect && this.#excludes(run))) return 'wait';
    const firstSuspect = jobs.findIndex((job) => this.isSuspect(job));
    if (firstSuspect < 0) return jobs;
    if (firstSuspect > 0) return jobs.slice(0, firstSuspect);
    return this.#acceptsSuspect() && !this.#isBusy() ? jobs.slice(0, 1) : 'defer';
  }

  /** Defers the suspects among these jobs, and makes room for the first if it has waited long enough. */
  async defer(jobs: readonly WaitingJob[]): Promise<void> {
    const { client, layout } = this.#context;
    const { runtime } = client;
    const { groupConcurrency } = this.#options;
    const now = runtime.wallNow();
    const deferOne = async (ready: WaitingJob, index: number): Promise<void> => {
      const waitedMs = Math.min(sinceCrashMs(ready.record, now), suspectMs);
      const makesRoom = index === 0 && waitedMs >= makeRoomAfterMs && this.#acceptsSuspect();
      const delayMs = Math.ceil(runtime.random() * Math.max(deferMs, waitedMs / 10));
      // A correction for clock skew would move the job, so the next suspect has a fixed time.
      const due = makesRoom ? { runAt: now + makeRoomMs } : { runAt: now + delayMs, delayMs };
      const job = await deferSuspect(this.#context, ready, { ...due, groupConcurrency });
      if (job && makesRoom && this.#acceptsSuspect())
        this.#process.next = { queue: layout.prefix, job, since: runtime.now() };
    };
    await Promise.all(jobs.filter((job) => this.isSuspect(job)).map(deferOne));
  }

  /** Counts a job as running until the returned function is called. */
  track(job: Pick<WaitingJob, 'record'>): () => void {
    const { runs, next } = this.#process;
    const run = { queue: this.#context.layout.prefix, isSuspect: this.isSuspect(job), since: this.#now() };
    runs.add(run);
    if (run.isSuspect && run.since >= this.#yieldsUntil) this.#yieldsFrom = run.since + turnMs;
    if (job === next?.job) {
      this.#process.next = undefined;
      this.#yieldAfter(next.since);
    }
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

  #isBusy(): boolean {
    return this.#hasRun((run) => this.#excludes(run));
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

/**
 * Delays a ready job without claiming it, because a crash would count against a claimed job.
 *
 * @returns the job at its new location, or undefined if it was no longer ready
 */
async function deferSuspect(
  { client: { store }, layout }: QueueContext,
  job: WaitingJob,
  due: Pick<DelayedTarget, 'runAt' | 'delayMs' | 'groupConcurrency'>,
): Promise<WaitingJob | undefined> {
  const { id, record } = job;
  let from = locationIn(job);
  // Only the body names the group of a ready job.
  if (record.slot !== undefined) from = withBody(from, (await store.get(layout.job(id))).kvs[0]);
  const to = { kind: 'delayed', ...due, keepsSlot: true } as const;
  const move = transition(layout, { cause: 'deferSuspect', from, to });
  const key = layout.delayedAt(due.runAt, id);
  const { responses } = await store.commit(txn({ if: move.if, then: [...move.then, get(key)] }));
  const [kv] = kvsOf(responses.slice(-1));
  return kv && { ...job, deferredTo: waitingAt(layout, key, kv) };
}
