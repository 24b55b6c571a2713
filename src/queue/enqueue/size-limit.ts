import { toText } from '../../base/bytes.js';
import { ResourceExhaustedError } from '../../base/errors.js';
import { compare, get, type GetOp, put } from '../../store/model/operations.js';
import type { GetResult } from '../../store/model/results.js';
import { jobsPerTransaction, type Move } from '../model/batch.js';
import { slicesById } from '../model/id-slices.js';
import type { QueueLayout } from '../model/keys.js';
import { type JobBatch, jobsOf, withoutDuplicates } from '../model/prepare-job.js';
import type { PreparedJob } from '../model/prepared-job.js';

const countSlices = 8;

/** The size of a queue at one revision. */
export interface QueueSize {
  /** The number of waiting and running jobs. */
  readonly jobs: number;
  /** The room for new jobs. It is 0 if the queue is over its limit. */
  readonly free: number;
  /** The number of transactions so far by producers that have a limit. */
  readonly puts: bigint;
  /** The body keys of the jobs in the batch that are already in the queue. */
  readonly existing: ReadonlySet<string>;
}

/**
 * Enforces `maxSize`. etcd counts the jobs without loading them.
 *
 * Every producer with a limit writes one key in each transaction, so the key's version shows how many
 * transactions followed the count. Each added at most `jobsPerTransaction` jobs, so producers do not conflict
 * while there is room for that many.
 */
export class SizeLimit {
  readonly maxSize: number;
  readonly #layout: QueueLayout;

  constructor(layout: QueueLayout, maxSize: number) {
    this.#layout = layout;
    this.maxSize = maxSize;
  }

  readsFor(jobs: readonly PreparedJob[]): readonly GetOp[] {
    const layout = this.#layout;
    const named = withoutDuplicates(jobs).filter(({ body }) => body.isNamed);
    return [
      get(layout.puts, { keysOnly: true }),
      ...slicesById(layout.jobs, countSlices).map((slice) => get(slice, { countOnly: true })),
      ...named.flatMap(({ id }) => layout.bodiesOf(id)).map((key) => get(key, { keysOnly: true })),
    ];
  }

  /** @param results the responses to `readsFor` */
  sizeIn([puts, ...rest]: readonly GetResult[]): QueueSize {
    const jobs = rest.slice(0, countSlices).reduce((sum, { count }) => sum + count, 0);
    const named = rest.slice(countSlices);
    return {
      jobs,
      free: Math.max(0, this.maxSize - jobs),
      puts: puts?.kvs[0]?.version ?? 0n,
      existing: new Set(named.flatMap(({ kvs }) => kvs.map(({ key }) => toText(key)))),
    };
  }

  /**
   * Rejects the batches for which the queue has no room, and returns the others with their `guard`.
   *
   * @param results the responses to `readsFor`
   */
  admit<Batch extends JobBatch>(batches: readonly Batch[], results: readonly GetResult[]): [Batch[], Move] {
    const size = this.sizeIn(results);
    const existing = new Set(size.existing);
    let free = size.free;
    const admitted = batches.filter((batch) => {
      const more = this.#newAmong(batch.jobs, existing);
      if (more <= free) {
        free -= more;
        for (const { id } of batch.jobs) existing.add(this.#layout.job(id));
        return true;
      }
      batch.reject(
        new ResourceExhaustedError(
          `${this.#layout.title} is full: ${size.jobs} jobs are waiting or running, and ${more} more would exceed its maxSize of ${this.maxSize}. ` +
            'Nothing was enqueued. Retry after some jobs have finished.',
        ),
      );
      return false;
    });
    return [admitted, this.guard(size, jobsOf(admitted))];
  }

  /** Returns a move that fails if other producers may have used the room for these jobs since the count. */
  guard(size: QueueSize, jobs: readonly PreparedJob[]): Move {
    const free = size.free - this.#newAmong(jobs, size.existing);
    const others = BigInt(Math.floor(free / jobsPerTransaction));
    return {
      if: [compare.version(this.#layout.puts, '<', size.puts + others + 1n)],
      then: [put(this.#layout.puts, '')],
    };
  }

  /** Counts the jobs that are not in the queue yet. */
  #newAmong(jobs: readonly PreparedJob[], existing: ReadonlySet<string>): number {
    const exists = (id: string): boolean => this.#layout.bodiesOf(id).some((key) => existing.has(key));
    return withoutDuplicates(jobs).filter(({ id }) => !exists(id)).length;
  }
}
