import { CallbackContext } from '../../base/callback-context.js';
import { type Cancellation, whenAborted } from '../../base/cancellation.js';
import { weakMemo } from '../../base/collections.js';
import { durationText } from '../../base/format.js';
import type { Timer } from '../../base/runtime.js';
import type { QueueContext } from '../model/context.js';
import type { QueueLayout } from '../model/keys.js';
import { type ProfileOptions, WorkerStats } from './worker-stats.js';

/** The shortest time without progress that is reported, and the shortest time between the reports of a queue. */
const hungMs = 3_600_000;

const latestReportOf = weakMemo<QueueLayout, { at: number }>(() => ({ at: -Infinity }));
const enclosing = new CallbackContext<readonly RunningAttempt[]>();

interface AttemptFacts {
  readonly id: string;
  readonly group: string | undefined;
  readonly timeoutMs: number;
  readonly limits: ProfileOptions;
  /** Aborts when the job is lost or its settlement starts. */
  readonly over: Cancellation;
}

/** An attempt that has started in this process. It warns once if it is stuck, because no error would show that. */
export class RunningAttempt {
  readonly context: QueueContext;
  readonly job: AttemptFacts;
  #activeAt: number;
  #timer: Timer | undefined;
  #hasWarned = false;

  /** Calls the handler of these attempts, so that `around` returns those with a group. */
  static run<T>(attempts: readonly (RunningAttempt | undefined)[], handler: () => T): T {
    const grouped = attempts.filter((each): each is RunningAttempt => each?.job.group !== undefined);
    if (grouped.length === 0) return handler();
    return enclosing.run(() => (grouped.some(({ job }) => !job.over.aborted) ? grouped : undefined), handler);
  }

  /** Returns the attempts with a group whose handlers enclose the caller. */
  static around(): readonly RunningAttempt[] {
    return enclosing.around().flat();
  }

  constructor(context: QueueContext, job: AttemptFacts) {
    this.context = context;
    this.job = job;
    this.#activeAt = context.client.runtime.now();
    if (job.timeoutMs < Infinity) return;
    this.#checkAfter(hungMs);
    whenAborted(job.over, () => this.#timer?.cancel());
  }

  recordProgress(): void {
    this.#activeAt = this.context.client.runtime.now();
  }

  /** @param problem continues the name of the job */
  warnOnce(problem: string): void {
    const { client, layout } = this.context;
    if (this.#hasWarned) return;
    this.#hasWarned = true;
    client.reporter.warn(`${layout.title}: job ${JSON.stringify(this.job.id)} ${problem}`);
  }

  #checkAfter(ms: number): void {
    this.#timer = this.context.client.runtime.setTimer(ms, () => this.#check(), { background: true });
  }

  #check(): void {
    const now = this.context.client.runtime.now();
    const idleMs = now - this.#activeAt;
    const { longestMs = 0 } = WorkerStats.of(this.context).profile(this.job.limits);
    const remainingMs = Math.max(hungMs, 2 * longestMs) - idleMs;
    if (remainingMs > 0) return this.#checkAfter(Math.ceil(remainingMs));
    const latest = latestReportOf(this.context.layout);
    if (this.#hasWarned || now - latest.at < hungMs) return;
    latest.at = now;
    this.warnOnce(
      `has made no progress for ${durationText(idleMs)}, and keeps its worker's slot until it finishes. ` +
        'Find out what its handler awaits, and cancel the job. Set timeoutMs to stop hung jobs, or call progress() in long ones.',
    );
  }
}
