import { isoTime } from '../../base/runtime.js';
import { backlogOf, type Interval, maxIntervalMs, type QueueSample } from '../../queue/read/index.js';
import { idOf } from './resource-id.js';
import type { History, ResourceId } from './views.js';

/** The charts cover 30 minutes. */
const stepMs = 5_000;
const maxSteps = 360;
/** A gap at the end is omitted if it is this short, because the next poll will fill it. */
const maxPendingSteps = maxIntervalMs / stepMs;

/** What one queue did in one step. The times are the observed parts of the step. */
interface Step {
  observedMs: number;
  watchedMs: number;
  completed: number;
  failed: number;
  backlog: number;
}

interface Series {
  /** By the number of steps since the Unix epoch, in ascending order. */
  readonly steps: Map<number, Step>;
  recordedTo: number;
}

/** The recent throughput, failures and backlog of each queue, in the memory of this process. */
export class Histories {
  readonly #series = new Map<string, Series>();

  /** Adds the latest interval of each queue, unless it was added before. */
  record(queues: readonly QueueSample[], now: number): void {
    for (const queue of queues) {
      const { interval } = queue;
      const id = idOf(queue);
      const series = this.#series.getOrInsertComputed(id, () => ({
        steps: new Map<number, Step>(),
        recordedTo: NaN,
      }));
      if (!interval || interval.to === series.recordedTo) continue;
      series.recordedTo = interval.to;
      spread(interval, backlogOf(queue), series.steps);
    }
    const first = firstStepAt(now);
    for (const [id, { steps }] of this.#series) {
      for (const index of steps.keys()) if (index >= first || !steps.delete(index)) break;
      if (steps.size === 0) this.#series.delete(id);
    }
  }

  /** Returns the sum of the queues, from their first observed step. */
  sum(queues: readonly ResourceId[], now: number): History {
    const first = firstStepAt(now);
    const empty = (): (number | null)[] => Array.from({ length: maxSteps }, () => null);
    const completed = empty();
    const failed = empty();
    const backlog = empty();
    for (const queue of queues)
      for (const [index, step] of this.#series.get(idOf(queue))?.steps ?? []) {
        const i = index - first;
        if (i < 0 || i >= maxSteps) continue;
        if (step.watchedMs > 0)
          completed[i] = (completed[i] ?? 0) + (step.completed * 60_000) / step.watchedMs;
        failed[i] = (failed[i] ?? 0) + (step.failed * 60_000) / step.observedMs;
        backlog[i] = (backlog[i] ?? 0) + step.backlog;
      }
    const end = backlog.findLastIndex(isObserved) + 1;
    const from = Math.max(0, backlog.findIndex(isObserved));
    const to = end > 0 && maxSteps - end > maxPendingSteps ? maxSteps : end;
    const shown = (values: readonly (number | null)[]): (number | null)[] =>
      values.slice(from, to).map((value) => value && Math.round(value * 10) / 10);
    return {
      start: isoTime((first + (to === 0 ? maxSteps - 1 : from)) * stepMs),
      stepMs,
      completed: shown(completed),
      failed: shown(failed),
      backlog: shown(backlog),
    };
  }
}

function isObserved(value: number | null): boolean {
  return value !== null;
}

/** The step in progress is not shown, because a rate over a fraction of it would be erratic. */
function firstStepAt(now: number): number {
  return Math.floor(now / stepMs) - maxSteps;
}

/** Divides the jobs of an interval among the steps that it overlaps. */
function spread({ from, to, completed, failed }: Interval, backlog: number, steps: Map<number, Step>): void {
  for (let index = Math.floor(from / stepMs); index * stepMs < to; index++) {
    const ms = Math.min(to, (index + 1) * stepMs) - Math.max(from, index * stepMs);
    const share = ms / (to - from);
    const step = steps.getOrInsertComputed(index, () => ({
      observedMs: 0,
      watchedMs: 0,
      completed: 0,
      failed: 0,
      backlog,
    }));
    step.observedMs += ms;
    step.watchedMs += completed === undefined ? 0 : ms;
    step.completed += (completed ?? 0) * share;
    step.failed += failed * share;
    step.backlog = backlog;
  }
}
