import { toText } from '../../base/bytes.js';
import { get, type GetOp, prefix } from '../../store/model/operations.js';
import type { GetResult } from '../../store/model/results.js';
import { priorities, type QueueLayout } from '../model/keys.js';
import type { WaitingState } from '../model/state.js';

/** What etcd can count without transferring a value. */
export interface Counts {
  readonly jobs: Readonly<Record<WaitingState | 'dead', number>>;
  /** The number of idle workers. */
  readonly workers: number;
  /** The key of the first job in each ready lane that has one. */
  readonly firstReady: readonly string[];
  /** The earliest due time of a delayed job. */
  readonly due: number | undefined;
}

export function countReads(layout: QueueLayout): readonly GetOp[] {
  const counted = [layout.grouped, layout.held, layout.dead, layout.waiting];
  const ordered = [layout.delayed, ...priorities.map((priority) => layout.ready.lane(priority).prefix)];
  return [
    ...counted.map((start) => get(prefix(start), { countOnly: true })),
    ...ordered.map((start) => get(prefix(start), { limit: 1, keysOnly: true })),
  ];
}

/** @param results the responses to `countReads` */
export function countsIn(layout: QueueLayout, results: readonly GetResult[]): Counts {
  const [grouped = 0, held = 0, dead = 0, workers = 0, delayed = 0, ...lanes] = results.map(
    ({ count }) => count,
  );
  const [firstDelayed, ...firstReady] = results.slice(4).map(({ kvs }) => kvs[0] && toText(kvs[0].key));
  return {
    jobs: { ready: lanes.reduce((sum, count) => sum + count, 0), delayed, grouped, held, dead },
    workers,
    firstReady: firstReady.filter((key) => key !== undefined),
    due: firstDelayed === undefined ? undefined : layout.dueIn(firstDelayed),
  };
}
