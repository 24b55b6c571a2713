/**
 * Where a transaction gets the revision for the keys of its jobs.
 *
 * - `receipt`: the session's previous exactly-once transaction. This is enough for the only producer of a queue.
 * - `witness`: the session's latest claim, which is usually for the job whose handler is enqueueing.
 *   It is more recent, but proves nothing once its key has been deleted.
 * - `read`: a read before the transaction, which costs a request but cannot be stale.
 */
export type RevisionSource = 'receipt' | 'witness' | 'read';

/** The number of transactions that use a witness after a conflict. */
const witnessesAfterConflict = 32;
/** The number of jobs that may be sent in vain, in consecutive transactions, before reading first is cheaper. */
const maxWastedJobs = 3;
const readsAfterWaste = 8;

/**
 * Chooses the source of revisions from recent conflicts with other producers. A conflict costs one more request,
 * as reading first does, but it also sends the jobs twice and goes through the Raft log.
 */
export class EnqueueContention {
  #witnessesLeft = 0;
  #readsLeft = 0;
  #wastedJobs = 0;

  /** Returns the source for the next transaction. */
  next(): RevisionSource {
    if (this.#readsLeft-- > 0) return 'read';
    return this.#witnessesLeft-- > 0 ? 'witness' : 'receipt';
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
}
