import { chunks } from '../../base/collections.js';
import { HoldLostError, isConclaveError } from '../../base/errors.js';
import { get, type GetOp, prefix } from '../../store/model/operations.js';
import { isSpaceExceeded } from '../../store/request/outcome.js';
import { backoffMs } from '../../store/request/retry.js';
import { afterLoss, crashCount, crashLimit, lostSessions } from '../model/crashes.js';
import { ifReadable } from '../model/if-readable.js';
import { reportDeadLetter, reportFailedAttempt } from '../model/job-failures.js';
import { runningAt, type RunningLocation } from '../model/location.js';
import { maxRecordBytes } from '../model/recent-list.js';
import { attemptOf, type WorkerLosses } from '../model/records.js';
import type { JobTarget } from '../model/target.js';
import { transition } from '../model/transition.js';
import {
  bodiesPerRead,
  bytesOf,
  discard,
  moveJobs,
  type PlannedMove,
  readEach,
  whereFound,
  withBodies,
} from './move-jobs.js';
import type { MaintenanceContext, TaskLoop, TaskPass } from './reconcile.js';
import { ClaimWatch, unpaired } from './watch-claims.js';

/** How much later than this process the workers may reconnect after an outage: a request timeout and a retry. */
const reconnectMs = 6_000;
/** The longest delay after a repeated crash. */
const maxDelayMs = 120_000;
/** The loss in a row from which even exempt ones delay the job, because it may be causing them. */
const firstDelayedLoss = 5;

/** What becomes of a job whose worker was lost. */
interface Recovery {
  readonly losses: WorkerLosses;
  readonly isDead: boolean;
  readonly delayMs: number;
}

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

/** Decides on each orphan, by its id. Omits those for which a marker would matter and may be about to arrive. */
async function planRecoveries(
  context: MaintenanceContext,
  orphans: readonly RunningLocation[],
): Promise<ReadonlyMap<string, Recovery>> {
  const { runtime, options, reconnectedAt } = context.client;
  const mayBeEarly = runtime.now() < reconnectedAt + reconnectMs;
  const sessions = [...new Set(orphans.flatMap(({ record }) => lostSessions(record)))];
  const interrupted = await whereFound(context, sessions, (session) =>
    get(context.layout.interruptionOf(session), { keysOnly: true }),
  );
  // The lost process gets time to restart before the job can crash the next one.
  const backoff = { minMs: 2 * options.ttlMs, maxMs: maxDelayMs, jitter: 'half' } as const;
  const now = runtime.wallNow();
  const recoveries = new Map<string, Recovery>();
  for (const { id, record } of orphans) {
    const { maxCrashes = context.maxCrashes, session = '' } = record;
    const losses = afterLoss(record, interrupted, now);
    const isExempt = interrupted.has(session) && lostSessions(record).includes(session);
    const count = isExempt ? 0 : crashCount({ ...record, crashes: record.crashes + 1, losses });
    if (mayBeEarly && count > 0 && count >= maxCrashes - 1) continue;
    const isDead = count >= crashLimit(record, maxCrashes, now);
    const doublings = Math.max(count - 2, losses.streak - firstDelayedLoss);
    recoveries.set(id, {
      losses,
      isDead,
      delayMs: doublings < 0 ? 0 : backoffMs(runtime, doublings, backoff),
    });
  }
  return recoveries;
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
  const { holder, groupConcurrency } = record;
  const at = context.client.runtime.wallNow();
  const text = `its worker ${holder ? `${holder.name} ` : ''}was lost`;
  const build: PlannedMove['build'] = (position, expiry) => {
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
      failure: { at, error: text },
      recent,
    });
  };
  const onApplied = (): void => {
    context.recentWriter()?.trimSoon(); // also the records of the lost worker
    if (!body || from.cancelRevision) return;
    const error = new HoldLostError(`job ${JSON.stringify(id)}: ${text}`, {
      key: from.key,
      fencingToken: from.modRevision,
    });
    reportFailedAttempt(context, body, { id, attempt: attemptOf(record), error });
    if (isDead) reportDeadLetter(context, body, { id, reason: 'crashed', error });
  };
  const keepDeadMs = isDead ? record.keepDeadMs : undefined;
  const bytes = bytesOf(record, isDead && body) + (context.recentWriter() ? maxRecordBytes : 0);
  return { id, bytes, routing, keepDeadMs, build, onApplied };
}
