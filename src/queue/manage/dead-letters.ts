import { toText } from '../../base/bytes.js';
import { encodeName } from '../../base/keys.js';
import { checkDuration } from '../../base/numbers.js';
import { ConflictError, isConclaveError } from '../../base/errors.js';
import { withStoreTimeout } from '../../hold/with-store-timeout.js';
import {
  commitExactlyOnceAcrossSessions,
  removeAllExactlyOnce,
  removeExactlyOnce,
} from '../../hold/exactly-once.js';
import { checkOptions } from '../../base/wait.js';
import { compare, get, type Op, prefix, remove } from '../../store/model/operations.js';
import { readTogether } from '../../store/read/read-together.js';
import type { KeyValue } from '../../store/model/results.js';
import { heldRecord } from '../model/held.js';
import { decode, freshRecord, type JobBody, type Prerequisite } from '../model/records.js';
import { aboveFloors, floorReads, laneKeyFor, lanesOfAll, putJob } from '../model/put-job.js';
import { idIn } from '../model/lane.js';
import type { DeadRecord } from '../model/moves.js';
import { splitForTransactions } from '../model/prepare-job.js';
import type { QueueContext } from '../model/context.js';
import { type DeadLetter, letterIn } from '../read/dead-letter.js';

export interface DropOptions {
  /**
   * Deletes only jobs that were dead-lettered at least this many milliseconds ago, according to their
   * `diedAt`.
   *
   * @default 0 (all dead-letter jobs)
   */
  readonly olderThanMs?: number;
}

/** How many dead letters one request reads: values may be large. */
const pageSize = 16;
const bytesPerTransaction = 1_000_000;

/**
 * The dead-letter queue, which holds the jobs that failed permanently. A job stays here until it is retried
 * or dropped. Until then, enqueueing its id again has no effect, unless you pass `reuseId` or `replace`.
 *
 * Guarantees: `retry` and `drop` take effect at most once, even if a response is lost. If several processes
 * call them concurrently for the same job, one of them gets `true`. A delayed duplicate request has no
 * effect, because it compares the revision of the dead-letter job.
 */
export class DeadLetters {
  readonly #context: QueueContext;
  readonly #onGroup: (group: string) => void;

  /** @internal @param onGroup called with each group that has got a waiting job */
  constructor(context: QueueContext, onGroup: (group: string) => void) {
    this.#context = context;
    this.#onGroup = onGroup;
  }

  /**
   * Iterates over all dead-letter jobs, ordered by id. Pages are read as you iterate, so the result is not a
   * single snapshot.
   *
   * @throws UnavailableError, ClosedError, AuthError
   */
  async *list(): AsyncGenerator<DeadLetter, void, undefined> {
    for await (const page of this.#pages()) yield* page.map(letterIn);
  }

  /**
   * Returns the dead-letter job with this id, or `undefined` if there is none.
   *
   * @throws the same errors as `list`; TypeError or RangeError for an invalid id
   */
  async get(id: string): Promise<DeadLetter | undefined> {
    const { connection, layout } = this.#context;
    connection.closing.throwIfAborted();
    const { kvs } = await connection.store.get(layout.deadOf(id));
    return kvs[0] && letterIn(kvs[0]);
  }

  /**
   * Moves a job back to the queue as if it had just been enqueued: behind the waiting jobs of its priority,
   * and without `expiresAt`. Its attempt count restarts at 1, and its previous `errors` are discarded. If the
   * job has dependencies, it waits for those that are still in the queue or in the dead-letter queue.
   *
   * @returns false if there is no such dead-letter job
   * @throws ConflictError if the job is unreadable
   * @throws ResourceExhaustedError or UnavailableError, in which case the job stays in the dead-letter queue
   * @throws OutcomeUnknownError, after which it is safe to call again
   */
  async retry(id: string): Promise<boolean> {
    encodeName(id); // a bad id is an error before any I/O
    return this.#withStoreTimeout('retry', async (signal) => {
      while (true) {
        const [letter] = await this.#read(id, signal);
        if (!letter) return false;
        if (!deadIn(letter))
          throw new ConflictError(
            `dead-letter job ${JSON.stringify(id)} cannot be retried because another application overwrote it. Drop it instead.`,
          );
        if (await this.#retry([letter], signal)) return true;
      }
    });
  }

  /**
   * Moves all readable dead-letter jobs back to the queue, one page at a time, with one or a few transactions
   * per page. Jobs that are dead-lettered during the call may be skipped.
   *
   * @returns the number of jobs retried
   * @throws the same errors as `retry`. Jobs from earlier transactions are already back in the queue.
   */
  async retryAll(): Promise<number> {
    let count = 0;
    for await (const page of this.#pages()) {
      const letters = page
        .filter(isReadable)
        .map((kv) => ({ kv, id: idIn(toText(kv.key)), bytes: kv.value.length }));
      for (const batch of splitForTransactions(letters, bytesPerTransaction)) {
        count += await this.#retryBatch(batch.map(({ kv }) => kv));
      }
    }
    return count;
  }

  /**
   * Deletes a dead-letter job, so that its id can be enqueued again.
   *
   * @returns false if there is no such dead-letter job
   * @throws the same errors as `retry`
   */
  async drop(id: string): Promise<boolean> {
    encodeName(id);
    return this.#withStoreTimeout('drop', async (signal) => {
      const [letter] = await this.#read(id, signal);
      return letter ? removeExactlyOnce(this.#context.connection, letter, signal) : false;
    });
  }

  /**
   * Deletes all dead-letter jobs, or only those older than `olderThanMs`, with one transaction per page.
   * Works while etcd is over quota. An unreadable job has no age, so it is deleted only when you delete all
   * jobs.
   *
   * @returns the number of jobs that this call deleted
   * @throws TypeError or RangeError for invalid options, before any I/O
   * @throws the same errors as `retry`. Jobs from earlier pages are already deleted.
   */
  async dropAll(options: DropOptions = {}): Promise<number> {
    const { connection, layout } = this.#context;
    const what = `${layout.title}: deadLetters.dropAll`;
    checkOptions(options, ['olderThanMs'], what);
    const olderThanMs = checkDuration(options.olderThanMs ?? 0, `${what}: olderThanMs`);
    const latest = olderThanMs === 0 ? Infinity : connection.runtime.wallNow() - olderThanMs;
    let count = 0;
    for await (const page of this.#pages()) {
      const old = page.filter(
        (kv) => olderThanMs === 0 || (isReadable(kv) && letterIn(kv).diedAt.getTime() <= latest),
      );
      if (old.length > 0) count += await this.#dropBatch(old);
    }
    return count;
  }

  /** In one transaction; one by one if some of them have changed meanwhile. @returns how many were deleted */
  async #dropBatch(letters: readonly KeyValue[]): Promise<number> {
    const removal = {
      if: letters.map(({ key, modRevision }) => compare.modRevision(key, '=', modRevision)),
      then: letters.map(({ key }) => remove(key)),
    };
    const areDropped = await this.#withStoreTimeout('dropAll', (signal) =>
      removeAllExactlyOnce(this.#context.connection, removal, signal),
    );
    if (areDropped) return letters.length;
    let count = 0;
    for (const { key } of letters) if (await this.drop(idIn(toText(key)))) count++;
    return count;
  }

  /** In one transaction; one by one if some of them have changed meanwhile. @returns how many were put back */
  async #retryBatch(letters: readonly KeyValue[]): Promise<number> {
    if (await this.#withStoreTimeout('retryAll', (signal) => this.#retry(letters, signal)))
      return letters.length;
    let count = 0;
    for (const { key } of letters) if (await this.retry(idIn(toText(key)))) count++;
    return count;
  }

  /** All or none. @returns false if one of them, or a floor, has changed since: read again */
  async #retry(letters: readonly KeyValue[], signal: AbortSignal): Promise<boolean> {
    const { connection, layout } = this.#context;
    const jobs = letters.map(jobIn);
    const lanes = lanesOfAll(
      layout,
      jobs.map(({ body }) => body),
    );
    const { revision, results } = await readTogether(connection.store, floorReads(lanes), { signal });
    const floors = aboveFloors(lanes, results, revision);
    const puts: Op[] = [];
    for (const [index, job] of jobs.entries()) {
      const after = await this.#awaited(job.after, signal);
      if (after.length === 0) {
        const place = laneKeyFor(layout, job, revision, index);
        puts.push(...putJob(layout, job, place, { ...freshRecord, because: 'retried' }));
      } else {
        const record = heldRecord(job.body, after, { runAt: undefined, index });
        puts.push(...putJob(layout, job, layout.heldOf(job.id), { ...record, because: 'retried' }));
        puts.push(remove(prefix(layout.endedFor(job.id))));
      }
    }
    const { isDone } = await commitExactlyOnceAcrossSessions(
      connection,
      {
        if: [...letters.map((kv) => compare.modRevision(kv.key, '=', kv.modRevision)), ...floors.if],
        then: [...letters.map(({ key }) => remove(key)), ...floors.then, ...puts],
      },
      signal,
    );
    if (isDone) for (const { body } of jobs) if (body.group !== undefined) this.#onGroup(body.group);
    return isDone;
  }

  /**
   * For which of these a job that is retried has to wait: those that are in the queue, or are dead letters, which may be retried next.
   * So they do not make it a dead letter again meanwhile.
   */
  async #awaited(after: readonly Prerequisite[], signal: AbortSignal): Promise<readonly Prerequisite[]> {
    const { connection, layout } = this.#context;
    const awaited: Prerequisite[] = [];
    for (let i = 0; i < after.length; i += 50) {
      const some = after.slice(i, i + 50);
      const reads = some.flatMap(({ id }) =>
        [layout.job(id), layout.deadOf(id)].map((key) => get(key, { keysOnly: true })),
      );
      const { results } = await readTogether(connection.store, reads, { signal });
      some.forEach(({ id, ifFailed }, n) => {
        const isThere = results.slice(2 * n, 2 * n + 2).some(({ kvs }) => kvs.length > 0);
        if (isThere) awaited.push(ifFailed === 'run' ? { id, ifFailed } : { id });
      });
    }
    return awaited;
  }

  async #read(id: string, signal: AbortSignal): Promise<readonly KeyValue[]> {
    const { connection, layout } = this.#context;
    return (await connection.store.get(layout.deadOf(id), { signal })).kvs;
  }

  async *#pages(): AsyncGenerator<readonly KeyValue[], void, undefined> {
    const { connection, layout } = this.#context;
    const all = prefix(layout.dead);
    let rest = all;
    while (true) {
      connection.closing.throwIfAborted();
      const { kvs, more } = await connection.store.get(rest, { limit: pageSize });
      yield kvs;
      const last = kvs.at(-1);
      if (!last || !more) return;
      rest = { ...all, key: Buffer.concat([last.key, Buffer.of(0)]) };
    }
  }

  #withStoreTimeout<T>(what: string, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const { connection, layout } = this.#context;
    return withStoreTimeout(connection, `${layout.title}: deadLetters.${what}`, ({ signal }) => work(signal));
  }
}

/** undefined if another program wrote it. @throws ConflictError if a newer version of this library did */
function deadIn(kv: KeyValue): DeadRecord | undefined {
  const dead = decode(kv);
  return dead && 'body' in dead && 'record' in dead ? (dead as DeadRecord) : undefined;
}

function isReadable(kv: KeyValue): boolean {
  try {
    return deadIn(kv) !== undefined;
  } catch (error) {
    if (!isConclaveError(error, 'CONFLICT')) throw error;
    return false;
  }
}

interface DeadJob {
  readonly id: string;
  readonly body: Omit<JobBody, 'place'>;
  /** What it was to wait for. */
  readonly after: readonly Prerequisite[];
}

/** The job of a dead letter, as it is put back: without its place and `expiresAt`. */
function jobIn(kv: KeyValue): DeadJob {
  const dead = deadIn(kv);
  if (!dead) throw new TypeError('cannot retry an unreadable dead-letter job');
  const { value, priority, attempts, backoff, enqueuedAt, timeoutMs, group, isNamed, steps, trace } =
    dead.body;
  const body = {
    ...{ value, priority, attempts, backoff, enqueuedAt },
    ...(timeoutMs !== undefined && { timeoutMs }),
    ...(group !== undefined && { group }),
    ...(isNamed && { isNamed }),
    ...(steps && { steps }),
    ...(trace && { trace }),
  };
  return { id: idIn(toText(kv.key)), body, after: dead.record.after ?? [] };
}
