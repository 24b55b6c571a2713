import { get } from '../../store/model/operations.js';
import { backoffMs } from '../../store/request/retry.js';
import { afterLoss, crashCount, crashLimit, lostSessions } from '../model/crashes.js';
import type { RunningLocation } from '../model/location.js';
import type { Blame } from '../model/records.js';
import { readEach } from './move-jobs.js';
import type { MaintenanceContext } from './reconcile.js';

/** How much later than this process the workers may reconnect after an outage: a request timeout and a retry. */
const reconnectMs = 6_000;
/** The longest delay after a repeated crash. */
const maxDelayMs = 120_000;
/** The loss in a row from which even excused ones delay the job, because it may be causing them. */
const firstDelayedLoss = 5;

/** What becomes of a job whose worker was lost. */
export interface Recovery {
  readonly blame: Blame;
  readonly isDead: boolean;
  readonly delayMs: number;
}

/** Decides on each orphan, by its id. Omits those for which an excuse would matter and may be about to arrive. */
export async function planRecoveries(
  context: MaintenanceContext,
  orphans: readonly RunningLocation[],
): Promise<ReadonlyMap<string, Recovery>> {
  const { runtime, options, reconnectedAt } = context.client;
  const mayBeEarly = runtime.now() < reconnectedAt + reconnectMs;
  const excused = await excusesFor(context, orphans);
  // The lost process gets time to restart before the job can crash the next one.
  const backoff = { minMs: 2 * options.ttlMs, maxMs: maxDelayMs, jitter: 'half' } as const;
  const now = runtime.wallNow();
  const recoveries = new Map<string, Recovery>();
  for (const { id, record } of orphans) {
    const { maxCrashes = context.maxCrashes, session = '' } = record;
    const blame = afterLoss(record, excused, now);
    const isExcused = excused.has(session) && lostSessions(record).includes(session);
    const count = isExcused ? 0 : crashCount({ ...record, crashes: record.crashes + 1, blame });
    if (mayBeEarly && count > 0 && count >= maxCrashes - 1) continue;
    const isDead = count >= crashLimit(record, maxCrashes, now);
    const doublings = Math.max(count - 2, blame.losses - firstDelayedLoss);
    recoveries.set(id, {
      blame,
      isDead,
      delayMs: doublings < 0 ? 0 : backoffMs(runtime, doublings, backoff),
    });
  }
  return recoveries;
}

async function excusesFor(
  context: MaintenanceContext,
  orphans: readonly RunningLocation[],
): Promise<ReadonlySet<string>> {
  const sessions = [...new Set(orphans.flatMap(({ record }) => lostSessions(record)))];
  const reads = sessions.map((session) => get(context.layout.excuseOf(session), { keysOnly: true }));
  const excuses = await readEach(context, reads);
  return new Set(sessions.filter((_, i) => excuses[i]));
}
