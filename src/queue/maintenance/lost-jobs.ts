import { type HoldFacts, HoldLostError } from '../../base/errors.js';
import { get } from '../../store/model/operations.js';
import { readInBatches } from '../../store/read/read-together.js';
import { backoffMs } from '../../store/request/retry.js';
import type { QueueContext } from '../model/context.js';
import { afterLoss, crashCount, crashesIn, crashLimit, lostSessions } from '../model/crashes.js';
import { reportDeadLetter, reportFailedAttempt } from '../model/job-failures.js';
import type { RunningLocation } from '../model/location.js';
import { attemptOf, type JobBody, type JobRun, type WorkerLosses } from '../model/records.js';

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
  context: QueueContext & { readonly maxCrashes: number; readonly signal: AbortSignal },
  orphans: readonly Pick<RunningLocation, 'id' | 'record'>[],
): Promise<ReadonlyMap<string, Recovery>> {
  const { runtime, options, reconnectedAt } = context.client;
  const mayBeEarly = runtime.now() < reconnectedAt + reconnectMs;
  const sessions = [...new Set(orphans.flatMap(({ record }) => lostSessions(record)))];
  const reads = sessions.map((session) => get(context.layout.interruptionOf(session), { keysOnly: true }));
  const markers = await readInBatches(context.client.store, reads, context.signal);
  const interrupted = new Set(sessions.filter((_, i) => markers[i]?.count));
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
    const isDead = count >= crashLimit(crashesIn(record), maxCrashes, now);
    const doublings = Math.max(count - 2, losses.streak - firstDelayedLoss);
    recoveries.set(id, {
      losses,
      isDead,
      delayMs: doublings < 0 ? 0 : backoffMs(runtime, doublings, backoff),
    });
  }
  return recoveries;
}

/** Returns the error that is stored for the attempt of a lost worker. */
export function lossOf({ holder }: Partial<JobRun>): string {
  return `its worker ${holder ? `${holder.name} ` : ''}was lost`;
}

/** Publishes the failed attempt of a lost worker, and the dead letter, once etcd has stored them. */
export function reportLoss(
  context: QueueContext,
  job: Pick<RunningLocation, 'id' | 'record'> & { readonly body: JobBody; readonly isDead: boolean },
  claim: HoldFacts,
): void {
  const { id, body, record, isDead } = job;
  const error = new HoldLostError(`job ${JSON.stringify(id)}: ${lossOf(record)}`, claim);
  reportFailedAttempt(context, body, { id, attempt: attemptOf(record), error });
  if (isDead) reportDeadLetter(context, body, { id, reason: 'crashed', error });
}
