import { toText } from '../base/bytes.js';
import { ConflictError } from '../base/errors.js';
import { cronPrefix } from '../base/keys.js';
import type { Connection } from '../hold/client-context.js';
import { commitExactlyOnceAcrossSessions } from '../hold/exactly-once.js';
import { withStoreTimeout } from '../hold/with-store-timeout.js';
import { encodeTicket, readTicket } from '../line/ticket-value.js';
import type { Holder } from '../session/holder.js';
import { compare, prefix, put, remove } from '../store/model/operations.js';

/** An instant of a task, and the process that was given it. It does not say how the run ended. */
export interface CronRun {
  /** When it was due: ISO 8601. */
  readonly instant: string;
  readonly holder: Holder;
  /** By the holder's wall clock: ISO 8601. */
  readonly claimedAt: string;
}

/** Part of the stored format: a version that kept more would take a full log for one that has forgotten nothing. */
const keptRuns = 100;

/**
 * The latest instants of a task that were claimed, a key for each. A full log drops its oldest with each claim, and refuses all
 * that is older than what it has: so what is forgotten is never claimed again.
 *
 * Rejected: a key with a lease, which a clock that is further behind outlasts; only the latest instant, with which a single claim
 * by a clock that is a year ahead stops the task for a year.
 */
export class RunLog {
  readonly #connection: Connection;
  readonly #prefix: string;
  readonly #title: string;

  /** No I/O. @throws TypeError, RangeError for a bad name */
  constructor(connection: Connection, task: string) {
    this.#connection = connection;
    this.#prefix = cronPrefix(connection.namespace, task);
    this.#title = `cron task ${JSON.stringify(task)}`;
  }

  /** @param instant ISO 8601 in UTC, which sorts as time does @returns true to one caller at most */
  claim(instant: string): Promise<boolean> {
    const connection = this.#connection;
    const { store, runtime, options } = connection;
    const log = prefix(this.#prefix);
    const key = this.#prefix + instant;
    return withStoreTimeout(connection, `${this.#title}: claim of ${instant}`, async ({ signal }) => {
      for (;;) {
        const { kvs, header } = await store.get(log, { keysOnly: true, signal });
        const keys = kvs.map((kv) => toText(kv.key));
        if (keys.includes(key)) return false;
        const dropped = [...keys, key].sort().slice(0, -keptRuns);
        if (dropped.includes(key)) throw this.#tooOld(instant);
        const claim = {
          if: [compare.modRevision(log, '<', header.revision + 1n)],
          then: [
            put(key, encodeTicket(options.holder, runtime.wallNow())),
            ...dropped.map((old) => remove(old)),
          ],
        };
        const { isDone } = await commitExactlyOnceAcrossSessions(connection, claim, signal);
        if (isDone) return true;
      }
    });
  }

  /** The latest first. */
  async list(): Promise<readonly CronRun[]> {
    const { store, closing } = this.#connection;
    const { kvs } = await store.get(prefix(this.#prefix), { signal: closing });
    return kvs.toReversed().flatMap((kv) => {
      const { key, holder, since } = readTicket(kv);
      return holder && since ? [{ instant: key.slice(this.#prefix.length), holder, claimedAt: since }] : [];
    });
  }

  #tooOld(instant: string): ConflictError {
    return new ConflictError(
      `${this.#title}: ${instant} is skipped: ${keptRuns} later instants were claimed, so it may have run already. ` +
        `Either this clock is behind: set it; or another was ahead: set that, then delete the keys below ${this.#prefix}`,
    );
  }
}
