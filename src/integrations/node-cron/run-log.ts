import { toBytes, toText } from '../../base/bytes.js';
import { ConflictError } from '../../base/errors.js';
import { cronPrefix } from '../../base/keys.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { commitExactlyOnceAcrossSessions } from '../../core/commit/exactly-once.js';
import { withStoreTimeout } from '../../core/context/with-store-timeout.js';
import { encodeTicket, readTicket } from '../../core/wait-queue/ticket-value.js';
import type { Holder } from '../../core/session/holder.js';
import { compare, prefix, put, remove } from '../../store/model/operations.js';

/** An occurrence of a task and the process that claimed it. The outcome of the run is not recorded. */
export interface CronRun {
  /** The scheduled time, in ISO 8601 format. */
  readonly instant: string;
  readonly holder: Holder;
  /** The time of the claim, by the holder's wall clock, in ISO 8601 format. */
  readonly claimedAt: string;
}

/**
 * The number of entries in a full log. This number is part of the storage format and must not be raised. A
 * version with a higher limit would assume that a full log had never dropped an entry, and could claim a
 * dropped occurrence again.
 */
const maxRuns = 100;

/**
 * The most recent claimed occurrences of a task, one key each. Once the log is full, each claim evicts the
 * oldest entry, and occurrences older than every entry are rejected. An evicted occurrence therefore can
 * never be claimed again.
 *
 * Alternatives not chosen:
 * - A key with a lease: a process whose clock lags by more than the TTL could claim the occurrence again.
 * - Storing only the latest occurrence: one claim by a clock that is a year ahead would stop the task for a
 *   year.
 */
export class RunLog {
  readonly #client: ClientContext;
  readonly #prefix: string;
  readonly #title: string;
  /** The oldest key of the log, if it was full at the last read. etcd would also visit the evicted keys. */
  #oldest: string | undefined;

  /** Performs no I/O. @throws TypeError or RangeError for an invalid name */
  constructor(client: ClientContext, task: string) {
    this.#client = client;
    this.#prefix = cronPrefix(client.namespace, task);
    this.#title = `cron task ${JSON.stringify(task)}`;
  }

  /**
   * Claims an occurrence.
   *
   * @param instant the scheduled time in ISO 8601 format and UTC, which sorts chronologically
   * @returns true for at most one caller
   */
  claim(instant: string): Promise<boolean> {
    const client = this.#client;
    const { store, runtime, options } = client;
    const key = this.#prefix + instant;
    return withStoreTimeout(client, `${this.#title}: claim of ${instant}`, async (wait) => {
      const { signal } = wait;
      for (;;) {
        const from = this.#oldest;
        const log = { ...prefix(this.#prefix), key: toBytes(from ?? this.#prefix) };
        const { kvs, header } = await store.get(log, { keysOnly: true, signal });
        const keys = kvs.map((kv) => toText(kv.key));
        this.#oldest = keys.length >= maxRuns ? keys[0] : undefined;
        // Only a full log proves that there are no older entries. It may have been deleted or restored.
        if (from !== undefined && keys.length < maxRuns) continue;
        if (keys.includes(key)) return false;
        const dropped = [...keys, key].sort().slice(0, -maxRuns);
        if (dropped.includes(key)) throw this.#tooOld(instant);
        const claim = {
          if: [compare.modRevision(log, '<', header.revision + 1n)],
          then: [
            put(key, encodeTicket(options.holder, runtime.wallNow())),
            ...dropped.map((old) => remove(old)),
          ],
        };
        const { isDone } = await commitExactlyOnceAcrossSessions(client, claim, signal);
        if (isDone) return true;
        wait.conflicts++;
      }
    });
  }

  /** Returns the claimed occurrences, newest first. */
  async list(): Promise<readonly CronRun[]> {
    const { store, closing } = this.#client;
    const { kvs } = await store.get(prefix(this.#prefix), { signal: closing });
    return kvs.toReversed().flatMap((kv) => {
      const { key, holder, since } = readTicket(kv);
      return holder && since ? [{ instant: key.slice(this.#prefix.length), holder, claimedAt: since }] : [];
    });
  }

  #tooOld(instant: string): ConflictError {
    return new ConflictError(
      `${this.#title}: skipping ${instant} because ${maxRuns} later occurrences were claimed, so it may have run already. ` +
        `If this clock is behind, correct it. If another clock was ahead, correct that one, then delete the keys under ${this.#prefix}`,
    );
  }
}
