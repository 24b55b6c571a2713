import type { Store } from '../../store/store.js';
import type { QueueContext } from '../model/context.js';
import type { WaitingJob } from '../model/search.js';

/**
 * How long a running job keeps other jobs from starting. Without a limit, a handler that waits for another
 * job would deadlock. The limit between two suspects is longer, because one crash would dead-letter both.
 */
const exclusiveMs = 60_000;
const betweenSuspectsMs = 600_000;

/** A job that is running, or a claim that is in flight. */
interface Run {
  readonly queue: string;
  readonly isSuspect: boolean;
  readonly startedAt: number;
}

/** The runs of all queues of one client. */
const runsByStore = new WeakMap<Store, Set<Run>>();

/**
 * Keeps a job that crashes its process from getting healthy jobs dead-lettered. A crash counts against every
 * job of the process, so a *suspect*, a job that has crashed before and is one crash from `maxCrashes`, runs
 * without other jobs of its queue and without suspects of other queues.
 */
export class Quarantine {
  readonly #context: QueueContext;
  readonly #maxCrashes: number;
  readonly #runs: Set<Run>;

  constructor(context: QueueContext, maxCrashes: number) {
    const { store } = context.connection;
    this.#context = context;
    this.#maxCrashes = maxCrashes;
    this.#runs = runsByStore.get(store) ?? new Set();
    runsByStore.set(store, this.#runs);
  }

  /** Returns the leading jobs that may start now: one suspect, the jobs before the first suspect, or none. */
  admit(jobs: readonly WaitingJob[]): readonly WaitingJob[] {
    const firstSuspect = jobs.findIndex((job) => this.#isSuspect(job));
    for (const run of this.#runs) if (this.#excludes(run, firstSuspect === 0)) return [];
    return firstSuspect < 0 ? jobs : jobs.slice(0, Math.max(1, firstSuspect));
  }

  /** Counts these jobs as running until the returned function is called. */
  track(jobs: readonly Pick<WaitingJob, 'record'>[]): () => void {
    const { connection, layout } = this.#context;
    const isSuspect = jobs.some((job) => this.#isSuspect(job));
    const run: Run = { queue: layout.prefix, isSuspect, startedAt: connection.runtime.now() };
    this.#runs.add(run);
    return () => void this.#runs.delete(run);
  }

  #isSuspect({ record: { crashes } }: Pick<WaitingJob, 'record'>): boolean {
    return crashes > 0 && crashes >= this.#maxCrashes - 1;
  }

  /** Checks whether `run` keeps a job of this queue from starting. */
  #excludes(run: Run, isSuspect: boolean): boolean {
    if (!run.isSuspect && !isSuspect) return false;
    const { connection, layout } = this.#context;
    const ageMs = connection.runtime.now() - run.startedAt;
    if (run.isSuspect && isSuspect) return ageMs < betweenSuspectsMs;
    return run.queue === layout.prefix && ageMs < exclusiveMs;
  }
}
