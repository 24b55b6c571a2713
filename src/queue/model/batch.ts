import { chunks } from '../../base/collections.js';
import { type Compare, type Op, txn } from '../../store/model/operations.js';
import type { GetResult, OpResult } from '../../store/model/results.js';

/**
 * Operations and the comparisons that guard them, not yet committed. `txn(move)` nests a move in a batch in
 * which each move succeeds or fails independently. A request may contain at most one transition per job id.
 */
export interface Move {
  readonly if: readonly Compare[];
  readonly then: readonly Op[];
}

export const noMove: Move = { if: [], then: [] };

/** Combines moves so that either all of them apply or none does. */
export function combineMoves(moves: readonly Move[]): Move {
  // `flatMap` is ten times slower, and this runs for every job.
  const compares: Compare[] = [];
  const ops: Op[] = [];
  for (const move of moves) {
    for (const each of move.if) compares.push(each);
    for (const op of move.then) ops.push(op);
  }
  return { if: compares, then: ops };
}

/** The longest list of operations that `packed` nests by default. */
export const packedLength = 32;

/**
 * Nests a long list of operations in unconditional transactions. etcd's limit of 128 operations applies to the
 * sum of the longest lists along the nesting, and not to their total.
 */
export function packed(ops: readonly Op[], length: number = packedLength): readonly Op[] {
  return ops.length <= length ? ops : chunks(ops, length).map((then) => txn({ then }));
}

/** Returns the results of all reads in order, including those of nested transactions. */
export function readsIn(responses: readonly OpResult[], reads: GetResult[] = []): readonly GetResult[] {
  for (const response of responses) {
    if (response.kind === 'get') reads.push(response);
    else if (response.kind === 'txn') readsIn(response.responses, reads);
  }
  return reads;
}

/** The number of jobs that fit in one transaction, given etcd's default limit of 128 operations. */
export const jobsPerTransaction = 40;
/** etcd's default limit on the size of a request. */
export const maxRequestBytes = 1_572_864;
/** The bytes that the jobs of one request may use. */
export const bytesPerTransaction = 1_500_000;

/** A job and the number of bytes that it adds to a request. */
export interface Sized {
  readonly id: string;
  readonly bytes: number;
}

/** Checks whether two jobs with the same id may be in one batch, of which the caller sends only one. */
type AreDuplicates<Job> = (earlier: Job, later: Job) => boolean;

/** Splits jobs, in order, into batches that each fit in one transaction. Only duplicates share an id in a batch. */
export function splitForTransactions<Job extends Sized>(
  jobs: Iterable<Job>,
  areDuplicates?: AreDuplicates<Job>,
): Iterable<readonly Job[]> {
  const singles = Iterator.from(jobs).map((job) => [job]);
  return mergeBatches(singles, areDuplicates);
}

/** Merges consecutive batches while they fit in one transaction, and never divides one. It reads one batch ahead. */
export function* mergeBatches<Job extends Sized>(
  batches: Iterable<readonly Job[]>,
  areDuplicates?: AreDuplicates<Job>,
  capacityFor?: (batch: readonly Job[]) => number,
): Iterable<readonly Job[]> {
  let merged: Job[] = [];
  let budget = new Budget(areDuplicates);
  for (const batch of batches) {
    if (!budget.add(batch, capacityFor?.(batch))) {
      yield merged;
      merged = [];
      budget = new Budget(areDuplicates);
      budget.add(batch, capacityFor?.(batch));
    }
    for (const job of batch) merged.push(job); // with duplicates, a batch can be too long to spread
  }
  if (merged.length > 0) yield merged;
}

/** Tracks how full a transaction is. */
export class Budget<Job extends Sized> {
  /** The largest job with each id. */
  readonly #jobs = new Map<string, Job>();
  readonly #areDuplicates: AreDuplicates<Job> | undefined;
  #freeBytes = bytesPerTransaction;
  #maxJobs = Infinity;

  constructor(areDuplicates?: AreDuplicates<Job>) {
    this.#areDuplicates = areDuplicates;
  }

  /**
   * Adds all the jobs if they fit, or if the transaction is empty.
   *
   * @param maxJobs the number of jobs that a transaction may have if it includes these
   * @returns whether they were added
   */
  add(jobs: readonly Job[], maxJobs: number = jobsPerTransaction): boolean {
    let count = this.#jobs.size;
    let bytes = 0;
    for (const job of jobs) {
      const earlier = this.#jobs.get(job.id);
      if (!earlier) count++;
      else if (!this.#areDuplicates?.(earlier, job)) return false;
      bytes += Math.max(0, job.bytes - (earlier?.bytes ?? 0));
    }
    const limit = Math.min(this.#maxJobs, maxJobs);
    if (this.#jobs.size > 0 && (count > limit || bytes > this.#freeBytes)) return false;
    for (const job of jobs)
      if (job.bytes >= (this.#jobs.get(job.id)?.bytes ?? 0)) this.#jobs.set(job.id, job);
    this.#freeBytes -= bytes;
    this.#maxJobs = limit;
    return true;
  }
}
