import { CallbackContext } from '../../base/callback-context.js';
import { type Cancellation, whenAborted } from '../../base/cancellation.js';
import { weakMemo } from '../../base/collections.js';
import { durationText } from '../../base/format.js';
import { LinkedList } from '../../base/linked-list.js';
import type { Timer } from '../../base/runtime.js';
import type { QueueContext } from '../model/context.js';
import type { QueueLayout } from '../model/keys.js';
import { type ProfileOptions, WorkerStats } from './worker-stats.js';

/** The shortest time without progress that is reported, and the shortest time between the reports of a queue. */
const hungMs = 3_600_000;

/** The attempts of a queue that have no timeout. They share a timer, because most end within milliseconds. */
interface HungCheck {
  readonly attempts: LinkedList<RunningAttempt>;
  timer: Timer | undefined;
  reportedAt: number;
}

const hungCheckOf = weakMemo<QueueLayout, HungCheck>(() => ({
  attempts: new LinkedList(),
  timer: undefined,
  reportedAt: -Infinity,
}));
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
  readonly id: string;
  readonly group: string | undefined;
  readonly limits: ProfileOptions;
  readonly over: Cancellation;
  #activeAt: number;
  #hasWarned = false;

  /** Calls the handler of these attempts, so that `around` returns those with a group. */
  static run<T>(attempts: readonly (RunningAttempt | undefined)[], handler: () => T): T {
    const grouped = attempts.filter((each): each is RunningAttempt => each?.group !== undefined);
    if (grouped.length === 0) return handler();
    return enclosing.run(() => (grouped.some(({ over }) => !over.aborted) ? grouped : undefined), handler);
  }

  /** Returns the attempts with a group whose handlers enclose the caller. */
  static around(): readonly RunningAttempt[] {
    return enclosing.around().flat();
  }

  constructor(context: QueueContext, { id, group, timeoutMs, limits, over }: AttemptFacts) {
    this.context = context;
    this.id = id;
    this.group = group;
    this.limits = limits;
    this.over = over;
    this.#activeAt = context.client.runtime.now();
    if (timeoutMs < Infinity) return;
    const check = hungCheckOf(context.layout);
    if (check.attempts.isEmpty) RunningAttempt.#checkAfter(context, hungMs);
    const link = check.attempts.add(this);
    whenAborted(over, () => {
      check.attempts.remove(link);
      if (!check.attempts.isEmpty) return;
      check.timer?.cancel();
      check.timer = undefined;
    });
  }

  recordProgress(): void {
    this.#activeAt = this.context.client.runtime.now();
  }

  /** @param problem continues the name of the job */
  warnOnce(problem: string): void {
    const { client, layout } = this.context;
    if (this.#hasWarned) return;
    this.#hasWarned = true;
    client.reporter.warn(`${layout.title}: job ${JSON.stringify(this.id)} ${problem}`);
  }

  static #checkAfter(context: QueueContext, ms: number): void {
    const check = hungCheckOf(context.layout);
    const checkAll = (): void => {
      let nextMs = hungMs;
      for (const link of check.attempts.links()) {
        const remainingMs = link.value.#remainingMs();
        if (remainingMs > 0) nextMs = Math.min(nextMs, Math.ceil(remainingMs));
        else {
          check.attempts.remove(link);
          link.value.#reportHung(check);
        }
      }
      if (!check.attempts.isEmpty) RunningAttempt.#checkAfter(context, nextMs);
    };
    check.timer?.cancel();
    check.timer = context.client.runtime.setTimer(ms, checkAll, { background: true });
  }

  #remainingMs(): number {
    const { longestMs = 0 } = WorkerStats.of(this.context).profile(this.limits);
    return this.#activeAt + Math.max(hungMs, 2 * longestMs) - this.context.client.runtime.now();
  }

  #reportHung(check: HungCheck): void {
    const now = this.context.client.runtime.now();
    if (this.#hasWarned || now - check.reportedAt < hungMs) return;
    check.reportedAt = now;
    this.warnOnce(
      `has made no progress for ${durationText(now - this.#activeAt)}, and keeps its worker's slot until it finishes. ` +
        'Find out what its handler awaits, and cancel the job. Set timeoutMs to stop hung jobs, or call progress() in long ones.',
    );
  }
}
