import type { NextRun, OutcomeLocation, RunningLocation, WaitingLocation } from '../model/location.js';
import { type JobSummary, resultIn, type StoredResult } from '../model/records.js';
import { jobVersion, nextRunVersion, type Versioned } from '../model/version.js';
import type { DeadLetter } from './dead-letter.js';
import { infoOf, type JobInfo, nextRunInfo } from './job-info.js';

/** A job in any state, with everything that is retained about it. An outcome has no version. */
export type StoredJob = (JobInfo | (DeadLetter & { readonly state: 'dead' }) | Outcome) & Partial<Versioned>;

/** What is retained of a completed or canceled job. Times are milliseconds since the Unix epoch. */
export interface Outcome extends JobSummary, StoredResult {
  readonly id: string;
  readonly state: 'completed' | 'cancelled';
  readonly finishedAt?: number | undefined;
}

export function unfinishedJobOf(location: WaitingLocation | RunningLocation): StoredJob {
  return { ...infoOf(location), version: jobVersion(location) };
}

export function nextRunOf(id: string, nextRun: NextRun): StoredJob {
  return { ...nextRunInfo(id, nextRun), version: nextRunVersion(nextRun) };
}

export function outcomeOf(location: OutcomeLocation): Outcome {
  const { id, state, group, attempts, enqueuedAt, finishedAt } = location;
  return { id, state, group, attempts, enqueuedAt, finishedAt, ...resultIn(location) };
}
