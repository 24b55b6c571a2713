import { get } from '../../store/model/operations.js';
import { backoffMs } from '../../store/request/retry.js';
import { afterLoss, crashCount, isOnLastCrash, isSuspect, lostSessions } from '../model/crashes.js';
import type { RunningLocation } from '../model/location.js';
import type { Blame } from '../model/records.js';
import { readEach } from './move-jobs.js';
import type { MaintenanceContext } from './reconcile.js';

/** How much later than this process the workers may reconnect after an outage: a request timeout and a retry. */
const reconnectMs = 6_000;
/** The longest delay after a repeated crash. */
const maxDelayMs = 120_000;
/** How often a job is spared because it had not got its turn to run alone. */
const maxSpared = 3;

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
  const { runtime, options, reconnectedAt } = context.connection;
  const mayBeEarly = runtime.now() < reconnectedAt + reconnectMs;
  const excused = await excusesFor(context, orphans);
  const inconclusive = inconclusiveSessions(context, orphans);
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
    const isDead = count >= maxCrashes + (inconclusive.has(session) ? maxSpared : 0);
    recoveries.set(id, { blame, isDead, delayMs: count > 1 ? backoffMs(runtime, count - 2, backoff) : 0 });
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

/** Returns the sessions that ran several jobs on their last crash, because the time for isolation was over. */
function inconclusiveSessions(
  context: MaintenanceContext,
  orphans: readonly RunningLocation[],
): ReadonlySet<string> {
  const [seen, shared, overdue] = [new Set<string>(), new Set<string>(), new Set<string>()];
  for (const { record } of orphans) {
    const { maxCrashes = context.maxCrashes, session, since = 0 } = record;
    if (session === undefined || !isOnLastCrash(record, maxCrashes)) continue;
    (seen.has(session) ? shared : seen).add(session);
    if (!isSuspect(record, maxCrashes, since)) overdue.add(session);
  }
  return new Set([...shared].filter((session) => overdue.has(session)));
}
