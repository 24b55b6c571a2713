import { compare, type Compare, get } from '../../store/model/operations.js';
import { readTogether } from '../../store/read/read-together.js';
import type { QueueContext } from './context.js';
import type { QueueLayout } from './keys.js';
import { deadAt, type JobLocation, outcomeAt } from './location.js';

/** What a dependent needs to know about a job, without its value, options or errors. */
export interface Progress {
  readonly revision: bigint;
  /** The job is waiting or running. */
  readonly isQueued: boolean;
  /** The job is waiting or running, or it has a pending next run. */
  readonly isUnfinished: boolean;
  /**
   * Decodes how a finished job finished. A dead job has no `letter`.
   *
   * @throws ConflictError if a newer version of Conclave wrote the outcome
   */
  readonly outcome: () => JobLocation;
}

/** The maximum number of ids per `readProgress` call, given etcd's limit on operations. */
export const maxProgressReads = 25;

/** Reads the progress of jobs, by id, in one request that transfers no bodies or dead letters. */
export async function readProgress(
  { connection, layout }: QueueContext,
  ids: readonly string[],
  signal: AbortSignal,
): Promise<ReadonlyMap<string, Progress>> {
  const reads = ids.flatMap((id) => [
    ...[layout.job(id), layout.heldOf(id), layout.deadOf(id), layout.cancelledOf(id)].map((key) =>
      get(key, { keysOnly: true }),
    ),
    get(layout.result(id)),
  ]);
  const { revision, results } = await readTogether(connection.store, reads, { signal });
  return new Map(
    ids.map((id, i) => {
      const [body, held, dead, cancelled, result] = results.slice(5 * i, 5 * i + 5).map(({ kvs }) => kvs[0]);
      const outcome = (): JobLocation =>
        dead ? deadAt(dead) : result ? outcomeAt(result) : { id, state: cancelled ? 'cancelled' : 'absent' };
      return [
        id,
        { revision, isQueued: body !== undefined, isUnfinished: (body ?? held) !== undefined, outcome },
      ];
    }),
  );
}

/** Returns the two comparisons that hold unless a job is waiting, running or has a pending next run. */
export function isFinished(layout: QueueLayout, id: string): readonly Compare[] {
  return [layout.job(id), layout.heldOf(id)].map((key) => compare.createRevision(key, '=', 0n));
}
