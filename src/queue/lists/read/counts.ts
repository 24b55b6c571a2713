import { get, type GetOp, prefix } from '../../../store/model/operations.js';
import type { GetResult } from '../../../store/model/results.js';
import type { JobCount } from '../../read/reader.js';
import type { ListKeys } from '../keys.js';

export function countReads({ layout, grouped }: ListKeys): readonly GetOp[] {
  const starts = [layout.jobs, grouped, layout.held, layout.nextRuns, layout.dead];
  return starts.map((start) => get(prefix(start), { countOnly: true }));
}

/**
 * Counts the bodies that are in no other state as `ready`, because only the value of a list has its number of jobs.
 *
 * @param results the responses to `countReads`
 */
export function countsIn(
  results: readonly GetResult[],
  { delayed, running }: Record<'delayed' | 'running', number>,
): JobCount['jobs'] {
  const [bodies = 0, grouped = 0, held = 0, nextRuns = 0, dead = 0] = results.map(({ count }) => count);
  const ready = Math.max(0, bodies - grouped - delayed - (held - nextRuns) - running);
  return { ready, delayed, grouped, held, dead };
}
