import { toText } from '../base/bytes.js';
import { encodeName } from '../base/keys.js';
import { checkDuration } from '../base/numbers.js';
import { toDate } from '../base/runtime.js';
import { ConflictError, isConclaveError } from '../base/errors.js';
import { withStoreTimeout } from '../hold/with-store-timeout.js';
import {
  commitExactlyOnceAcrossSessions,
  removeAllExactlyOnce,
  removeExactlyOnce,
} from '../hold/exactly-once.js';
import { checkOptions } from '../base/wait.js';
import { compare, get, type Op, prefix, remove } from '../store/model/operations.js';
import { readTogether } from '../store/read/read-together.js';
import type { KeyValue } from '../store/model/results.js';
import { type FailedAttempt, failedAttemptsIn } from './failed-attempt.js';
import { heldRecord } from './held.js';
import { decode, freshRecord, type JobBody, type Prerequisite } from './job.js';
import { aboveFloors, floorReads, laneKeyFor, lanesOfAll, putJob } from './put-job.js';
import { idIn } from './lane.js';
import type { DeadReason, DeadRecord } from './moves.js';
import { splitForTransactions } from './prepare-job.js';
import type { QueueParts } from './settle.js';

/** A job that has failed for good, and is not tried again unless `retry` is called. */
export interface DeadLetter {
  readonly id: string;
  /** The value as it was enqueued, not checked by the queue's schema. */
  readonly value: unknown;
  /**
   * - `failed`: its last attempt failed, or its handler said that it failed for good (`fail`, `FailJob`).
   * - `crashed`: too many workers were lost while they ran it (`maxCrashes`).
   * - `expired`: a worker took it only after `expiresAt`.
   * - `unreadable`: the schemas of its workers refused its value at the last attempt, or another program has overwritten it.
   */
  readonly reason: DeadReason;
  /** The latest error. */
  readonly error: string | undefined;
  /**
   * What each attempt has failed with, the oldest first. Of more than ten, or of long ones, those in the middle are left out, and so
   * are those of workers whose version did not keep them: `attempts` counts all.
   */
  readonly errors: readonly FailedAttempt[];
  /** How often it was tried: failures and lost workers. */
  readonly attempts: number;
  /** By the clock of the process that enqueued it; 1970 if it cannot be read. */
  readonly enqueuedAt: Date;
  /** When it became a dead letter, by the clock of the process that made it one; 1970 if it cannot be read. */
  readonly diedAt: Date;
}

export interface DropOptions {
  /** Only those that became dead letters at least this long ago, by the clocks of those who made them. Milliseconds. @default 0: all */
  readonly olderThanMs?: number;
}

/** How many dead letters one request reads: values may be large. */
const pageSize = 16;
const bytesPerTransaction = 1_000_000;

/**
 * The jobs that failed for good. They stay until they are retried or dropped; until then their ids cannot be enqueued again.
 *
 * Guarantees: `retry` and `drop` are done once or not at all, even if answers are lost. If several processes call them for
 * the same dead letter at the same time, one of them gets `true`. A late copy of a request does nothing: it compares the
 * dead letter.
 */
export class DeadLetters {
  readonly #parts: QueueParts;
  readonly #onGroup: (group: string) => void;

  /** @internal @param onGroup called with each group that has got a waiting job */
  constructor(parts: QueueParts, onGroup: (group: string) => void) {
    this.#parts = parts;
    this.#onGroup = onGroup;
  }

  /**
   * All dead letters, ordered by id. They are read page by page while the caller iterates, each page as it is at that time.
   *
   * @throws UnavailableError, ClosedError, AuthError
   */
  async *list(): AsyncGenerator<DeadLetter, void, undefined> {
    for await (const page of this.#pages()) yield* page.map(letterIn);
  }

  /** undefined if there is no such dead letter. @throws as `list`; TypeError, RangeError for a bad id */
  async get(id: string): Promise<DeadLetter | undefined> {
    const { connection, layout } = this.#parts;
    connection.closing.throwIfAborted();
    const { kvs } = await connection.store.get(layout.deadOf(id));
    return kvs[0] && letterIn(kvs[0]);
  }

  /**
   * Puts the job back into the queue as if it had just been enqueued: behind the waiting jobs of its priority, with all its
   * attempts, and without `expiresAt`. If it was to wait for others, it waits for those that are in the queue or dead letters. Its attempts count from 1 again, so the `errors` of the former ones go with the dead letter.
   *
   * @returns false if there is no such dead letter
   * @throws ConflictError if it cannot be read; ResourceExhaustedError, UnavailableError: it is still a dead letter;
   * OutcomeUnknownError: call again
   */
  async retry(id: string): Promise<boolean> {
    encodeName(id); // a bad id is an error before any I/O
    return this.#withStoreTimeout('retry', async (signal) => {
      while (true) {
        const [letter] = await this.#read(id, signal);
        if (!letter) return false;
        if (!deadIn(letter))
          throw new ConflictError(
            `dead letter ${JSON.stringify(id)} cannot be retried: another program has overwritten it; drop it`,
          );
        if (await this.#retry([letter], signal)) return true;
      }
    });
  }

  /**
   * Puts all jobs back but those that cannot be read: page by page, each page in one transaction or a few. Jobs that become
   * dead letters meanwhile may be left out.
   *
   * @returns how many were put back
   * @throws as `retry`; the jobs of earlier transactions are back in the queue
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
   * Deletes a dead letter; its id can be enqueued again.
   *
   * @returns false if there is no such dead letter
   * @throws as `retry`
   */
  async drop(id: string): Promise<boolean> {
    encodeName(id);
    return this.#withStoreTimeout('drop', async (signal) => {
      const [letter] = await this.#read(id, signal);
      return letter ? removeExactlyOnce(this.#parts.connection, letter, signal) : false;
    });
  }

  /**
   * Deletes all dead letters, or those that have been there for long: page by page, each page in one transaction. It works while etcd
   * is over its quota. One that cannot be read has no age, and goes only with all.
   *
   * @returns how many this call has deleted
   * @throws TypeError, RangeError for bad options, before any I/O; otherwise as `retry`: those of earlier pages are gone
   */
  async dropAll(options: DropOptions = {}): Promise<number> {
    const { connection, layout } = this.#parts;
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
      removeAllExactlyOnce(this.#parts.connection, removal, signal),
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
    const { connection, layout } = this.#parts;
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
    const { connection, layout } = this.#parts;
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
    const { connection, layout } = this.#parts;
    return (await connection.store.get(layout.deadOf(id), { signal })).kvs;
  }

  async *#pages(): AsyncGenerator<readonly KeyValue[], void, undefined> {
    const { connection, layout } = this.#parts;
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
    const { connection, layout } = this.#parts;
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

/** Never throws: a list shows all dead letters, also those that cannot be read. */
export function letterIn(kv: KeyValue): DeadLetter {
  const id = idIn(toText(kv.key));
  let because = 'what is stored of it was written by another program';
  try {
    const dead = deadIn(kv);
    if (dead) return readable(id, dead);
  } catch (error) {
    because = String(error);
  }
  return {
    id,
    value: toText(kv.value),
    reason: 'unreadable',
    error: because,
    errors: [],
    attempts: 0,
    enqueuedAt: toDate(0),
    diedAt: toDate(0),
  };
}

function readable(id: string, { body, record, reason, at }: DeadRecord): DeadLetter {
  return {
    id,
    value: body.value,
    reason,
    error: record.error,
    errors: failedAttemptsIn(record),
    attempts: record.failures + record.crashes,
    enqueuedAt: toDate(body.enqueuedAt),
    diedAt: toDate(at),
  };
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
  if (!dead) throw new TypeError('an unreadable dead letter was to be retried');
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
