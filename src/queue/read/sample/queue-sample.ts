import type { LimitOverrides } from '../../limits/limits.js';
import type { VersionedPause } from '../../limits/pause.js';
import type { AwaitingRecord } from '../../model/awaiting.js';
import type { JobState } from '../../model/state.js';
import type { QueueId } from '../queue-id.js';
import type { WorkerActivity } from './activity.js';
import type { AheadSchedule } from './ahead-schedules.js';
import type { BlockedSchedule } from './blocked-schedules.js';
import type { IndexedDeadLetters } from './dead-letter-index.js';
import type { JobGroups } from './job-groups.js';
import type { PausedGroup } from './paused-groups.js';
import type { PerMinute } from './rates.js';
import type { stored } from './stored.js';
import type { DefaultLimits, Durations } from './worker-statistics.js';

/** What is known about a queue. Times are wall-clock milliseconds since the Unix epoch. */
export interface QueueSample extends QueueId {
  readonly kind: 'queue';
  /** When it was read. Ages are measured up to this time, because a slow etcd is polled rarely. */
  readonly countedAt: number;
  readonly jobs: JobCounts;
  /** The number of processes that are waiting for a job. */
  readonly idleWorkers: number;
  /** The number of live processes that can run maintenance, because they have claimed or scheduled a job. */
  readonly maintainers: number;
  readonly schedules: number;
  /** Oldest job first. */
  readonly blockedSchedules: readonly BlockedSchedule[];
  readonly aheadSchedules: readonly AheadSchedule[];
  /** One record for each deadlocked job group. */
  readonly groupDeadlocks: readonly AwaitingRecord[];
  readonly paused: VersionedPause | undefined;
  /** If this is undefined, no group has a stored limit or a pause either. */
  readonly overrides: LimitOverrides | undefined;
  readonly defaults: DefaultLimits;
  readonly groups: JobGroups;
  /** See `PausedGroups.current`. */
  readonly pausedGroups: readonly PausedGroup[];
  /** See `PostponedJobs.since`. */
  readonly postponedSince: number | undefined;
  readonly completions: Completions;
  /** When the oldest ready job became ready. */
  readonly oldestSince: number | undefined;
  /** When that job was enqueued, which is earlier if it was delayed or retried. */
  readonly oldestEnqueuedAt: number | undefined;
  /** When the first delayed job is due. */
  readonly due: number | undefined;
  readonly perMinute: PerMinute | undefined;
  /** For how long every count has found ready or grouped jobs, and no worker. */
  readonly unattendedMs: number;
  readonly activity: WorkerActivity;
  readonly durations: Durations | undefined;
  /** Whether a job was seen completing after the last failure, which the workers may not have reported yet. */
  readonly hasRecovered: boolean;
  readonly deadLetters: IndexedDeadLetters;
  /** `finished` has the encoded ids of the jobs that finished last. */
  readonly [stored]: { readonly finished: readonly string[] };
  /** What happened since the previous count. Undefined for the first count. */
  readonly interval: Interval | undefined;
}

export type JobCounts = Readonly<Record<JobState | 'dead', number>>;

/** The jobs that were seen completing. */
export interface Completions {
  /** Their number in about the last five minutes, or 0 if there were none in that time. */
  readonly recent: number;
  /** For how long the queue was watched without seeing one. */
  readonly noneForMs: number;
}

export interface Interval {
  readonly from: number;
  readonly to: number;
  /** Undefined if the queue is not watched. */
  readonly completed: number | undefined;
  readonly failed: number;
}

/** A longer time between two counts is an outage, and is left as a gap in the charts. */
export const maxIntervalMs = 60_000;

/** Returns the number of jobs that only need a worker, or a slot in their group. */
export function backlogOf({ jobs }: Pick<QueueSample, 'jobs'>): number {
  return jobs.ready + jobs.grouped;
}
