/** Decodes the schedules of a queue, as docs/reference/keys.md describes them, without the library's code. */
import type { JobHistory } from '../jobs/job-history.js';
import type { Payload } from '../jobs/payload.js';

export interface StoredSchedule {
  /** A cron expression must have only a step of seconds, which divides 60. */
  readonly timing: { readonly everyMs: number } | { readonly cron: string };
  readonly catchUp: string;
  readonly overlap?: string;
  readonly set?: string;
  readonly job: { readonly value: Payload };
  readonly since: number;
  readonly upTo: number;
}

/** What one transaction did to one schedule. */
export interface ScheduleWrite {
  readonly name: string;
  readonly revision: number;
  readonly at: number;
  /** Distinguishes the schedules that had this name at different times. */
  readonly createRevision: number;
  /** Undefined if the schedule was deleted. */
  readonly schedule: StoredSchedule | undefined;
  readonly previous: ScheduleWrite | undefined;
}

export function scheduleWritesOf({ changes, prefix }: JobHistory): ScheduleWrite[] {
  const start = `${prefix}schedule/`;
  const writes: ScheduleWrite[] = [];
  for (const { key, type, value, revision, at, createRevision } of changes) {
    if (!key.startsWith(start)) continue;
    const name = decodeURIComponent(key.slice(start.length));
    const schedule = type === 'put' ? (JSON.parse(value) as StoredSchedule) : undefined;
    const previous = writes.findLast((write) => write.name === name);
    writes.push({ name, revision, at, createRevision, schedule, previous });
  }
  return writes;
}

/** Returns the occurrences of a schedule after its `upTo`, up to and including a wall-clock time. */
export function occurrencesUntil({ timing, since, upTo }: StoredSchedule, end: number): number[] {
  const [origin, periodMs] =
    'everyMs' in timing ? [since, timing.everyMs] : [0, 1_000 * Number.parseInt(timing.cron.slice(2))];
  const count = (time: number): number => Math.floor((time - origin) / periodMs);
  return Array.from(
    { length: count(end) - count(upTo) },
    (_, i) => origin + (count(upTo) + i + 1) * periodMs,
  );
}
