import { ConflictError } from '../../base/errors.js';
import type { InputOf } from '../../base/schema.js';
import { areDuplicates } from '../../queue/enqueue/duplicates.js';
import type { PreparedNextJob } from '../../queue/enqueue/next-job.js';
import { jobsPerTransaction, splitForTransactions } from '../../queue/model/batch.js';
import type { CheckpointEntry } from './checkpoint.js';
import { digestOf } from './digest.js';
import type { CheckedOutboxOptions, OutboxId, OutboxRow } from './options.js';

/** A row that is ready to be enqueued. */
export interface RowJob<Id extends OutboxId> extends PreparedNextJob {
  readonly entry: CheckpointEntry<Id>;
}

/**
 * The maximum number of rejected rows that the relay skips. Each of them is read and validated again with
 * every batch.
 */
const maxRejected = 1_000;

/**
 * Converts rows to jobs. Rows that the queue rejects stay in the table, so this class tracks how many extra
 * rows to read to get past them.
 */
export class Batches<T, Id extends OutboxId> {
  readonly #options: CheckedOutboxOptions<T, Id>;
  /** The rejected rows in the most recent read. */
  #rejected: ReadonlySet<Id> = new Set();

  constructor(options: CheckedOutboxOptions<T, Id>) {
    this.#options = options;
  }

  /** The number of rows to read. */
  get limit(): number {
    return jobsPerTransaction + Math.min(this.#rejected.size, maxRejected);
  }

  /**
   * Returns jobs for the first valid rows, as many as fit in one transaction.
   *
   * @param onRejected called once for each rejected row
   * @throws ConflictError if there are too many rejected rows to read past them
   */
  async of(
    rows: readonly OutboxRow<InputOf<T>, Id>[],
    onRejected: (error: Error, row: OutboxRow<unknown, Id>) => void,
  ): Promise<readonly RowJob<Id>[]> {
    const { title } = this.#options;
    const jobs: RowJob<Id>[] = [];
    const rejected = new Set<Id>();
    for (const row of rows) {
      try {
        jobs.push(await this.#prepare(row));
      } catch (cause) {
        rejected.add(row.id);
        if (this.#rejected.has(row.id)) continue;
        const message = `${title}: row ${row.id} cannot be enqueued and stays in the table until you correct or delete it`;
        onRejected(new Error(`${message}: ${String(cause)}`, { cause }), row);
      }
    }
    this.#rejected = rejected;
    if (jobs.length === 0 && rejected.size >= this.limit)
      throw new ConflictError(
        `${title}: the first ${rejected.size} rows cannot be enqueued and are blocking all other rows. Correct or delete them.`,
      );
    const [first = []] = splitForTransactions(
      jobs.map(({ job }) => job),
      areDuplicates,
    );
    return jobs.slice(0, first.length);
  }

  async #prepare(row: OutboxRow<InputOf<T>, Id>): Promise<RowJob<Id>> {
    const entry = { id: row.id, digest: digestOf(row) }; // first, because a schema may mutate the value
    const prepared = await this.#options.queue.nextJob(row.value, row.options ?? {}).prepare();
    if (prepared.job.replaces) throw new TypeError('an outbox row cannot use replace. Use reuseId instead.');
    return { ...prepared, entry };
  }
}
