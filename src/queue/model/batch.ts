import { chunks } from '../../base/chunks.js';
import { type Compare, type Op, txn } from '../../store/model/operations.js';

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

/** Splits jobs, in order, into batches that each fit in one transaction and contain no id twice. */
export function splitForTransactions<Job extends Sized>(
  jobs: readonly Job[],
  maxBytes: number = bytesPerTransaction,
): readonly (readonly Job[])[] {
  const batches: Job[][] = [];
  let budget = new Budget(maxBytes);
  for (const job of jobs) {
    const last = batches.at(-1);
    if (last && budget.add([job])) {
      last.push(job);
      continue;
    }
    budget = new Budget(maxBytes);
    budget.add([job]);
    batches.push([job]);
  }
  return batches;
}

/** Tracks how full a transaction is. */
export class Budget {
  readonly #ids = new Set<string>();
  #freeBytes: number;
  #maxJobs = Infinity;

  constructor(maxBytes: number = bytesPerTransaction) {
    this.#freeBytes = maxBytes;
  }

  /**
   * Adds all the jobs if they fit, or if the transaction is empty.
   *
   * @param maxJobs the number of jobs that a transaction may have if it includes these
   * @returns whether they were added
   */
  add(jobs: readonly Sized[], maxJobs: number = jobsPerTransaction): boolean {
    const bytes = jobs.reduce((sum, job) => sum + job.bytes, 0);
    const limit = Math.min(this.#maxJobs, maxJobs);
    const isFull = this.#ids.size + jobs.length > limit || bytes > this.#freeBytes;
    if (this.#ids.size > 0 && (isFull || jobs.some(({ id }) => this.#ids.has(id)))) return false;
    for (const { id } of jobs) this.#ids.add(id);
    this.#freeBytes -= bytes;
    this.#maxJobs = limit;
    return true;
  }
}
