import { jobsPerTransaction } from '../model/batch.js';
import type { QueueContext } from '../model/context.js';
import type { PreparedJob } from '../model/prepared-job.js';
import { SizeLimit } from './size-limit.js';

/**
 * Where a transaction gets the revision for the keys of its jobs.
 *
 * - `receipt`: the session's previous exactly-once transaction. This is enough for the only producer of a queue.
 * - `witness`: the session's latest claim, which is usually for the job whose handler is enqueueing.
 *   It is more recent, but proves nothing once its key has been deleted.
 * - `read`: a read before the transaction, which costs a request but cannot be stale.
 */
export type RevisionSource = 'receipt' | 'witness' | 'read';

/** The number of plain jobs that fit in one transaction, in either form and with all ten priorities. */
const plainJobsPerTransaction = 100;
/** The number of transactions that use a witness after a conflict. */
const witnessesAfterConflict = 32;
/** The number of jobs that may be sent in vain, in consecutive transactions, before reading first is cheaper. */
const maxWastedJobs = 3;
const readsAfterWaste = 8;
/** How long a group that had other jobs is assumed to be busy. */
const busyGroupMs = 10_000;

/** Shapes the transactions of one `Queue` object, from its size limit and the results of earlier transactions. */
export class EnqueueStrategy {
  readonly maxSize: number;
  readonly limit: SizeLimit | undefined;
  readonly #context: QueueContext;
  /** Ordered by time. */
  readonly #busyUntil = new Map<string, number>();
  #witnessesLeft = 0;
  #readsLeft = 0;
  #wastedJobs = 0;

  constructor(context: QueueContext, maxSize: number) {
    this.maxSize = maxSize;
    this.limit = maxSize === Infinity ? undefined : new SizeLimit(context.layout, maxSize);
    this.#context = context;
  }

  /** Returns how many jobs a transaction may have if it includes these. */
  capacityFor(jobs: readonly PreparedJob[]): number {
    // The size limit of every release assumes that a transaction adds at most `jobsPerTransaction` jobs.
    const capacity = !this.limit && jobs.every(isPlain) ? plainJobsPerTransaction : jobsPerTransaction;
    return this.#context.client.store.txnLimit.scale(capacity);
  }

  /**
   * Chooses the source of revisions from recent conflicts with other producers. A conflict costs one more request,
   * as reading first does, but it also sends the jobs twice and goes through the Raft log.
   */
  nextSource(): RevisionSource {
    if (this.limit) return 'read';
    this.#readsLeft--;
    if (this.#readsLeft >= 0) return 'read';
    this.#witnessesLeft--;
    return this.#witnessesLeft >= 0 ? 'witness' : 'receipt';
  }

  /** Records that a transaction committed without a read. */
  onCommit(): void {
    this.#wastedJobs = 0;
  }

  /** Records that a transaction without a read failed. */
  onConflict(jobs: number, isWitnessGone: boolean): void {
    this.#witnessesLeft = isWitnessGone ? 0 : witnessesAfterConflict;
    this.#wastedJobs += jobs;
    if (this.#wastedJobs > maxWastedJobs) this.#readsLeft = readsAfterWaste;
  }

  /** Returns the groups that skip the check for an idle group, which would need their floors. */
  busyGroups(): ReadonlyMap<string, unknown> {
    const now = this.#context.client.runtime.now();
    for (const [group, until] of this.#busyUntil) {
      if (until > now) break;
      this.#busyUntil.delete(group);
    }
    return this.#busyUntil;
  }

  onBusy(group: string): void {
    this.#busyUntil.delete(group);
    this.#busyUntil.set(group, this.#context.client.runtime.now() + busyGroupMs);
  }
}

/** A plain job has a generated id and no group, so creating it takes one comparison and two puts. */
export function isPlain({ body }: PreparedJob): boolean {
  return !body.isNamed && body.group === undefined;
}
