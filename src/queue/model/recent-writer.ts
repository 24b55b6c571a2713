import { detached } from '../../base/callback-context.js';
import { abortOn, Cancellation } from '../../base/cancellation.js';
import { weakMemo } from '../../base/collections.js';
import { sleep } from '../../base/runtime.js';
import { withGrace } from '../../base/wait.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { get } from '../../store/model/operations.js';
import { readTogether } from '../../store/read/read-together.js';
import { scan } from '../../store/read/scan.js';
import { isUnreachableOrUnknown } from '../../store/request/retry.js';
import type { Store } from '../../store/store.js';
import type { QueueLayout } from './keys.js';
import { positionOf, RecentList, type RecentStamp } from './recent-list.js';

/** etcd blocks all writes while it deletes keys. */
const keysPerTrim = 1_000;
/** How long `close` waits for the last trim. */
const closeGraceMs = 1_000;

/** The records that a client has written to one queue since it last counted them. */
interface Uncounted {
  records: number;
  /** Aborts when the lists must be counted without further delay. */
  due: Cancellation;
}

/** Shared by the `Queue` objects of a client. A queue has an entry only until it is quiet. */
const uncountedOf = weakMemo<ClientContext, Map<string, Uncounted>>(() => new Map());
/** Orders the records that a client and its children write while they know the same revision. */
const counterOf = weakMemo<Store, { index: number }>(() => ({ index: 0 }));

/**
 * Orders the records of a process with `keepRecent`, and trims their lists. The writers trim, because maintenance may
 * run in a process without the option.
 */
export class RecentWriter {
  readonly #client: ClientContext;
  readonly #layout: QueueLayout;
  readonly #keep: number;

  constructor(client: ClientContext, layout: QueueLayout, keepRecent: number) {
    this.#client = client;
    this.#layout = layout;
    this.#keep = keepRecent;
  }

  /** Returns the position of a new record. Renewals keep the known revision younger than the session's TTL. */
  next(startedAt?: number): RecentStamp {
    const { store } = this.#client;
    const counter = counterOf(store);
    counter.index++;
    return { position: positionOf(store.context.highWater.latest.revision, counter.index), startedAt };
  }

  /**
   * Trims the lists in the background, after a record was written. While more follow, it does so at intervals, and
   * after each half of `keepRecent`.
   */
  trimSoon(): void {
    const uncounted = uncountedOf(this.#client);
    const key = `${this.#keep} ${this.#layout.prefix}`;
    const pending = uncounted.get(key) ?? { records: 0, due: new Cancellation() };
    pending.records++;
    if (pending.records >= this.#keep / 2) pending.due.abort(undefined);
    if (uncounted.has(key)) return;
    uncounted.set(key, pending);
    void detached(() => this.#client.track(this.#trimUntilQuiet(pending, () => uncounted.delete(key))));
  }

  /** Never rejects. */
  async #trimUntilQuiet(pending: Uncounted, unregister: () => void): Promise<void> {
    const { runtime, closing } = this.#client;
    // A count visits the whole list, so the interval grows with it. The jitter keeps a fleet from trimming at once.
    const intervalMs = Math.max(1_000, 3 * this.#keep);
    for (let isDone = false; !isDone || pending.records > 0;) {
      pending.records = 0;
      pending.due = new Cancellation();
      const grace = { signal: closing, graceMs: closeGraceMs };
      isDone = await withGrace(runtime, grace, ({ signal }) => this.#trim(signal)).catch(
        (error: unknown) => closing.aborted || !isUnreachableOrUnknown(error),
      );
      const forget = abortOn(pending.due, [closing]);
      const options = { signal: pending.due, background: true };
      await sleep(runtime, (intervalMs * (1 + runtime.random())) / 2, options).catch(() => {});
      forget();
    }
    unregister();
  }

  /** Trims each list that has grown by half. @returns false if one has to be counted again */
  async #trim(signal: AbortSignal): Promise<boolean> {
    const { store } = this.#client;
    const lists = await RecentList.read(store, this.#layout, { signal });
    const reads = lists.map((list) => get(list.from(), { limit: 1, keysOnly: true }));
    const { results } = await readTogether(store, reads, { signal });
    let isDone = true;
    for (const [i, list] of lists.entries()) {
      const { kvs = [], count = 0 } = results[i] ?? {};
      if (await list.resetIfAhead(kvs[0], signal)) continue;
      if (count > 1.5 * this.#keep && !(await this.#shorten(list, signal))) isDone = false;
    }
    return isDone;
  }

  /** Deletes all but the newest records, from the oldest on. @returns false if another process has trimmed the list */
  async #shorten(list: RecentList, signal: AbortSignal): Promise<boolean> {
    const { store } = this.#client;
    const cuts: string[] = [];
    let excess = -this.#keep;
    for await (const page of scan(store, list.from(), { pageSize: keysPerTrim, keysOnly: true, signal }))
      for (const kv of page) {
        if (excess >= 0 && excess % keysPerTrim === 0) cuts.unshift(list.nameOf(kv));
        excess++;
      }
    for (const name of cuts) if (!(await list.trimAt(name, signal))) return false;
    return true;
  }
}
