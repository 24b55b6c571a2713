import { toText } from '../../base/bytes.js';
import { checkFormat } from '../../base/json.js';
import type { Holder } from '../../session/holder.js';
import type { KeyValue } from '../../store/model/results.js';

/**
 * Exponential backoff between attempts. The delay is `minMs` after the first failure and doubles with each
 * further failure, up to `maxMs`. Random jitter then reduces it to between 50% and 100% of that value.
 */
export interface Backoff {
  /** The delay after the first failure, in milliseconds. @default 1000 */
  readonly minMs?: number;
  /** The maximum delay, in milliseconds. @default 3600000 */
  readonly maxMs?: number;
}

/** The part of a job that attempts do not change: written when it is enqueued, and with each step that is done. */
export interface JobBody {
  readonly value: unknown;
  readonly priority: number;
  readonly group?: string;
  /** How often it may fail. */
  readonly attempts: number;
  readonly backoff: Required<Backoff>;
  /** By the wall clock of the process that enqueued it, milliseconds since 1970. */
  readonly enqueuedAt: number;
  /** If the job has not begun by then, it becomes a dead letter. Wall clock, milliseconds since 1970. */
  readonly expiresAt?: number;
  /** How long one attempt may take. @default as the workers say */
  readonly timeoutMs?: number;
  /** The id was chosen by the caller: it is remembered for a while after the job's end (`keepMs`). */
  readonly isNamed?: true;
  /** The trace context of its sender, such as `traceparent`. Released versions put none, and do not read it. */
  readonly trace?: Readonly<Record<string, string>>;
  /** The key under which it was put first. */
  readonly place: string;
  /** What was done of it already, by name: the only part that is written again. */
  readonly steps?: Readonly<Record<string, Step>>;
}

/** A step of a job that is done. */
export interface Step {
  readonly result?: unknown;
}

/**
 * The part of a job that changes with each attempt: stored at the place where the job waits, and in `active` while it runs.
 */
export interface JobRecord {
  readonly failures: number;
  /** How many workers were lost while they ran it. */
  readonly crashes: number;
  /** The slot of its group that it occupies. */
  readonly slot?: number;
  /** The latest error. */
  readonly error?: string;
  /** What attempts have failed with, the oldest first. Released versions put none, and leave these there. */
  readonly errors?: readonly StoredError[];
  /** Why it waits again. */
  readonly because?: 'failed' | 'crashed' | 'returned' | 'retried';
  /** Of a delayed job. Older versions of this library leave it there: see `delayIn`. */
  readonly delay?: Delay;
  /** Of a job that waits for others, and of a dead letter that was one: what for. */
  readonly after?: readonly Prerequisite[];
}

/** A job that another one waits for. */
export interface Prerequisite {
  readonly id: string;
  /** What becomes of the other one if this is not completed. @default 'hold' */
  readonly ifFailed?: IfFailed;
}

/** What happens to the dependents of a job that fails permanently. See `FlowJob.dependentsIfFailed`. */
export type IfFailed = 'hold' | 'fail' | 'run';

/** What an attempt has failed with. */
export interface StoredError {
  readonly attempt: number;
  /** Wall clock, milliseconds since 1970. */
  readonly at: number;
  readonly error?: string;
}

/** What a delayed job waits for, beside the time in its key. */
export interface Delay {
  /** The time in the key for which this was written: with any other one, it is of an earlier delay. */
  readonly until: number;
  /** How long it was to wait; undefined if it waits for a certain time. */
  readonly ms?: number;
  /** Of the job. */
  readonly group?: string;
}

/** What `active` says beside the record: who runs the job, and what its worker was told of the queue. */
export interface JobRun {
  readonly holder: Holder;
  /** By the clock of the worker, milliseconds since 1970. */
  readonly since: number;
  readonly maxCrashes: number;
  readonly groupConcurrency: number;
}

export const freshRecord: JobRecord = { failures: 0, crashes: 0 };

/** Programs of different versions share queues during a rolling deploy as long as this number is the same. */
const version = 1;

export function encode(content: object): string {
  return JSON.stringify({ v: version, ...content });
}

/**
 * What this library has stored there; undefined if another program wrote it.
 *
 * @throws ConflictError if a newer version of this library wrote it
 */
export function decode({ key, value }: KeyValue): object | undefined {
  let content: unknown;
  try {
    content = JSON.parse(toText(value));
  } catch {
    return undefined;
  }
  if (typeof content !== 'object' || content === null || !('v' in content)) return undefined;
  const { v, ...rest } = content;
  if (typeof v !== 'number') return undefined;
  checkFormat(key, v, version);
  return rest;
}

/** undefined if another program wrote it. @throws ConflictError as `decode` */
export function bodyIn(kv: KeyValue | undefined): JobBody | undefined {
  return kv && (decode(kv) as JobBody | undefined);
}

/**
 * The record that is stored in this key; a fresh one if another program has overwritten it.
 *
 * @throws ConflictError as `decode`
 */
export function recordIn(kv: KeyValue): JobRecord {
  return { ...freshRecord, ...decode(kv) };
}

/** Empty if another program has overwritten it. @param kv of `active` @throws ConflictError as `decode` */
export function runIn(kv: KeyValue): Partial<JobRun> {
  return decode(kv) ?? {};
}

/** The number of the next attempt, 1 for the first. */
export function attemptOf({ failures, crashes }: JobRecord): number {
  return failures + crashes + 1;
}
