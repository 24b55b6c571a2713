import { toText } from '../../base/bytes.js';
import { toDate } from '../../base/runtime.js';
import type { KeyValue } from '../../store/model/results.js';
import { type FailedAttempt, failedAttemptsIn } from '../model/attempts.js';
import { idIn } from '../model/lane.js';
import type { DeadLocation } from '../model/location.js';
import { deadIn, type DeadReason, type DeadRecord } from '../model/records.js';
import { originOf, type ScheduleOrigin } from '../schedule/schedule.js';

/** A job that failed permanently. It does not run again unless you call `deadLetters.retry`. */
export interface DeadLetter extends ScheduleOrigin {
  readonly id: string;
  /** The value as it was enqueued. It is not validated against the queue's schema. */
  readonly value: unknown;
  /** The job's group, if it has one. */
  readonly group?: string;
  /**
   * The reason why the job was dead-lettered:
   *
   * - `failed`: its last attempt failed, or its handler failed it permanently (`fail`, `FailJob`). If `attempts` is 0,
   *   it never ran because of a dependency, which `error` names.
   * - `crashed`: too many workers were lost while running it (`maxCrashes`).
   * - `expired`: it was waiting for an attempt at `expiresAt`.
   * - `unreadable`: the worker's schema rejected its value on the last attempt, or another application
   *   overwrote the job.
   */
  readonly reason: DeadReason;
  /** The most recent error. */
  readonly error: string | undefined;
  /**
   * The error of each failed attempt, oldest first. If there are more than ten, or they are long, entries in
   * the middle are omitted. Attempts by workers whose Conclave version does not record errors are also
   * missing. `attempts` counts every attempt.
   */
  readonly errors: readonly FailedAttempt[];
  /** The number of attempts, including those whose worker was lost. */
  readonly attempts: number;
  /**
   * The time the job was enqueued, by the clock of the enqueuing process. It is the Unix epoch if the job is
   * unreadable.
   */
  readonly enqueuedAt: Date;
  /**
   * The time the job was dead-lettered, by the clock of the process that did so. It is the Unix epoch if the
   * job is unreadable.
   */
  readonly diedAt: Date;
}

/**
 * A dead-letter job of a queue whose values have a type. Check that `reason` is not `unreadable` before you use
 * `value`, because an unreadable job can have any value.
 */
export type DeadLetterOf<Value> = DeadLetter & (ReadableDeadLetter<Value> | UnreadableDeadLetter);

/** The fields of a dead letter whose value has the queue's type. */
export interface ReadableDeadLetter<Value> {
  readonly reason: Exclude<DeadReason, 'unreadable'>;
  readonly value: Value;
}

/** The fields of a dead letter whose value may have any type. */
export interface UnreadableDeadLetter {
  readonly reason: 'unreadable';
}

const foreignError = "the job's data was written by another application";

/** Decodes a dead letter. Never throws, so that a list also shows the ones that are unreadable. */
export function letterIn(kv: KeyValue): DeadLetter {
  const id = idIn(toText(kv.key));
  try {
    const dead = deadIn(kv);
    return dead ? readable(id, dead) : unreadable(id, toText(kv.value), foreignError);
  } catch (cause) {
    return unreadable(id, toText(kv.value), String(cause));
  }
}

/** Describes a dead letter that was located. */
export function letterAt({ id, letter }: DeadLocation): DeadLetter {
  return letter ? readable(id, letter) : unreadable(id, undefined, foreignError);
}

function unreadable(id: string, value: unknown, error: string): DeadLetter {
  const epoch = { enqueuedAt: toDate(0), diedAt: toDate(0) };
  return { id, value, reason: 'unreadable', error, errors: [], attempts: 0, ...epoch };
}

function readable(id: string, { body, record, reason, at }: DeadRecord): DeadLetter {
  return {
    id,
    value: body.value,
    ...(body.group !== undefined && { group: body.group }),
    ...originOf(id, body),
    reason,
    error: record.error,
    errors: failedAttemptsIn(record),
    attempts: record.failures + record.crashes,
    enqueuedAt: toDate(body.enqueuedAt),
    diedAt: toDate(at),
  };
}
