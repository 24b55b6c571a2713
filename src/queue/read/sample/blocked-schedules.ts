import { blockedAt } from '../../maintenance/fire-schedules.js';
import type { QueueLayout } from '../../model/keys.js';
import { calendarOf } from '../../schedule/calendar.js';
import { firedId, nameIn, parseFiredId, scheduleIn } from '../../schedule/schedule.js';
import { get } from '../../../store/model/operations.js';
import type { KeyValue } from '../../../store/model/results.js';
import { readInBatches } from '../../../store/read/read-together.js';
import type { Store } from '../../../store/store.js';
import type { WorkerActivity } from './activity.js';
import { tryDecode } from '../try-decode.js';
import { VersionCache } from '../../../store/read/version-cache.js';

/** Younger jobs cannot count as blocking, so their schedules are not read. */
const minAgeMs = 60_000;

/** A schedule that keeps skipping occurrences, because its last job has not finished. */
export interface BlockedSchedule {
  readonly name: string;
  readonly jobId: string;
  /** The occurrence of that job. */
  readonly last: number;
  /** The result of `blockedAt`. */
  readonly blockedAt: number;
}

/** The part of a queue's state that decides which schedules are read. */
interface Count {
  readonly schedules: number;
  readonly activity: WorkerActivity;
  readonly countedAt: number;
}

/** Reads only the schedules of old running and delayed jobs, so that thousands of others cost nothing. */
export class BlockedSchedules {
  /** The result of the latest `refresh`. */
  current: readonly BlockedSchedule[] = [];
  readonly #store: Store;
  readonly #layout: QueueLayout;
  /** Ignores a schedule that only a newer version can read. */
  readonly #versions = new VersionCache((kv) => this.#decode(kv).catch(() => undefined));

  constructor(store: Store, layout: QueueLayout) {
    this.#store = store;
    this.#layout = layout;
  }

  /** @throws the same errors as `Store.txn` */
  async refresh({ schedules, activity, countedAt }: Count, signal: AbortSignal): Promise<void> {
    const { claims, retries, postponed } = activity;
    const jobs =
      schedules === 0 ? [] : [...claims.filter(({ details }) => details), ...retries.jobs, ...postponed];
    const names = jobs.flatMap(({ id }) => {
      const fired = parseFiredId(id);
      return fired && countedAt - fired.occurrence >= minAgeMs ? fired.name : [];
    });
    const reads = [...new Set(names)].flatMap(
      (name) => tryDecode(() => get(this.#layout.schedule(name), { keysOnly: true })) ?? [],
    );
    const keys = (await readInBatches(this.#store, reads, signal)).flatMap(({ kvs }) => kvs);
    await this.#versions.load(this.#store, keys, signal);
    const decoded = await Promise.all(keys.map(async (key) => this.#versions.get(key)));
    this.current = decoded.filter((schedule) => schedule !== undefined).sort((a, b) => a.last - b.last);
  }

  async #decode(kv: KeyValue): Promise<BlockedSchedule | undefined> {
    const record = scheduleIn(kv);
    if (record?.last === undefined) return undefined;
    const { timing, since, last } = record;
    const at = blockedAt(record, await calendarOf(timing, since, this.#layout.title));
    const name = nameIn(kv, this.#layout.schedules);
    return at === undefined ? undefined : { name, jobId: firedId(name, last), last, blockedAt: at };
  }
}
