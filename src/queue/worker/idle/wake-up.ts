import { chunks } from '../../../base/collections.js';
import { backgroundStore } from '../../../store/traffic-classes.js';
import { compare, type Compare, prefix, put, txn, type TxnOp } from '../../../store/model/operations.js';
import type { KeyValue } from '../../../store/model/results.js';
import { isUnreachableOrUnknown, retry } from '../../../store/request/retry.js';
import { maxBatchOps } from '../../../store/request/txn-limit.js';
import type { QueueContext } from '../../model/context.js';
import { maxNeighbors, type IdlePosition, ticketVersions } from './position.js';

/**
 * Wakes a successor of the first worker for each `count` jobs that its claim leaves. The last of these workers
 * needs no wake-up, because it becomes first. A failure is ignored, because then they all do, one by one.
 */
export function wakeSuccessors({ client }: QueueContext, position: IdlePosition, count: number): void {
  if (position.isWoken || position.predecessor) return;
  const { jobs, claiming, successors } = position;
  const remaining = jobs.slice(count + claiming.length, (maxNeighbors + 2) * count);
  // Jobs are claimed from the front, so the nth job from the end is ready only if at least n are. The more
  // jobs busy workers claim in the meantime, the fewer workers are woken.
  const wakeUps = successors.flatMap((ticket, i) => {
    const jobsNeeded = (i + 1) * count + 1; // `count` for each woken worker, and one for the worker that becomes first
    const job = remaining.at(-jobsNeeded);
    if (!job) return [];
    const isStillReady = compare.modRevision(job.key, '=', job.modRevision);
    return [advance(ticket, ticketVersions.woken, isStillReady)];
  });
  if (wakeUps.length > 0) client.store.commitAlone({ then: wakeUps }).catch(() => {});
}

/**
 * Wakes the workers that were idle at `revision`, and marks them as stalled. Those that respond leave, and no
 * job is left for the others.
 */
export async function wakeAll({ client, layout }: QueueContext, revision: bigint): Promise<void> {
  const store = backgroundStore(client.store);
  const { kvs } = await store.get(prefix(layout.waiting), { keysOnly: true, maxCreateRevision: revision });
  // A transaction can write a key only once.
  for (const version of [ticketVersions.woken, ticketVersions.stalled]) {
    const rewrites = kvs.filter((each) => each.version < version).map((each) => advance(each, version));
    for (const then of chunks(rewrites, maxBatchOps)) await store.commitAlone({ then });
  }
}

/**
 * Wakes the workers that have been idle since before the queue had limits, so that they campaign to be the limit
 * keeper. It runs in the background, and `close` waits for its retries, because a command closes right after its call.
 * After a permanent failure, the workers find the limits at their next job or resync.
 */
export function announceLimits(context: QueueContext): void {
  const { client, layout } = context;
  const announce = async (): Promise<void> => {
    const [limits] = (await backgroundStore(client.store).get(layout.limits, { keysOnly: true })).kvs;
    if (limits) await wakeAll(context, limits.createRevision);
  };
  const announcing = retry(client.runtime, announce, {
    signal: client.closed,
    shouldRetry: isUnreachableOrUnknown,
    isBackground: true,
  });
  void client.track(announcing.catch(() => {}));
}

/** Rewrites a ticket unchanged, up to a version. A late request does not affect a newer ticket of that name. */
function advance(
  { key, createRevision }: KeyValue,
  version: bigint,
  ...conditions: readonly Compare[]
): TxnOp {
  return txn({
    if: [compare.createRevision(key, '=', createRevision), compare.version(key, '<', version), ...conditions],
    then: [put(key, '', { ignoreValue: true, ignoreLease: true })],
  });
}
