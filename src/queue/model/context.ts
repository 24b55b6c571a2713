import type { Wait } from '../../base/wait.js';
import type { ClientContext } from '../../core/context/client-context.js';
import type { Rate } from '../../core/rate-tokens/rate.js';
import type { TokenSupply } from '../../core/rate-tokens/token-supply.js';
import type { ReleaseMessage } from '../../core/session/release-message.js';
import type { GetOp, KeyRange, Op } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import type { Move } from './batch.js';
import type { IntakePlan, RoutedJob } from './intake.js';
import type { ChangeDecoder, JobChanges, MovedTo } from './job-changes.js';
import type { JobTypes } from './job-types.js';
import type { QueueLayout } from './keys.js';
import type {
  AtRevision,
  DeadLocation,
  JobLocation,
  Located,
  LocateOptions,
  RunningLocation,
  WaitingLocation,
} from './location.js';
import type { PreparedJob } from './prepared-job.js';
import type { QueueState } from './queue-state.js';
import type { RecentStamp } from './recent-list.js';
import type { RecentWriter } from './recent-writer.js';
import type { Dependency, Routing } from './records.js';
import type { QueueRetention } from './retention.js';
import type { Transition } from './transition.js';

/** The dependencies that all components of one queue share. */
export interface QueueContext {
  readonly client: ClientContext;
  readonly layout: QueueLayout;
  readonly form: StoredForm;
  readonly retention: QueueRetention;
  readonly keepDeadMs: number;
  /** Set if the queue has `keepRecent`. */
  readonly recent?: RecentWriter | undefined;
  readonly types?: JobTypes | undefined;
}

/** The reads and edits that depend on how jobs are stored. A location must come from the same form's `locate`. */
export interface StoredForm {
  /**
   * Gives new jobs their final ids, unless the format keeps those that they have.
   *
   * @param sequence the same object for all jobs that may share a transaction
   */
  identify?(context: QueueContext, jobs: readonly PreparedJob[], sequence: object): readonly PreparedJob[];
  /** Set if queues of an earlier format have to be converted. */
  readonly migration?: Migration;
  planIntake(client: ClientContext, jobs: readonly RoutedJob[]): IntakePlan;
  /**
   * Finds a job at one revision, with its body and its pending next run.
   *
   * @throws TypeError or RangeError for an invalid id, before any I/O
   * @throws ConflictError if a newer version of Conclave wrote the job
   */
  locate(context: QueueContext, id: string, options?: LocateOptions): Promise<Located>;
  /** Returns a function that reads the state of the queue or of one group, and that may be called repeatedly. */
  inspector(context: QueueContext, group: string | undefined): (signal?: AbortSignal) => Promise<QueueState>;
  /** Returns the move that cancels a waiting job. @param end undefined if the move must only delete */
  cancelWaiting(context: QueueContext, from: WaitingLocation, end: CancelledEnd | undefined): Move;
  /**
   * Rewrites a waiting job exactly once, and moves it if its due time, priority or group requires that. The job
   * keeps its dependencies.
   *
   * @returns the groups that may now have a free slot and a waiting job, or undefined if the job has changed
   *   since it was located
   */
  rewriteWaiting(
    context: QueueContext,
    found: AtRevision<WaitingLocation>,
    rewrite: Rewrite,
    wait: Wait,
  ): Promise<readonly string[] | undefined>;
  /** Returns the move that stores the next run of a job while that is still running. */
  setNextRun(
    context: QueueContext,
    found: AtRevision<RunningLocation>,
    nextRun: NonNullable<Transition['nextRun']>,
  ): Move;
  /** Returns the operations that accompany a change of a limit or pause. @param deletesKey it is sure to delete one */
  limitOps?(layout: QueueLayout, deletesKey: boolean): readonly Op[];
  /** Called after a limit was stored. */
  announceLimits?(context: QueueContext): void;
  /** Set if workers apply the rate of the queue themselves. */
  queueTokens?(context: QueueContext, rate: Rate): TokenSupply;
  lanesOf(layout: QueueLayout): ReadyLanes;
  afterCancel?(context: QueueContext, from: WaitingLocation): void;
  /** Marks a running job as canceled, and notifies its worker. @returns false if the job has changed */
  requestStop(context: QueueContext, found: AtRevision<RunningLocation>, wait: Wait): Promise<boolean>;
  /** Takes a job from its worker. @returns false if no worker is running it */
  forceRelease(
    context: QueueContext,
    job: { id: string; message: ReleaseMessage },
    wait: Wait,
  ): Promise<boolean>;
  /** Returns dead letters to the queue atomically. @returns false if something has changed since it was read */
  retryDead(context: QueueContext, jobs: readonly RetriedJob[], signal: AbortSignal): Promise<boolean>;
  changeDecoder(context: QueueContext, signal: AbortSignal): ChangeDecoder;
  /** Returns how to find out whether a job was running until a revision deleted its body. */
  lastState(context: QueueContext, id: string, revision: bigint): LastState;
  /**
   * Yields a job's progress reports until it moves, and then where it went. It omits that if a change can no longer be
   * read. A job that has finished must have a pending next run.
   */
  untilMoved(
    context: QueueContext,
    from: AtRevision<JobLocation>,
    signal: AbortSignal,
  ): AsyncGenerator<KeyValue | AtRevision<MovedTo>, void, undefined>;
}

/** See `lists/migration/migration.ts`. `locate` and `inspector` convert a queue themselves. */
interface Migration {
  converting<T>(context: QueueContext, read: () => Promise<T>, signal: AbortSignal | undefined): Promise<T>;
  convertIfOld(context: QueueContext, signal: AbortSignal | undefined): Promise<boolean>;
  untilConverted(context: QueueContext, signal: AbortSignal): Promise<void>;
  warnOfWait(context: QueueContext, error: unknown): void;
}

/** The keys that are written when ungrouped jobs become ready. */
interface ReadyLanes {
  /** Returns undefined for the highest priority. */
  above(priority: number): KeyRange | undefined;
  priorityIn(key: string): number;
}

/** A `replace` or `change` of a waiting job. */
export interface Rewrite extends Pick<Transition, 'cause' | 'body' | 'update'> {
  /** The job's priority and group afterward. */
  readonly routing: Routing;
  /** The new due time, or undefined to keep the current one. */
  readonly runAt: number | undefined;
  readonly delayMs: number | undefined;
}

export interface LastState {
  readonly reads: readonly GetOp[];
  /** @param found the first key of each read @returns undefined if it is unknown */
  decide(
    body: KeyValue,
    found: readonly (KeyValue | undefined)[],
    signal: AbortSignal,
  ): Promise<JobChanges['left']> | JobChanges['left'];
}

/** What is retained of a job that is canceled while it waits. */
export interface CancelledEnd {
  readonly at: number;
  readonly lease: bigint | undefined;
  readonly recent: RecentStamp | undefined;
}

export interface RetriedJob {
  readonly from: DeadLocation;
  /** Reads the dependencies that it has to wait for. */
  readonly readUnresolved: () => Promise<readonly Dependency[]>;
}
