import type { State } from '../../../../src/queue/model/state.js';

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

export interface Limits {
  readonly groupConcurrency: number;
  readonly maxRunning?: number;
  readonly rate?: { readonly max: number; readonly perMs: number };
}

export interface QueueView {
  readonly limits: Limits;
  readonly isPaused: boolean;
  readonly unfinished: ReadonlyMap<string, Job>;
  readonly completed: ReadonlySet<string>;
  /** The times at which jobs have started, in order. */
  readonly starts: readonly number[];
}

/** Checks whether the documented rules allow an unfinished job to start. */
export function mayStart(job: Job, queue: QueueView, now: number): boolean {
  const { limits, isPaused, unfinished, completed, starts } = queue;
  const { groupConcurrency, maxRunning = Infinity, rate } = limits;
  if (isPaused || now < job.dueAt || now > job.expiresAt) return false;
  const others = [...unfinished.values()].filter((other) => other !== job);
  return (
    job.after.every(({ id, ifFailed }) => !unfinished.has(id) && (completed.has(id) || ifFailed === 'run')) &&
    others.filter(({ group, hasGroupSlot }) => hasGroupSlot && group === job.group).length <
      groupConcurrency &&
    others.filter(({ state }) => state === 'running').length < maxRunning &&
    (!rate || (starts.at(-rate.max) ?? -Infinity) <= now - rate.perMs)
  );
}
