import { get } from '../../store/model/operations.js';
import { backoffMs } from '../../store/request/retry.js';
import { afterLoss, crashCount, crashLimit, lostSessions } from '../model/crashes.js';
import type { RunningLocation } from '../model/location.js';
import type { WorkerLosses } from '../model/records.js';
import { whereFound } from './move-jobs.js';
import type { MaintenanceContext } from './reconcile.js';

/** How much later than this process the workers may reconnect after an outage: a request timeout and a retry. */
const reconnectMs = 6_000;
/** The longest delay after a repeated crash. */
const maxDelayMs = 120_000;
/** The loss in a row from which even exempt ones delay the job, because it may be causing them. */
const firstDelayedLoss = 5;

/** What becomes of a job whose worker was lost. */
export interface Recovery {
  readonly losses: WorkerLosses;
  readonly isDead: boolean;
  readonly delayMs: number;
}

/** Decides on each orphan, by its id. Omits those for which a marker would matter and may be about to arrive. */
export async function planRecoveries(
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
