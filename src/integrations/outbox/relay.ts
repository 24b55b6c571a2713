import { ConflictError } from '../../base/errors.js';
import { outboxKey } from '../../base/keys.js';
import { sleep } from '../../base/runtime.js';
import type { InputOf } from '../../base/schema.js';
import type { ClientContext } from '../../core/context/client-context.js';
import type { Hold } from '../../core/hold/hold.js';
import { nextJobsMove, type PreparedNextJob } from '../../queue/enqueue/next-job.js';
import { SizeLimit } from '../../queue/enqueue/size-limit.js';
import { beginSending } from '../../queue/enqueue/tracing.js';
import { jobsPerTransaction, type Move, splitForTransactions } from '../../queue/model/batch.js';
import { pinFloors } from '../../queue/model/floors.js';
import { areDuplicates, withoutDuplicates } from '../../queue/model/prepare-job.js';
import { Queue } from '../../queue/queue.js';
import { compare, put } from '../../store/model/operations.js';
import { readTogether } from '../../store/read/read-together.js';
import { type Checkpoint, type CheckpointEntry, decodeCheckpoint, encodeCheckpoint } from './checkpoint.js';
import { digestOf } from './digest.js';
import type { CheckedOutboxOptions, OutboxId, OutboxRow } from './options.js';
import { Ownership } from './ownership.js';
import { TableAdapter } from './table.js';

/** A row that is ready to be enqueued. */
interface RowJob<Id extends OutboxId> extends PreparedNextJob {
  readonly entry: CheckpointEntry<Id>;
}

/** The rows for which the queue has room, and the comparisons that check that it still does. */
interface Admitted<Id extends OutboxId> extends Move {
  readonly jobs: readonly RowJob<Id>[];
}

const maxConflictBackoffMs = 50;
/**
 * The maximum number of rejected rows that the relay skips. Each of them is read and validated again with
 * every batch.
 */
const maxRejected = 1_000;

/**
 * The leader's loop:
 *
 * 1. Remove the rows listed in the checkpoint.
 * 2. Read rows.
 * 3. In one transaction, enqueue their jobs and store their ids as the next checkpoint, provided that the
 *    checkpoint has not changed since step 1.
 *
 * An enqueued row is therefore either listed in the checkpoint or gone from the table, so it is never
 * enqueued again. A stale read or a duplicate request fails the comparison. After a lost response, the
 * checkpoint shows what was committed.
 *
 * Step 1 skips entries that another relay wrote until a read shows that they belong to this table (see
 * `Ownership`). Their rows may be behind a backlog or hidden by a row lock, so step 3 keeps them until
 * they have been missing from the drained table for a while.
 *
 * Alternatives not chosen:
 * - Using the row id as the job id, which deduplicates only while the queue retains the id.
 * - Using the highest id as a cursor, which skips a row whose transaction commits late.
 */
export class Relay<T, Id extends OutboxId> {
  readonly #client: ClientContext;
  readonly #options: CheckedOutboxOptions<T, Id>;
  readonly #key: string;
  readonly #table: TableAdapter<T, Id>;
  readonly #ownership: Ownership;
  readonly #sizeLimit: SizeLimit | undefined;
  /** The rows of the most recent read that the queue rejected. */
  #rejected: ReadonlySet<Id> = new Set();

  /** Performs no I/O. @throws TypeError or RangeError for an invalid name */
  constructor(options: CheckedOutboxOptions<T, Id>) {
    const { client, layout, maxSize } = Queue.contextOf(options.queue);
    this.#client = client;
    this.#options = options;
    this.#key = outboxKey(client.namespace, options.name);
    this.#table = new TableAdapter(client.runtime, options);
    this.#ownership = new Ownership(options.title);
    this.#sizeLimit = maxSize === Infinity ? undefined : new SizeLimit(layout, maxSize);
  }

  /** Relays rows until leadership ends or an error occurs. */
  async run(leadership: Hold): Promise<never> {
    const { store, runtime } = this.#client;
    const { signal } = leadership;
    for (;;) {
      const { kvs } = await store.get(this.#key, { signal });
      let checkpoint: Checkpoint<Id> | undefined = decodeCheckpoint(kvs[0]);
      while (checkpoint) checkpoint = await this.#advance(checkpoint, leadership);
      await sleep(runtime, runtime.random() * maxConflictBackoffMs, { signal });
    }
  }

  /** Runs one iteration. @returns the next checkpoint, or undefined if the transaction's comparison failed */
  async #advance(checkpoint: Checkpoint<Id>, leadership: Hold): Promise<Checkpoint<Id> | undefined> {
    const { signal } = leadership;
    const { own, unverified } = this.#ownership.split(checkpoint.entries);
    const limit = this.#readLimit;
    const rows = await this.#removeAndRead(
      own.map(({ id }) => id),
      limit,
      signal,
    );
    if (this.#ownership.verify(unverified, rows)) return checkpoint;
    const batch = await this.#batchOf(rows, signal);
    const isDrained = batch.length === 0 && rows.length < limit;
    const now = this.#client.runtime.now();
    const kept = isDrained ? this.#ownership.keepMissing(unverified, now) : unverified;
    const capacity = this.#client.store.txnLimit.scale(jobsPerTransaction);
    const admitted = await this.#admit(batch.slice(0, capacity), signal);
    // With no jobs, this shrinks the checkpoint, so an idle relay leaves no ids for the next leader.
    if (admitted.jobs.length > 0 || kept.length < checkpoint.entries.length)
      return this.#commit(admitted, kept, checkpoint, leadership);
    await sleep(this.#client.runtime, this.#options.pollMs, { signal });
    return checkpoint;
  }

  /** The number of rows to read. Rejected rows stay in the table, so a read has to get past them. */
  get #readLimit(): number {
    return jobsPerTransaction + Math.min(this.#rejected.size, maxRejected);
  }

  async #removeAndRead(
    ids: readonly Id[],
    limit: number,
    signal: AbortSignal,
  ): Promise<readonly OutboxRow<InputOf<T>, Id>[]> {
    const { title } = this.#options;
    await this.#table.remove(ids, signal);
    const rows = await this.#table.read(limit, signal);
    const removed = new Set(ids.map(String));
    const unremoved = rows.find(({ id }) => removed.has(String(id)));
    if (unremoved)
      throw new ConflictError(
        `${title}: read returned row ${unremoved.id} after remove had resolved, so nothing is enqueued until the row is gone. ` +
          'Make remove wait for its commit, read from the primary, and never reuse a row id.',
      );
    return rows;
  }

  /**
   * Returns jobs for the first valid rows, as many as fit in one transaction. Reports each rejected row once.
   *
   * @throws ConflictError if there are too many rejected rows to read past them
   */
  async #batchOf(
    rows: readonly OutboxRow<InputOf<T>, Id>[],
    signal: AbortSignal,
  ): Promise<readonly RowJob<Id>[]> {
    const { title, onError } = this.#options;
    const jobs: RowJob<Id>[] = [];
    const rejected = new Set<Id>();
    for (const row of rows) {
      try {
        jobs.push(await this.#prepare(row));
      } catch (cause) {
        rejected.add(row.id);
        if (this.#rejected.has(row.id)) continue;
        signal.throwIfAborted(); // a closing Conclave rejects every row
        const message = `${title}: row ${row.id} cannot be enqueued and stays in the table until you correct or delete it`;
        const error = new Error(`${message}: ${String(cause)}`, { cause });
        if (!onError) throw error;
        onError(error, row);
      }
    }
    this.#rejected = rejected;
    if (jobs.length === 0 && rejected.size >= this.#readLimit)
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

  async #admit(batch: readonly RowJob<Id>[], signal: AbortSignal): Promise<Admitted<Id>> {
    const limit = this.#sizeLimit;
    if (!limit || batch.length === 0) return { jobs: batch, if: [], then: [] };
    const { results } = await readTogether(this.#client.store, limit.readsFor([]), { signal });
    const size = limit.sizeIn(results);
    if (size.jobs >= limit.maxSize) return { jobs: [], if: [], then: [] };
    const jobs = batch.slice(0, limit.maxSize - size.jobs);
    const prepared = jobs.map(({ job }) => job);
    return { jobs, ...limit.guard(size, prepared) };
  }

  async #commit(
    { jobs, ...sizeGuard }: Admitted<Id>,
    kept: readonly CheckpointEntry<Id>[],
    from: Checkpoint<Id>,
    leadership: Hold,
  ): Promise<Checkpoint<Id> | undefined> {
    const added = jobs.map(({ entry }) => entry);
    this.#ownership.add(added);
    const entries = [...kept, ...added];
    const unchanged = compare.modRevision(this.#key, '=', from.modRevision);
    const prepared = withoutDuplicates(jobs.map(({ job }) => job));
    // The jobs do not inherit this span's trace, because the rows are related only by when they were read.
    const sending = jobs[0] && beginSending(jobs[0].context, prepared);
    try {
      const puts = await nextJobsMove(jobs.filter(({ job }) => prepared.includes(job)));
      const { succeeded, header } = await this.#client.store.txn(
        {
          if: [unchanged, ...leadership.guard(), ...sizeGuard.if, ...puts.if],
          then: [put(this.#key, encodeCheckpoint(entries)), ...sizeGuard.then, ...puts.then],
        },
        { signal: leadership.signal },
      );
      if (succeeded) return { entries, modRevision: header.revision };
      pinFloors(this.#client, puts.if);
      sending?.fail(
        new ConflictError(
          `${this.#options.title}: a concurrent change in etcd prevented the enqueue, so the rows will be read again`,
        ),
      );
      return undefined;
    } catch (error) {
      sending?.fail(error);
      throw error;
    } finally {
      sending?.end();
      for (const { onEnqueued } of jobs) onEnqueued();
    }
  }
}
