import { get, type GetOp, prefix } from '../../../store/model/operations.js';
import type { GetResult } from '../../../store/model/results.js';
import type { JobCount } from '../../read/reader.js';
import type { ListKeys } from '../keys.js';

/** Returns the counts of all but the bodies, with their first keys. @param maxDelayed how many of `delayed/` to read */
export function countReads({ layout, delayed, grouped }: ListKeys, maxDelayed = 1): readonly GetOp[] {
  const firstKey = { limit: 1, keysOnly: true };
  return [
    get(prefix(delayed), { limit: maxDelayed }),
    get(prefix(grouped), { limit: 1 }),
    get(prefix(layout.held), firstKey),
    get(prefix(layout.nextRuns), { countOnly: true }),
    get(prefix(layout.dead), firstKey),
  ];
}

export function bodyCount({ layout }: ListKeys): GetOp {
  return get(prefix(layout.jobs), { countOnly: true });
}

/**
 * Counts the bodies that are in no other state as `ready`, because only the value of a list has its number of jobs.
 *
 * @param results the responses to `countReads`
 */
export function countsIn(
  results: readonly GetResult[],
  { bodies, running }: Record<'bodies' | 'running', number>,
): JobCount['jobs'] {
  const [delayed = 0, grouped = 0, held = 0, nextRuns = 0, dead = 0] = results.map(({ count }) => count);
  const ready = Math.max(0, bodies - grouped - delayed - (held - nextRuns) - running);
  return { ready, delayed, grouped, held, dead };
}
