import type { Blame, JobRecord, JobRun } from './records.js';

type OrphanRecord = JobRecord & Partial<JobRun>;

/** After this many lost workers, every loss counts, in case the job itself causes the outages or shutdowns. */
const maxExcused = 100;
/** The number of recent losses that can still be excused. */
const maxSessions = 5;
/** How long a job remains a suspect after its crash. */
const suspectMs = 600_000;

/** Returns the number of a job's lost workers that count toward `maxCrashes`. */
export function crashCount({ crashes, blame }: JobRecord): number {
  return Math.max(0, crashes - (blame?.forgiven ?? 0));
}

/** Checks whether a job has crashed, and its next crash reaches `maxCrashes`. */
export function isOnLastCrash(record: JobRecord, maxCrashes: number): boolean {
  return crashCount(record) >= Math.max(1, maxCrashes - 1);
}

/**
 * Checks whether a job has to run alone. The time limit doubles each time that the job was spared because it
 * had not got its turn.
 */
export function isSuspect(record: JobRecord, maxCrashes: number, now: number): boolean {
  if (!isOnLastCrash(record, maxCrashes)) return false;
  return now < (record.blame?.at ?? now) + suspectMs * 2 ** (crashCount(record) + 1 - maxCrashes);
}

/** Resets the count, because the job has run without a crash. */
export function afterHealthyRun({ crashes }: JobRecord): Blame | undefined {
  return crashes > 0 ? { forgiven: crashes } : undefined;
}

/** Returns the lost sessions of an orphan whose excuses would lower its count. */
export function lostSessions(record: OrphanRecord): readonly string[] {
  const { crashes, blame, session } = record;
  return crashes >= maxExcused ? [] : [...(blame?.sessions ?? []), ...(session ? [session] : [])];
}

/** Adds the lost worker of an orphan, and applies the excuses, including those that came too late before. */
export function afterLoss(record: OrphanRecord, excused: ReadonlySet<string>, at: number): Blame {
  const lost = lostSessions(record);
  const blamed = lost.filter((session) => !excused.has(session));
  const forgiven = record.crashes - crashCount(record) + lost.length - blamed.length;
  return { forgiven, at, sessions: blamed.slice(-maxSessions) };
}
