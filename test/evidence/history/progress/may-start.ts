import type { State } from '../../../../src/queue/model/state.js';
import type { Rate, Scope } from '../limits/stored-limits.js';

/** A job, a pending next run, or the next occurrence of a schedule. Times are on the wall clock. */
export interface Job {
  readonly state: State | 'scheduled';
  readonly dueAt: number;
  readonly expiresAt: number;
  readonly group: string | undefined;
  /** Whether the job counts toward `groupConcurrency`. */
  readonly hasGroupSlot: boolean;
  readonly after: readonly { readonly id: string; readonly ifFailed?: string }[];
}

/** The limits of a queue or group at one time. */
export interface ScopeView {
  readonly concurrency: number;
  readonly rate?: Rate | undefined;
  readonly pausedUntil?: number | undefined;
  /** The times at which jobs have started, in order. */
  readonly starts: readonly number[];
}

export interface QueueView {
  readonly unfinished: ReadonlyMap<string, Job>;
  readonly completed: ReadonlySet<string>;
  readonly limitsOf: (scope: Scope) => ScopeView;
  /** The tokens of the queue's rate whose jobs are claimed but have not started, as in a batch that is filling. */
  readonly reservedTokens: number;
}

/** Checks whether the documented rules allow an unfinished job to start. */
export function mayStart(job: Job, queue: QueueView, now: number): boolean {
  const { unfinished, completed, limitsOf, reservedTokens } = queue;
  if (now < job.dueAt || now > job.expiresAt) return false;
  const others = [...unfinished.values()].filter((other) => other !== job);
  const running = others.filter(({ state }) => state === 'running');
  // Ready jobs must not excuse each other, as they would after the limit was lowered.
  const ahead = others.filter(
    ({ group, hasGroupSlot, state }) =>
      hasGroupSlot && group === job.group && (state !== 'ready' || job.state !== 'ready'),
  );
  const admitted = ahead.filter(({ state }) => state !== 'running');
  return (
    job.after.every(({ id, ifFailed }) => !unfinished.has(id) && (completed.has(id) || ifFailed === 'run')) &&
    hasRoom(
      limitsOf(undefined),
      { jobs: running.length, tokens: job.state === 'running' ? 0 : reservedTokens },
      now,
    ) &&
    (job.group === undefined ||
      hasRoom(limitsOf(job.group), { jobs: ahead.length, tokens: admitted.length }, now))
  );
}

/** @param taken the jobs that count toward the concurrency, and the tokens that are reserved */
function hasRoom(
  { concurrency, rate, pausedUntil = 0, starts }: ScopeView,
  taken: { readonly jobs: number; readonly tokens: number },
  now: number,
): boolean {
  if (now < pausedUntil || taken.jobs >= concurrency) return false;
  if (!rate) return true;
  const tokens = rate.max - taken.tokens;
  return tokens > 0 && (starts.at(-tokens) ?? -Infinity) <= now - rate.perMs;
}
