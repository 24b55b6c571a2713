import { inspect } from 'node:util';
import { checkName } from '../../base/keys.js';
import { checkDelay, checkDuration, checkIntegerRange } from '../../base/numbers.js';
import { isoTime, type PointInTime, toWallMs } from '../../base/runtime.js';
import { checkSchema, type StandardSchema } from '../../base/schema.js';
import { tagOf } from '../../base/tag.js';
import { checkOptions, checkTimeout } from '../../base/wait.js';
import type { WithDefaults } from '../../base/with-defaults.js';
import { checkRate, type Rate } from '../../core/rate-tokens/rate.js';
import { defaultMaxCrashes } from './crashes.js';
import { type JobId, toJobId } from './job-id.js';
import { checkJobTypes, type JobTypes, schemaOfTypes } from './job-types.js';
import type { Backoff } from './records.js';
import { isKeepMs, maxKeepMs } from './retention.js';

export interface QueueOptions<Schema extends StandardSchema = StandardSchema> {
  /**
   * Validates values when they are enqueued, and again when they are received. If a worker rejects a value that
   * the producer's schema accepted, the job waits about an hour for another worker without using an attempt.
   *
   * @default any JSON-serializable value
   */
  readonly schema?: Schema | undefined;
  /**
   * The number of failed attempts after which a job is dead-lettered. `enqueue` can override it. A worker's value
   * applies to the jobs whose producer set none.
   *
   * @default 3
   */
  readonly attempts?: number | undefined;
  /** The exponential backoff between attempts. `enqueue` can override it. A worker's applies if the producer set none. */
  readonly backoff?: Backoff | undefined;
  /**
   * The default of `EnqueueOptions.reuseId` for the jobs of `enqueue` and `enqueueAll` that have an id. Flows,
   * `next` jobs, schedules and the outbox ignore it, because they rely on a repeated id having no effect.
   *
   * @default false
   */
  readonly reuseId?: boolean | undefined;
  /**
   * The timeout of each attempt, in milliseconds. When it expires, `delivery.signal` aborts and the attempt
   * fails. A group or `maxRunning` waits for the handler for the lesser of `drainTimeoutMs` and 10 s, and then
   * continues beside it. During that wait, `step`, `commit` and `ack` already reject. A delivery from `receive`
   * is released at the timeout. The option applies to the jobs that this process runs. `enqueue` can override it.
   *
   * @default Infinity
   */
  readonly timeoutMs?: number | undefined;
  /**
   * The number of consecutive worker crashes after which a job is dead-lettered. Outages that the worker
   * survives and graceful shutdowns do not count.
   *
   * @default 3
   */
  readonly maxCrashes?: number | undefined;
  /**
   * The maximum number of waiting and running jobs, beyond which `enqueue` rejects. The limit is not stored
   * in etcd, so each process applies its own value. Scheduled jobs, `next` jobs and retried dead letters can
   * exceed it. Even then, a new job can take the room of a job with the same id that finishes during the call.
   *
   * @default Infinity
   */
  readonly maxSize?: number | undefined;
  /**
   * The maximum number of jobs running concurrently across all processes. `setLimits` can override it.
   * While two versions of an application use different values, the larger value applies.
   *
   * @default Infinity
   */
  readonly maxRunning?: number | undefined;
  /** The maximum number of jobs per group that are running or ready. `setLimits` can override it. @default 1 */
  readonly groupConcurrency?: number | undefined;
  /**
   * Limits how often the jobs of each group start, across all processes. Give all workers the same value.
   * `setLimits` can override it.
   *
   * @default no limit
   */
  readonly groupRate?: Rate | undefined;
  /**
   * Makes a job keep its group slot while it waits for a retry or is postponed, so that later jobs of the group
   * wait until it finishes. It applies to the jobs that this process runs, and requires a `groupConcurrency`
   * of 1.
   *
   * @default false
   */
  readonly strictGroupOrder?: boolean | undefined;
  /**
   * How long to retain results and caller-supplied ids after a job finishes, in milliseconds. Enqueueing the
   * same id within this time does not create a new job. Must be 0 (retain nothing) or from 1000 to 100 years.
   * A producer's value applies if the process that finishes the job set none.
   *
   * Both can stay up to 10% longer, so put the date in the id of a daily job instead of relying on its expiry.
   *
   * @default 3600000
   */
  readonly keepMs?: number | undefined;
  /**
   * How long to keep a dead-letter job, in milliseconds. Then it is dropped, its id is free, and the jobs that
   * still wait for it are dead-lettered. It applies to the jobs that this process runs, and not to existing dead
   * letters. Must be 0 (drop immediately), from 1000 to 100 years, or Infinity.
   *
   * @default Infinity
   */
  readonly keepDeadMs?: number | undefined;
  /**
   * How many of the most recently finished jobs `recent` lists at least, for each of `completed`, `dead` and
   * `cancelled`. A quiet queue keeps at most twice as many. The records contain the jobs' values. It applies to the
   * jobs that this process finishes, but trims the records of all processes. Must be from 0 to 10000.
   *
   * @default 0
   */
  readonly keepRecent?: number | undefined;
}

/** The options of a queue that has several job types. */
export interface TypedQueueOptions<Types extends JobTypes = JobTypes> extends Omit<QueueOptions, 'schema'> {
  /** The job types by name, such as `{ mail: jobType<Mail, string>() }`. Cannot be combined with `schema`. */
  readonly types: Types;
}

export interface EnqueueOptions {
  /**
   * The job id, which makes `enqueue` idempotent. No second job with this id is created while the job is in
   * the queue or the dead-letter queue, or for `keepMs` after it finishes. An integer stands for its decimal
   * string.
   *
   * @default a generated id
   */
  readonly id?: JobId | undefined;
  /**
   * Allows the id to be reused as soon as its job has finished. The new job replaces the stored result or
   * dead-letter job with that id. While a job with this id is waiting or running, nothing is enqueued.
   * Requires `id`.
   *
   * @default the queue's `reuseId` in `enqueue` and `enqueueAll`, and otherwise false
   */
  readonly reuseId?: boolean | undefined;
  /**
   * Makes the latest call win. Requires `id`.
   *
   * - If a job with this id is waiting, it gets the new value and options, and starts over without steps,
   *   failures or backoff. It keeps its dependencies, and also its due time unless you pass `delayMs` or
   *   `runAt`. Combine `replace` with `delayMs` to debounce.
   * - If the job is running, the new value runs after that attempt, in place of any retry or postponement. If
   *   the attempt ends in a crash or `release()`, the old value runs again first.
   * - Otherwise, this behaves like `reuseId`.
   *
   * @default false
   */
  readonly replace?: boolean | undefined;
  /**
   * The longest that a debounced job is delayed, in milliseconds from the first of the calls that it replaces.
   * Without it, a job that is replaced more often than every `delayMs` never runs. Requires `replace` and
   * `delayMs`, and must be at least `delayMs`.
   *
   * @default Infinity
   */
  readonly maxWaitMs?: number | undefined;
  /** The priority, from 0 to 9. Jobs with a higher number are claimed first. @default 0 */
  readonly priority?: number | undefined;
  /**
   * The earliest time the job can run, as a Date, a Temporal.Instant or ZonedDateTime, or in milliseconds since
   * the Unix epoch.
   * @default immediately
   */
  readonly runAt?: PointInTime | undefined;
  /**
   * The delay before the job can run, in milliseconds. A negative delay counts as 0. Cannot be combined with `runAt`.
   * @default 0
   */
  readonly delayMs?: number | undefined;
  /**
   * The time after which the job must not start. A worker that claims it later dead-letters it instead of
   * running it.
   *
   * @default never
   */
  readonly expiresAt?: PointInTime | undefined;
  /** The number of failed attempts after which the job is dead-lettered. @default the queue's `attempts` */
  readonly attempts?: number | undefined;
  /** The exponential backoff between attempts. @default the queue's `backoff` */
  readonly backoff?: Backoff | undefined;
  /**
   * The timeout of each attempt, in milliseconds. See `QueueOptions.timeoutMs`.
   *
   * @default the `timeoutMs` of the worker's queue
   */
  readonly timeoutMs?: number | undefined;
  /**
   * The job's group, such as a tenant. Jobs in a group share a concurrency limit (`groupConcurrency`) and do
   * not block other jobs.
   */
  readonly group?: string | undefined;
}

const enqueueOptionNames = [
  'id',
  'reuseId',
  'replace',
  'maxWaitMs',
  'priority',
  'runAt',
  'delayMs',
  'expiresAt',
  'attempts',
  'backoff',
  'timeoutMs',
  'group',
] satisfies (keyof EnqueueOptions)[];

export type AnyQueueOptions = QueueOptions & { readonly types?: JobTypes | undefined };

export type CheckedQueueOptions = WithDefaults<
  Omit<QueueOptions, 'schema' | 'attempts' | 'backoff' | 'keepMs' | 'groupRate'>
> & {
  readonly groupRate: Rate | undefined;
  readonly schema: StandardSchema | undefined;
  readonly types: JobTypes | undefined;
  /** This option and the next two have no default here, because another process may set them. */
  readonly attempts: number | undefined;
  readonly backoff: WithDefaults<Backoff> | undefined;
  readonly keepMs: number | undefined;
};

const queueOptionNames = [
  'schema',
  'types',
  'reuseId',
  'attempts',
  'backoff',
  'timeoutMs',
  'maxCrashes',
  'maxSize',
  'maxRunning',
  'groupConcurrency',
  'groupRate',
  'strictGroupOrder',
  'keepMs',
  'keepDeadMs',
  'keepRecent',
] satisfies (keyof AnyQueueOptions)[];

const noBackoff: Backoff = {};
export const defaultBackoff: WithDefaults<Backoff> = { minMs: 1_000, maxMs: 3_600_000 };

/** @throws TypeError, RangeError */
export function checkQueueOptions(options: AnyQueueOptions, what: string): CheckedQueueOptions {
  checkOptions(options, queueOptionNames, what);
  const {
    attempts,
    maxCrashes = defaultMaxCrashes,
    groupConcurrency = 1,
    strictGroupOrder = false,
  } = options;
  const { timeoutMs = Infinity, maxSize = Infinity, maxRunning = Infinity, keepMs } = options;
  const { keepDeadMs = Infinity, keepRecent = 0 } = options;
  const schema = schemaIn(options, what);
  if (typeof strictGroupOrder !== 'boolean')
    throw new TypeError(`${what}: strictGroupOrder must be true or false`);
  const { reuseId = false } = options;
  if (typeof reuseId !== 'boolean') throw new TypeError(`${what}: reuseId must be true or false`);
  if (strictGroupOrder && groupConcurrency !== 1)
    throw new RangeError(
      `${what}: strictGroupOrder requires a groupConcurrency of 1, got ${groupConcurrency}. Jobs that run concurrently have no order.`,
    );
  return {
    schema,
    types: options.types,
    reuseId,
    strictGroupOrder,
    attempts: checkAttempts(attempts, what),
    backoff: checkBackoff(options.backoff ?? noBackoff, undefined, what),
    timeoutMs: checkTimeLimit(timeoutMs, what),
    maxCrashes: checkIntegerRange(maxCrashes, `${what}: maxCrashes`),
    maxSize: maxSize === Infinity ? maxSize : checkIntegerRange(maxSize, `${what}: maxSize`),
    maxRunning: maxRunning === Infinity ? maxRunning : checkIntegerRange(maxRunning, `${what}: maxRunning`),
    groupConcurrency: checkIntegerRange(groupConcurrency, `${what}: groupConcurrency`),
    groupRate:
      options.groupRate === undefined ? undefined : checkRate(options.groupRate, `${what}: groupRate`),
    keepMs: keepMs === undefined ? undefined : checkKeepMs(keepMs, `${what}: keepMs`),
    keepDeadMs: keepDeadMs === Infinity ? keepDeadMs : checkKeepMs(keepDeadMs, `${what}: keepDeadMs`),
    keepRecent: checkIntegerRange(keepRecent, `${what}: keepRecent`, { min: 0, max: 10_000 }),
  };
}

function checkAttempts(attempts: number | undefined, what: string): number | undefined {
  return attempts === undefined ? undefined : checkIntegerRange(attempts, `${what}: attempts`);
}

function checkKeepMs(ms: number, what: string): number {
  if (isKeepMs(checkDuration(ms, what))) return ms;
  throw new RangeError(`${what} must be 0, or from 1000 to ${maxKeepMs} (100 years), got ${ms}`);
}

function schemaIn({ schema, types }: AnyQueueOptions, what: string): StandardSchema | undefined {
  if (types === undefined) return schema === undefined ? undefined : checkSchema(schema, `${what}: schema`);
  if (schema !== undefined)
    throw new TypeError(
      `${what}: schema and types are mutually exclusive. Pass each type's schema to jobType instead.`,
    );
  return schemaOfTypes(checkJobTypes(types, `${what}: types`));
}

export type CheckedEnqueueOptions = Pick<EnqueueOptions, 'group' | 'timeoutMs'> & {
  readonly id?: string;
  readonly priority: number;
  readonly attempts: number | undefined;
  readonly backoff: WithDefaults<Backoff> | undefined;
  readonly runAt: number | undefined;
  readonly delayMs: number | undefined;
  readonly expiresAt: number | undefined;
  readonly maxWaitMs: number | undefined;
};

/** @param now the wall-clock time @throws TypeError, RangeError */
export function checkEnqueueOptions(
  options: EnqueueOptions,
  defaults: CheckedQueueOptions,
  now: number,
  what: string,
): CheckedEnqueueOptions {
  checkOptions(options, enqueueOptionNames, what);
  const { group, priority = 0, attempts = defaults.attempts, timeoutMs } = options;
  const id = options.id === undefined ? undefined : toJobId(options.id, what);
  const backoff = options.backoff ?? noBackoff;
  let { delayMs } = options;
  if (delayMs !== undefined && options.runAt !== undefined)
    throw new TypeError(`${what}: runAt and delayMs are mutually exclusive. Pass only one of them.`);
  if (delayMs !== undefined) delayMs = checkDelay(delayMs, `${what}: delayMs`, 'Pass it as runAt.');
  if (delayMs === Infinity) throw new RangeError(`${what}: delayMs must be finite`);
  if (id !== undefined) checkName(id, `${what}: id`);
  for (const option of ['reuseId', 'replace'] as const) {
    const value = options[option];
    if (value !== undefined && typeof value !== 'boolean')
      throw new TypeError(`${what}: ${option} must be true or false`);
    if (value && id === undefined) throw new TypeError(`${what}: ${option} requires an id`);
  }
  if (group !== undefined) checkName(group, `${what}: group`);
  checkIntegerRange(priority, `${what}: priority`, { min: 0, max: 9 });
  return {
    priority,
    attempts: checkAttempts(attempts, what),
    backoff: backoff === noBackoff ? defaults.backoff : checkBackoff(backoff, defaults.backoff, what),
    delayMs,
    maxWaitMs: checkMaxWait(options, what),
    runAt: checkTime(delayMs === undefined ? options.runAt : now + delayMs, now, `${what}: runAt`),
    expiresAt: checkTime(options.expiresAt, now, `${what}: expiresAt`),
    ...(id !== undefined && { id }),
    ...(group !== undefined && { group }),
    ...(timeoutMs !== undefined && { timeoutMs: checkFinite(checkTimeLimit(timeoutMs, what), what) }),
  };
}

function checkMaxWait({ maxWaitMs, replace, delayMs }: EnqueueOptions, what: string): number | undefined {
  if (maxWaitMs === undefined) return undefined;
  checkDuration(maxWaitMs, `${what}: maxWaitMs`);
  if (!replace || delayMs === undefined)
    throw new TypeError(`${what}: maxWaitMs limits a debounce, so it requires replace and delayMs`);
  if (maxWaitMs < delayMs)
    throw new RangeError(`${what}: maxWaitMs must be at least delayMs (${delayMs}), got ${maxWaitMs}`);
  return maxWaitMs;
}

/** JSON cannot store Infinity. */
function checkFinite(timeoutMs: number, what: string): number {
  if (timeoutMs !== Infinity) return timeoutMs;
  throw new RangeError(`${what}: timeoutMs must be finite. Omit it to use the default.`);
}

function checkTimeLimit(timeoutMs: number, what: string): number {
  if (timeoutMs === 0) throw new RangeError(`${what}: timeoutMs must be greater than 0, got 0`);
  return checkTimeout(timeoutMs, `${what}: timeoutMs`);
}

/** Returns the group that a call changes, or undefined if the option is absent. @throws TypeError, RangeError */
export function groupToChange(
  options: { readonly group?: string | undefined },
  what: string,
): string | undefined {
  if (!('group' in options)) return undefined;
  const { group } = options;
  if (group === undefined || group === '')
    throw new TypeError(
      `${what}: group is ${group === '' ? 'empty' : 'undefined'}. Pass the name of a group, or omit the option to affect the whole queue.`,
    );
  checkName(group, `${what}: group`);
  return group;
}

/** @returns `inherited` if the backoff sets nothing */
function checkBackoff(
  backoff: Backoff,
  inherited: WithDefaults<Backoff> | undefined,
  what: string,
): WithDefaults<Backoff> | undefined {
  checkOptions(backoff, ['minMs', 'maxMs'], `${what}: backoff`);
  if (backoff.minMs === undefined && backoff.maxMs === undefined) return inherited;
  const defaults = inherited ?? defaultBackoff;
  const minMs = checkTimeout(
    backoff.minMs ?? Math.min(defaults.minMs, backoff.maxMs ?? Infinity),
    `${what}: backoff.minMs`,
  );
  const maxMs = checkTimeout(backoff.maxMs ?? Math.max(defaults.maxMs, minMs), `${what}: backoff.maxMs`);
  if (maxMs === Infinity) throw new RangeError(`${what}: backoff.maxMs must be finite`);
  if (minMs > maxMs) throw new RangeError(`${what}: backoff.minMs must not be greater than backoff.maxMs`);
  return { minMs, maxMs };
}

/** @returns milliseconds since the Unix epoch */
export function checkTime(time: PointInTime | undefined, now: number, what: string): number | undefined {
  if (time === undefined) return undefined;
  const ms = toWallMs(time);
  if (ms === undefined) throw new TypeError(`${what} ${timeMistake(time)}`);
  if (!Number.isFinite(ms) || Math.abs(ms) > 8.64e15)
    throw new RangeError(`${what} is not a valid time: ${inspect(time)}`);
  // Seconds and durations both end up in the first months of 1970. 0 is a common way to say "long ago".
  if (ms > 0 && ms < now / 100)
    throw new RangeError(
      `${what} is ${ms}, which is ${isoTime(ms)}. It must be a point in time, in milliseconds since the Unix epoch. Multiply seconds by 1000, or add a duration to Date.now().`,
    );
  return ms;
}

function timeMistake(given: unknown): string {
  const tag = tagOf(Object(given) as object);
  return tag.startsWith('Temporal.PlainDate')
    ? `is a ${tag}, which is not a point in time. Add a time zone, as in .toZonedDateTime('Europe/Berlin').`
    : 'must be a Date, a Temporal.Instant or ZonedDateTime, or a number of milliseconds since the Unix epoch';
}
