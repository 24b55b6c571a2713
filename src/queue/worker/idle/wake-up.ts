import { chunks } from '../../../base/chunks.js';
import { compare, type Compare, prefix, put, txn, type TxnOp } from '../../../store/model/operations.js';
import type { KeyValue } from '../../../store/model/results.js';
import type { QueueContext } from '../../model/context.js';
import { isAsleep, maxNeighbors, type Position } from './position.js';

const wakeUpsPerRequest = 100;

/**
 * Wakes a successor of the first worker for each `count` jobs that its claim leaves. The last of these workers
 * needs no wake-up, because it becomes first. A failure is ignored, because then they all do, one by one.
 */
export function wakeSuccessors({ connection }: QueueContext, position: Position, count: number): void {
  if (position.isWoken || position.predecessor) return;
  const { jobs, claiming, successors } = position;
  const left = jobs.slice(count + claiming.length, (maxNeighbors + 2) * count);
  // Jobs are claimed from the front, so the nth job from the end is ready only if at least n are. The more
  // jobs busy workers claim meanwhile, the fewer workers are woken.
  const then = successors.flatMap((ticket, i) => {
    const job = left.at(-1 - (i + 1) * count);
    return job ? [wakeUp(ticket, compare.modRevision(job.key, '=', job.modRevision))] : [];
  });
  if (then.length > 0) connection.store.commitAlone({ then }).catch(() => {});
}

/** Wakes the workers that were idle at `revision`. Those that respond leave, and the others are skipped. */
export async function wakeAll(
  { connection: { store }, layout }: QueueContext,
  revision: bigint,
): Promise<void> {
  const { kvs } = await store.get(prefix(layout.waiting), { keysOnly: true, maxCreateRevision: revision });
  const wakeUps = kvs.filter(isAsleep).map((ticket) => wakeUp(ticket));
  for (const then of chunks(wakeUps, wakeUpsPerRequest)) await store.commitAlone({ then });
}

/** Rewrites a ticket unchanged. A late request affects neither a woken ticket nor a newer one of that name. */
function wakeUp({ key, createRevision }: KeyValue, ...conditions: readonly Compare[]): TxnOp {
  return txn({
    if: [compare.modRevision(key, '=', createRevision), ...conditions],
    then: [put(key, '', { ignoreValue: true, ignoreLease: true })],
  });
}
