import { isDeepStrictEqual } from 'node:util';
import { abortableWrites, type AbortOptions } from '../../base/abort-options.js';
import type { Backlog } from '../../base/backlog.js';
import { checkSendable } from '../../base/bytes.js';
import { quoted } from '../../base/format.js';
import { encodeName } from '../../base/keys.js';
import { timestampMistake } from '../../base/numbers.js';
import { checkChoice, checkOptions, checkSignal, type Wait } from '../../base/wait.js';
import { warnOnce } from '../../base/warnings.js';
import { commitExactlyOnceAcrossSessions } from '../../core/commit/exactly-once.js';
import { writeInOrder, writeValidatedInOrder } from '../../core/commit/write-in-order.js';
import type { QueueContext } from '../model/context.js';
import { settingsFor } from '../model/job-settings.js';
import { type CheckedQueueOptions, checkEnqueueOptions } from '../model/options.js';
import { describeSchedule, listSchedules } from './list-schedules.js';
import { snapshotValue } from '../model/prepare-job.js';
import type { Backoff } from '../model/records.js';
import { type CheckedTiming, checkTiming, type Timing } from './calendar.js';
import { checkCron, loadCronParser, withRanges } from './cron.js';
import { removeKey } from '../model/version.js';
import {
  type CatchUp,
  catchUps,
  checkScheduleVersion,
  firedId,
  type Overlap,
  overlaps,
  type Schedule,
  type ScheduleDefinition,
  scheduleIn,
} from './schedule.js';
import { ScheduleSnapshot } from './snapshot.js';
import { type Definitions, planWrite, SetReplacement } from './write-schedules.js';

export interface ScheduleOptions {
  /** How to handle occurrences that were missed because no process was running. @default 'last' */
  readonly catchUp?: CatchUp | undefined;
  /**
   * How to handle an occurrence while the job of an earlier occurrence is still waiting or running.
   *
   * @default 'allow'
   */
  readonly overlap?: Overlap | undefined;
  /** The priority, from 0 to 9. Jobs with a higher number are claimed first. @default 0 */
  readonly priority?: number | undefined;
  /** The number of failed attempts after which a job is dead-lettered. @default the queue's `attempts` */
  readonly attempts?: number | undefined;
  /** The exponential backoff between attempts. @default the queue's `backoff` */
  readonly backoff?: Backoff | undefined;
  /**
   * The group of the scheduled jobs. Jobs in a group share a concurrency limit (`groupConcurrency`). With the
   * default limit of 1, each job waits for the previous job to finish.
   */
  readonly group?: string | undefined;
}

/** A schedule passed to `scheduleAll`. */
export interface NewSchedule<Input> extends ScheduleOptions {
  readonly name: string;
  readonly when: Timing | string;
  readonly value: Input;
}

/** A `NewSchedule` that may omit its value if the queue accepts null. */
export type ScheduleEntry<Input> =
  | NewSchedule<Input>
  | (null extends Input ? Omit<NewSchedule<Input>, 'value'> : never);

type AnyEntry = Omit<NewSchedule<unknown>, 'value'> & { readonly value?: unknown };

type SchedulePart = { readonly timing: CheckedTiming } | { readonly value: unknown };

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

  async put(
    name: string,
    timing: Timing | string,
    value: unknown,
    options: ScheduleOptions & AbortOptions,
  ): Promise<Schedule> {
    const { client, layout } = this.#context;
    const key = layout.schedule(name);
    const label = this.#label(name);
    checkOptions(options, [...optionNames, 'signal'], label);
    const { signal, ...rest } = options;
    checkSignal({ signal }, label);
    const validate = (): Promise<ScheduleDefinition> => this.#definition(name, timing, value, rest);
    const call = { key, what: label, validate, signal };
    const stored = await writeValidatedInOrder(client, call, async (definition, wait) => {
      for (; ; wait.conflicts++) {
        const [kv] = (await client.store.get(key, { signal: wait.signal })).kvs;
        const { record, move } = planWrite({ key, kv }, definition, client.runtime.wallNow());
        if (!move || (await commitExactlyOnceAcrossSessions(client, move, wait.signal)).isDone) return record;
      }
    });
    return describeSchedule(client.runtime, layout, { name, record: stored });
  }

  /** Replaces a set of schedules. Validates all definitions before the first write. */
  async putSet(
    set: string,
    schedules: readonly AnyEntry[],
    signal?: AbortSignal,
  ): Promise<readonly Schedule[]> {
    const { client, layout } = this.#context;
    const what = `${layout.title}: scheduleAll`;
    const validate = (): Promise<Definitions> => this.#definitions(set, schedules, what);
    const call = { key: layout.schedules, what, validate, signal };
    return ScheduleSnapshot.use(this.#context, (snapshot) => {
      const replacement = new SetReplacement(this.#context, snapshot, set);
      const write = async (definitions: Definitions, wait: Wait, backlog: Backlog): Promise<Schedule[]> => {
        const stored: Schedule[] = [];
        for (const [name, record] of await replacement.run(definitions, wait, backlog)) {
          stored.push(await describeSchedule(client.runtime, layout, { name, record }));
          backlog.advance();
        }
        return stored;
      };
      return abortableWrites(
        { signal, what },
        () => replacement.hasWritten,
        () => writeValidatedInOrder(client, call, write),
      );
    });
  }

  async #definitions(set: string, schedules: readonly AnyEntry[], what: string): Promise<Definitions> {
    if (typeof set !== 'string' || set === '')
      throw new TypeError(`${what} requires a name for the set, such as the name of the application`);
    checkSendable(set, `${what}: the name of the set`);
    if (!Array.isArray(schedules))
      throw new TypeError(`${what} requires an array of { name, when, value, ...options }`);
    const definitions = new Map<string, ScheduleDefinition>();
    // Copied, because the caller may reuse its array while this yields to the event loop.
    for (const { name, when, value, ...options } of schedules.slice() as readonly AnyEntry[]) {
      encodeName(name); // before it is hashed
      if (definitions.has(name)) throw new TypeError(`${what} received two schedules named ${quoted(name)}`);
      definitions.set(name, { ...(await this.#definition(name, when, value, options)), set });
    }
    return definitions;
  }

  async remove(name: string, abort?: AbortSignal, version?: string): Promise<boolean> {
    const { client, layout } = this.#context;
    const key = layout.schedule(name); // validates the name before any I/O
    const call = { key, what: `${layout.title}: unschedule`, signal: abort };
    return writeInOrder(client, call, ({ signal }) =>
      removeKey(client, { key, version, check: checkScheduleVersion }, signal),
    );
  }

  async list(): Promise<readonly Schedule[]> {
    const { client, layout } = this.#context;
    client.closing.throwIfAborted();
    return listSchedules(client.store, layout, (schedule) => schedule);
  }

  /** Validates the arguments of `Queue.schedule`. */
  async #definition(
    name: string,
    when: Timing | string,
    value: unknown,
    options: ScheduleOptions,
  ): Promise<ScheduleDefinition> {
    const { client } = this.#context;
    const label = this.#label(name);
    encodeName(name);
    encodeName(firedId(name, 0)); // the name becomes part of job ids, whose length is limited
    checkOptions(options, optionNames, label);
    const { catchUp = 'last', overlap = 'allow', ...jobOptions } = options;
    checkChoice(catchUp, catchUps, `${label}: catchUp`);
    checkChoice(overlap, overlaps, `${label}: overlap`);
    const now = client.runtime.wallNow();
    const checked = checkEnqueueOptions(jobOptions, this.#options, now, label);
    const given = checkTiming(when, label);
    const call = `${this.#context.layout.title}: schedule`;
    warnOfTimeZoneInValue(value, when, call);
    const snapshot = await snapshotValue(this.#options, value ?? null, maxValueBytes, {
      call,
      what: `value for ${label}`,
    });
    const parser = 'cron' in given && (await loadCronParser());
    // With an unconditional `await`, concurrent calls would all pass this point before the first one parses.
    const turning = client.runtime.untilLoopTurns?.();
    if (turning) await turning;
    const mistake = parser ? checkCron(parser, given.cron, label) : intervalMistake(given, label);
    const timing = parser ? { ...given, cron: withRanges(given.cron) } : given;
    if (mistake) await this.#rejectUnlessStored(name, { timing }, new RangeError(mistake));
    if (areOptions(snapshot.value)) {
      const text = `${label}: the job's value consists of options, which would not configure the schedule. Pass options after the value, which may be null.`;
      await this.#rejectUnlessStored(name, { value: snapshot.value }, new TypeError(text));
    }
    client.closing.throwIfAborted();
    const { priority, group } = checked;
    const settings = settingsFor(snapshot.value, checked, this.#options);
    const job = { value: snapshot.value, priority, ...settings, ...(group !== undefined && { group }) };
    return { timing, catchUp, overlap: overlap === 'skip' ? overlap : undefined, set: undefined, job };
  }

  /** A stored schedule may contain a mistake, and applications declare their schedules at every startup. */
  async #rejectUnlessStored(name: string, part: SchedulePart, error: Error): Promise<void> {
    const { client, layout } = this.#context;
    const [kv] = (await client.store.get(layout.schedule(name))).kvs;
    const stored = kv && scheduleIn(kv);
    const storedPart = 'timing' in part ? { timing: stored?.timing } : { value: stored?.job.value };
    if (!isDeepStrictEqual(storedPart, part)) throw error;
    warnOnce(error.message, `${layout.title}: stored schedule`);
  }

  #label(name: string): string {
    return `${this.#context.layout.title}: schedule ${quoted(name)}`;
  }
}

function intervalMistake(timing: CheckedTiming, label: string): string | undefined {
  return 'everyMs' in timing ? timestampMistake(timing.everyMs, `${label}: everyMs`) : undefined;
}

/** The value is optional, so options can end up in its position. A job may well have a `priority` or a `group`. */
function areOptions(value: unknown): boolean {
  const { catchUp, overlap } = Object(value) as ScheduleOptions;
  const hasChoice = catchUps.some((each) => each === catchUp) || overlaps.some((each) => each === overlap);
  return hasChoice && Object.keys(value as object).every((key) => optionNames.some((each) => each === key));
}

function warnOfTimeZoneInValue(value: unknown, when: Timing | string, label: string): void {
  if (typeof value !== 'object' || value === null) return;
  if (typeof when === 'string' && ('timeZone' in value || 'timezone' in value))
    warnOnce(
      `${label}: the time zone is part of the job's value, so the schedule uses UTC. Pass { cron, timeZone } instead of the cron string.`,
    );
}
