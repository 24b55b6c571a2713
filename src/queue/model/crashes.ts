import type { WorkerLosses, JobRecord, JobRun } from './records.js';

type OrphanRecord = JobRecord & Partial<JobRun>;

export const defaultMaxCrashes = 3;
/** After this many losses in a row, each counts, in case the job itself causes the outages or shutdowns. */
const maxExempt = 20;
/** The number of recent losses that can still become exempt. */
const maxSessions = 5;
/** How long a job remains a suspect after its crash. */
export const suspectMs = 600_000;

/** Returns the number of a job's lost workers that count toward `maxCrashes`. */
export function crashCount({ crashes, losses }: JobRecord): number {
  return Math.max(0, crashes - (losses?.exempt ?? 0));
}

/** The crashes of a job that count toward `maxCrashes`, and the wall-clock time of the latest. */
export interface Crashes {
  readonly count: number;
  readonly at: number;
}

/** Returns undefined if no crash counts. A stored record may have the time only in `errors`, or not at all. */
export function crashesIn(record: JobRecord): Crashes | undefined {
  const count = crashCount(record);
  return count > 0 ? { count, at: record.losses?.at ?? record.errors?.at(-1)?.at ?? 0 } : undefined;
}

/** Checks whether a job has to run alone, because it has crashed and its next crash would dead-letter it. */
export function isSuspect(crashes: Crashes | undefined, maxCrashes: number, now: number): boolean {
  return crashes !== undefined && crashes.count >= crashLimit(crashes, maxCrashes, now) - 1;
}

/** Returns the count that dead-letters a job. A suspect that has run out of time is allowed one more crash. */
export function crashLimit(crashes: Crashes | undefined, maxCrashes: number, now: number): number {
  return crashes && now - crashes.at >= suspectMs ? maxCrashes + 1 : maxCrashes;
}

/** Resets the count, because the job has run without a crash. */
export function afterHealthyRun({ crashes }: JobRecord): WorkerLosses | undefined {
  return crashes > 0 ? { exempt: crashes } : undefined;
}

/** Returns the lost sessions of an orphan whose interruption markers would lower its count. */
export function lostSessions(record: OrphanRecord): readonly string[] {
  const { losses, session } = record;
  return (losses?.streak ?? 0) >= maxExempt
    ? []
    : [...(losses?.sessions ?? []), ...(session ? [session] : [])];
}

/** Adds the lost worker of an orphan, and applies the markers, including those that came too late before. */
export function afterLoss(
  record: OrphanRecord,
  interrupted: ReadonlySet<string>,
  at: number,
): Required<WorkerLosses> {
  const lost = lostSessions(record);
  const counted = lost.filter((session) => !interrupted.has(session));
  const exempt = record.crashes - crashCount(record) + lost.length - counted.length;
  return { exempt, at, streak: (record.losses?.streak ?? 0) + 1, sessions: counted.slice(-maxSessions) };
}
