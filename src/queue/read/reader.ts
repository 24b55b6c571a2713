import type { Rate } from '../../core/rate-tokens/rate.js';
import type { GetOp } from '../../store/model/operations.js';
import type { GetResult, KeyValue } from '../../store/model/results.js';
import type { LimitOverrides } from '../limits/limits.js';
import type { LocateContext } from '../model/locate.js';
import type { Located } from '../model/location.js';
import type { JobBody } from '../model/records.js';
import type { JobState } from '../model/state.js';
import type { CountSlicer, QueueReads } from './count-slicer.js';
import type { Listing, ListItem, ListScope } from './listing.js';
import type { WorkerActivity } from './sample/activity.js';

/** The reads of one queue that depend on how its jobs are stored. Each throws the same errors as `Store.txn`. */
export interface QueueReader {
  /** A small prefix that has keys once the queue has had jobs. */
  readonly usedMark: string;
  /** The prefix under which each group with waiting jobs has a prefix. */
  readonly groups: string;
  /** Finds out whether the queue has a format in which the other reads miss or miscount its jobs. */
  readonly formatCheck: Pending<OtherFormat | undefined>;
  /** Lists up to `limit` jobs. @throws TypeError or RangeError for an invalid cursor, before any I/O */
  list(scope: ListScope, limit: number): Promise<Listing>;
  /** Returns the jobs at the `key` of earlier items, or undefined for those that are known to have moved. */
  relist(keys: readonly string[]): Promise<readonly (ListItem | undefined)[]>;
  /** Counts the jobs up to a cursor. @returns undefined if there are too many */
  countBefore(scope: ListScope & { readonly after: string }): Promise<number | undefined>;
  locate(id: string, closing: LocateContext['client']['closing']): Promise<Located>;
  /** Returns the keys or prefixes that change when a job is written, apart from its bodies and outcomes. */
  keysOf(id: string): readonly GetOp[];
  /** Reads what the workers have of some unfinished jobs. @param bodies the keys of their bodies */
  assignmentsOf(bodies: readonly KeyValue[]): Promise<readonly (Assignment | undefined)[]>;
  /** Returns the reads of the jobs and the limits of some groups. */
  prepareGroups(groups: readonly string[]): Pending<readonly GroupState[]>;
  /** Estimates the bytes that a job needs besides its body. */
  stateBytes(body: KeyValue): number;
  openSampler(): JobSampler;
  openGroupSweep(): GroupSweep;
  /** Only in format 1: checks whether a job was running, by the keys that were deleted with its body. */
  wasRunning?(name: string, deleted: ReadonlySet<string>): boolean;
  /** Only in format 1: the prefix that has keys for a while after a group has had jobs. */
  floorsOf?(group: string): string;
}

export type OtherFormat = 'older' | 'newer';

/** Reads that can share a request with others, and the function that takes their responses. */
export interface Pending<Result> {
  readonly reads: readonly GetOp[];
  readonly finish: (responses: readonly GetResult[]) => Result;
}

export interface Assignment {
  readonly isRunning: boolean;
  /** Changes with the state of the job and with its delivery, but not with its progress. */
  readonly version: string;
  /** The key or prefix of its progress report. */
  readonly progress: GetOp | undefined;
}

export interface GroupState {
  /** The number of its `grouped` jobs. */
  readonly grouped: number;
  /** The number of its `ready` and running jobs. */
  readonly slots: number;
  readonly overrides: LimitOverrides;
  readonly pause: KeyValue | undefined;
  readonly starts: GroupStarts;
}

/** What counts against the rate of a group. */
export interface GroupStarts {
  /** Only in format 1: the `groupRate` of the worker that started the latest job. */
  readonly workerRate?: Rate | undefined;
  isExhausted(rate: Rate): boolean;
  /** Returns the number of `grouped` jobs that the rate would let a worker start now. */
  startable(rate: Rate): number;
}

/** The job that has waited longest, in a queue or in a group. */
export interface Front {
  /** The key of its body, and any others that `isUnmoved` needs. */
  readonly keys: readonly [body: string, ...others: string[]];
  /** Sorts after the `hex16` of the revisions before it started to wait, and before that of all others. */
  readonly position: string;
  /** Checks whether it has waited there since it was enqueued. */
  readonly isUnmoved: (body: JobBody, other: KeyValue | undefined) => boolean;
}

/** Counts the jobs of a queue repeatedly. */
export interface JobSampler {
  readonly slicer: CountSlicer;
  /** Returns the reads of the first phase of a count. */
  reads(): readonly GetOp[];
  /** Returns the `QueueReads.beforeLast` of those reads. */
  beforeLast?(signal: AbortSignal): QueueReads['beforeLast'];
  /** @param results the responses to `reads` */
  prepare(results: readonly GetResult[], moment: Moment): Promise<JobCount> | JobCount;
}

export interface Moment {
  readonly revision: bigint;
  /** The wall-clock time. */
  readonly now: number;
  /** The stored limits of the queue. */
  readonly overrides: LimitOverrides | undefined;
  readonly signal: AbortSignal;
}

export interface JobCount {
  readonly jobs: Readonly<Record<Exclude<JobState, 'running'> | 'dead', number>>;
  /** The number of idle workers. */
  readonly workers: number;
  /** The earliest due time of a delayed job. */
  readonly due: number | undefined;
  /** The oldest ready job. */
  readonly oldest: Front | undefined;
  readonly activity: Pending<WorkerActivity>;
}

/** Finds the groups whose jobs arrived first. The number of reads does not depend on the number of groups. */
export interface GroupSweep {
  /** Visits the next few groups. @returns the oldest job of each group that is kept, at one revision */
  advance(
    signal: AbortSignal,
    paused: ReadonlySet<string>,
  ): Promise<{ readonly fronts: readonly (Front & { readonly group: string })[]; readonly revision: bigint }>;
}

/** The number of groups that a sweep keeps. */
export const maxGroups = 20;
export const lanesPerStep = 200;
/** The first step of a sweep is longer, because `conclave status` makes no second one. */
export const lanesInFirstStep = 2_000;
