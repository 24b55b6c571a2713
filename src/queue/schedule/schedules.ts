import { encodeName } from '../../base/keys.js';
import { checkOptions } from '../../base/wait.js';
import { withStoreTimeout } from '../../hold/with-store-timeout.js';
import { commitExactlyOnceAcrossSessions, removeExactlyOnce } from '../../hold/exactly-once.js';
import { writeInOrder, writeValidatedInOrder } from '../../hold/write-in-order.js';
import { compare, prefix, put } from '../../store/model/operations.js';
import { calendarOf, checkTiming, type Timing } from './calendar.js';
import { snapshotValue } from '../model/prepare-job.js';
import { type Backoff, encode } from '../model/records.js';
import { type CheckedQueueOptions, checkEnqueueOptions } from '../model/options.js';
import {
  type CatchUp,
  catchUps,
  type Overlap,
  overlaps,
  type ScheduleDefinition,
  firedId,
  nameIn,
  type Schedule,
  scheduleIn,
  type ScheduleRecord,
  toSchedule,
  updatedSchedule,
} from './schedule.js';
import type { QueueContext } from '../model/context.js';

export interface ScheduleOptions {
  /** How to handle occurrences that were missed because no process was running. @default 'last' */
  readonly catchUp?: CatchUp;
  /**
   * How to handle an occurrence while the job of an earlier occurrence is still waiting or running.
   *
   * @default 'allow'
   */
  readonly overlap?: Overlap;
  /** The priority, from 0 to 9. Jobs with a higher number are claimed first. @default 0 */
  readonly priority?: number;
  /** The number of failed attempts after which a job is dead-lettered. @default the queue's `attempts` */
  readonly attempts?: number;
  /** The exponential backoff between attempts. @default the queue's `backoff` */
  readonly backoff?: Backoff;
  /**
   * The group of the scheduled jobs. Jobs in a group share a concurrency limit (`groupConcurrency`). With the
   * default limit of 1, each job waits for the previous job to finish.
   */
  readonly group?: string;
}

/** A schedule passed to `scheduleAll`. */
export interface NewSchedule<Input> extends ScheduleOptions {
  readonly name: string;
  readonly when: Timing;
  readonly value: Input;
}

const optionNames = [
  'catchUp',
  'overlap',
  'priority',
  'attempts',
  'backoff',
  'group',
] satisfies (keyof ScheduleOptions)[];

/**
 * Lower than the limit of `enqueue`, because the transaction that fires a schedule writes the value twice.
 */
const maxValueBytes = 400_000;

/** Creates, lists and removes the schedules of a queue. See `Queue.schedule`. */
export class Schedules {
  readonly #context: QueueContext;
  readonly #options: CheckedQueueOptions;

  constructor(context: QueueContext, options: CheckedQueueOptions) {
    this.#context = context;
    this.#options = options;
  }

  async put(name: string, timing: Timing, value: unknown, options: ScheduleOptions): Promise<Schedule> {
    const { connection, layout } = this.#context;
    const key = layout.schedule(name);
    const validating = this.#definition(name, timing, value, options);
    return writeValidatedInOrder(connection, { key, validating }, (definition) =>
      this.#put(name, definition),
    );
  }

  /** Replaces a set of schedules. Validates all definitions before any I/O. */
  async putSet(set: string, schedules: readonly NewSchedule<unknown>[]): Promise<readonly Schedule[]> {
    const { connection, layout } = this.#context;
    const validating = this.#definitions(set, schedules);
    return writeValidatedInOrder(connection, { key: layout.schedules, validating }, async (definitions) => {
      const stored: Schedule[] = [];
      for (const [name, definition] of definitions) stored.push(await this.#put(name, definition));
      for (const schedule of await this.list())
        if (schedule.set === set && !definitions.has(schedule.name)) await this.remove(schedule.name);
      return stored;
    });
  }

  async #definitions(
    set: string,
    schedules: readonly NewSchedule<unknown>[],
  ): Promise<ReadonlyMap<string, ScheduleDefinition>> {
    const { layout } = this.#context;
    if (typeof set !== 'string' || set === '')
      throw new TypeError(
        `${layout.title}: scheduleAll requires a name for the set, such as the name of the application`,
      );
    if (!Array.isArray(schedules))
      throw new TypeError(
        `${layout.title}: scheduleAll requires an array of { name, when, value, ...options }`,
      );
    const definitions = new Map<string, ScheduleDefinition>();
    for (const { name, when, value, ...options } of schedules as readonly NewSchedule<unknown>[]) {
      if (definitions.has(name))
        throw new TypeError(
          `${layout.title}: scheduleAll received two schedules named ${JSON.stringify(name)}`,
        );
      definitions.set(name, { ...(await this.#definition(name, when, value, options)), set });
    }
    return definitions;
  }

  async #put(name: string, definition: ScheduleDefinition): Promise<Schedule> {
    const { connection, layout } = this.#context;
    const key = layout.schedule(name);
    return this.#withStoreTimeout('schedule', async (signal) => {
      while (true) {
        const { kvs } = await connection.store.get(key, { signal });
        const [kv] = kvs;
        const old = kv && scheduleIn(kv);
        const record = updatedSchedule(old, definition, connection.runtime.wallNow());
        if (record === old) return this.#describe(name, record);
        const { isDone } = await commitExactlyOnceAcrossSessions(
          connection,
          {
            if: [compare.modRevision(key, '=', kv?.modRevision ?? 0n)],
            then: [put(key, encode(record))],
          },
          signal,
        );
        if (isDone) return this.#describe(name, record);
      }
    });
  }

  async remove(name: string): Promise<boolean> {
    const { connection, layout } = this.#context;
    const key = layout.schedule(name); // validates the name before any I/O
    return writeInOrder(connection, key, () =>
      this.#withStoreTimeout('unschedule', async (signal) => {
        const { kvs } = await connection.store.get(key, { signal });
        return kvs[0] ? removeExactlyOnce(connection, kvs[0], signal) : false;
      }),
    );
  }

  async list(): Promise<readonly Schedule[]> {
    const { connection, layout } = this.#context;
    connection.closing.throwIfAborted();
    const { kvs } = await connection.store.get(prefix(layout.schedules));
    const schedules: Schedule[] = [];
    for (const kv of kvs) {
      const record = scheduleIn(kv);
      if (record) schedules.push(await this.#describe(nameIn(kv, layout.schedules), record));
    }
    return schedules;
  }

  /** Validates the arguments of `Queue.schedule`. Performs no I/O. */
  async #definition(
    name: string,
    when: Timing,
    value: unknown,
    options: ScheduleOptions,
  ): Promise<ScheduleDefinition> {
    const { connection, layout } = this.#context;
    const label = `${layout.title}: schedule ${JSON.stringify(name)}`;
    encodeName(name);
    encodeName(firedId(name, 0)); // the name becomes part of job ids, whose length is limited
    checkOptions(options, optionNames, label);
    const { catchUp = 'last', overlap = 'allow', ...jobOptions } = options;
    if (!catchUps.includes(catchUp))
      throw new RangeError(
        `${label}: catchUp must be one of ${catchUps.join(', ')}; got ${JSON.stringify(catchUp)}`,
      );
    if (!overlaps.includes(overlap))
      throw new RangeError(
        `${label}: overlap must be one of ${overlaps.join(', ')}; got ${JSON.stringify(overlap)}`,
      );
    const now = connection.runtime.wallNow();
    const { priority, attempts, backoff, group } = checkEnqueueOptions(jobOptions, this.#options, now, label);
    const timing = await checkTiming(when, now, label);
    connection.closing.throwIfAborted();
    const snapshot = await snapshotValue(this.#options, value, maxValueBytes, `value for ${label}`);
    const job = { value: snapshot.value, priority, attempts, backoff, ...(group !== undefined && { group }) };
    return { timing, catchUp, overlap: overlap === 'skip' ? overlap : undefined, set: undefined, job };
  }

  async #describe(name: string, record: ScheduleRecord): Promise<Schedule> {
    const { connection, layout } = this.#context;
    const after = Math.max(record.upTo, connection.runtime.wallNow());
    const next = await calendarOf(record.timing, record.since, layout.title).then(
      (calendar) => calendar.next(after),
      () => undefined,
    );
    return toSchedule(name, record, next);
  }

  #withStoreTimeout<T>(label: string, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const { connection, layout } = this.#context;
    return withStoreTimeout(connection, `${layout.title}: ${label}`, ({ signal }) => work(signal));
  }
}
