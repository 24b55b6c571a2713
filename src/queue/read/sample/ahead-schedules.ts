import type { QueueLayout } from '../../model/keys.js';
import { isAhead, nameIn, scheduleIn } from '../../schedule/schedule.js';
import { get, prefix } from '../../../store/model/operations.js';
import { readTogether } from '../../../store/read/read-together.js';
import type { Store } from '../../../store/store.js';
import { tryDecode } from '../try-decode.js';
import { VersionCache } from '../../../store/read/version-cache.js';

/** A wrong clock advances every schedule that becomes due, so a sample finds it. */
const maxSchedules = 100;
const intervalMs = 60_000;

/** A schedule that does not fire, because a wrong clock has advanced it. */
export interface AheadSchedule {
  readonly name: string;
  readonly upTo: number;
}

/** Reads the first schedules of a queue once per minute, and on every poll while one of them is ahead. */
export class AheadSchedules {
  /** The result of the latest `refresh`. */
  current: readonly AheadSchedule[] = [];
  readonly #store: Store;
  readonly #layout: QueueLayout;
  readonly #versions = new VersionCache((kv) =>
    tryDecode(() => ({ name: nameIn(kv, this.#layout.schedules), upTo: scheduleIn(kv)?.upTo ?? 0 })),
  );
  #dueAt = -Infinity;

  constructor(store: Store, layout: QueueLayout) {
    this.#store = store;
    this.#layout = layout;
  }

  /** @param count the number of schedules. @throws the same errors as `Store.txn` */
  async refresh(count: number, signal: AbortSignal): Promise<void> {
    const { runtime } = this.#store;
    if (this.current.length === 0 && (count === 0 || runtime.now() < this.#dueAt)) return;
    const list = get(prefix(this.#layout.schedules), { keysOnly: true, limit: maxSchedules });
    const keys = (await readTogether(this.#store, [list], { signal })).results[0].kvs;
    await this.#versions.load(this.#store, keys, signal);
    const schedules = keys.flatMap((key) => this.#versions.get(key) ?? []);
    this.current = schedules.filter((schedule) => isAhead(schedule, runtime.wallNow()));
    this.#dueAt = runtime.now() + intervalMs;
  }
}
