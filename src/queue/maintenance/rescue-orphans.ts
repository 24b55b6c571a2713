import { chunks } from '../../base/collections.js';
import { isConclaveError } from '../../base/errors.js';
import { get, type GetOp, prefix } from '../../store/model/operations.js';
import { isSpaceExceeded } from '../../store/request/outcome.js';
import { ifReadable } from '../model/if-readable.js';
import { runningAt, type RunningLocation } from '../model/location.js';
import { maxRecordBytes } from '../model/recent-list.js';
import type { JobTarget } from '../model/target.js';
import { transition } from '../model/transition.js';
import { lossOf, planRecoveries, type Recovery, reportLoss } from './lost-jobs.js';
import {
  bodiesPerRead,
  bytesOf,
  discard,
  moveJobs,
  type PlannedMove,
  readEach,
  withBodies,
} from './move-jobs.js';
import type { MaintenanceContext, TaskLoop, TaskPass } from './reconcile.js';
import { ClaimWatch, unpaired } from './watch-claims.js';

/**
 * Recovers the jobs of lost workers. One transaction writes both a running job and its claim, so a running
 * job without a claim has lost its worker.
 */
export async function rescueOrphans(loop: TaskLoop): Promise<TaskPass> {
  const { context } = loop;
  /** The ids of the jobs that the next pass checks. */
  const candidates = new Set<string>();
  const claims = new ClaimWatch(loop, (id) => {
    candidates.add(id);
    loop.wakeAt(0);
  });
  await claims.scan();
  context.recentWriter()?.trimSoon(); // a writer may have exited before its trim

  return async (isResync) => {
    if (isResync) {
      context.recentWriter()?.trimSoon();
      await claims.scan();
    }
    const ids = [...candidates];
    candidates.clear();
    const orphans = await orphansAmong(context, ids);
    if (orphans.length > 0) context.client.runtime.probe('queue.orphans');
    const recoveries = await planRecoveries(context, orphans);
    for (const chunk of chunks(orphans, bodiesPerRead))
      for (const id of await rescue(context, chunk, recoveries)) candidates.add(id);
    if (candidates.size > 0) loop.retry();
  };
}

async function orphansAmong(
  context: MaintenanceContext,
  ids: readonly string[],
): Promise<readonly RunningLocation[]> {
  const { layout } = context;
  const readsOf = (id: string): readonly GetOp[] => [
    get(layout.activeOf(id)),
    get(prefix(layout.claimsOf(id)), { keysOnly: true }),
  ];
  const reads = ids.flatMap((id) => ifReadable(() => readsOf(id)) ?? []);
  const kvs = (await readEach(context, reads)).flatMap((kv) => kv ?? []);
  const orphans = [...unpaired(layout, kvs, 'running').values()];
  return orphans.flatMap((kv) => ifReadable(() => runningAt(kv, undefined)) ?? []);
}

/** @returns the ids of the jobs that changed after they were read, or that have no recovery yet */
async function rescue(
  context: MaintenanceContext,
  orphans: readonly RunningLocation[],
  recoveries: ReadonlyMap<string, Recovery>,
): Promise<ReadonlySet<string>> {
  const { client, layout, retention } = context;
  const undecided = orphans.flatMap(({ id }) => (recoveries.has(id) ? [] : [id]));
  const jobs = await withBodies(
    context,
    orphans.filter(({ id }) => recoveries.has(id)),
  );
  const reads = jobs.map(({ id }) => get(layout.cancelOf(id), { keysOnly: true }));
  const cancels = await readEach(context, reads);
  const moves: PlannedMove[] = [];
  for (const [i, job] of jobs.entries()) {
    const cancelRevision = cancels[i]?.createRevision ?? 0n;
    const lease = cancelRevision > 0n ? await retention.select(job.body).leaseIfRetained() : undefined;
    const recovery = recoveries.get(job.id);
    if (recovery) moves.push(moveOf(context, { ...job, cancelRevision }, recovery, lease));
  }
  const conflicts = await moveJobs(context, moves).catch((error: unknown) => {
    if (isConclaveError(error, 'NOT_FOUND')) for (const { body } of jobs) retention.select(body).forget();
    // Without its record, the end of a canceled job may only delete.
    if (isSpaceExceeded(error) && context.recentWriter())
      return rescue({ ...context, recentWriter: () => undefined }, orphans, recoveries);
    throw error;
  });
  client.runtime.probe('queue.reclaimed');
  return new Set([...undecided, ...conflicts]);
}

function moveOf(
  context: MaintenanceContext,
  from: RunningLocation,
  { losses, isDead, delayMs }: Recovery,
  lease: bigint | undefined,
): PlannedMove {
  const { layout } = context;
  const { id, body, record, routing } = from;
  const { groupConcurrency } = record;
  const at = context.client.runtime.wallNow();
  const build: PlannedMove['build'] = ({ position, expiry }) => {
    if (!body) return discard(layout, from);
    const recent = context.recentWriter()?.next(record.since);
    if (from.cancelRevision)
      return transition(layout, { cause: 'stop', from, to: { kind: 'cancelled', at, lease }, recent });
    const waiting: JobTarget =
      delayMs > 0
        ? { kind: 'delayed', runAt: at + delayMs, keepsSlot: true, groupConcurrency }
        : { kind: 'lane', position };
    return transition(layout, {
      cause: 'crash',
      from,
      to: isDead ? { kind: 'dead', reason: 'crashed', at, expiry } : waiting,
      losses,
      failure: { at, error: lossOf(record) },
      recent,
    });
  };
  const onApplied = (): void => {
    context.recentWriter()?.trimSoon(); // also the records of the lost worker
    if (!body || from.cancelRevision) return;
    reportLoss(context, { id, body, record, isDead }, { key: from.key, fencingToken: from.modRevision });
  };
  const keepDeadMs = isDead ? record.keepDeadMs : undefined;
  const bytes = bytesOf(record, isDead && body) + (context.recentWriter() ? maxRecordBytes : 0);
  return { id, bytes, routing, keepDeadMs, build, onApplied };
}
