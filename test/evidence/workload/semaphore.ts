import * as kinds from '../history/lock-kinds.js';
import { indexEvidence, type CheckedWaitQueue, checkWaitQueues } from './check-wait-queues.js';
import { acquire, count, release, randomWait, expectedLockEvents, randomInt } from './locking.js';
import type { Violation } from '../history/record.js';
import type { WorkloadContext, Evidence, Workload } from './workload.js';

/** The number of permits of each semaphore, by name. */
export type Limits = Readonly<Record<'s' | 't', number>>;

// guarantees.md: permit-limit
export const semaphore: Workload = { name: 'semaphore', clients: 3, ...permitsOf({ s: 3, t: 2 }) };

/** Clients that hold all permits increment a shared counter. Other clients each increment their own. */
export function permitsOf(limits: Limits): Pick<Workload, 'runRound' | 'sometimes' | 'check'> {
  return {
    runRound: (context) => runRound(context, limits),
    sometimes: expectedLockEvents,
    check: (evidence) => check(evidence, limits),
  };
}

async function runRound(context: WorkloadContext, limits: Limits): Promise<void> {
  const { random, conclave } = context;
  const name = random.next() < 0.7 ? 's' : 't';
  const limit = limits[name];
  const permits = random.next() < 0.4 ? 1 : randomInt(context, 1, limit);
  const isTry = random.next() < 0.1;
  const wait = randomWait(context);
  const semaphore = conclave.semaphore(name, { limit });
  const tries = isTry || wait.timeoutMs === 0;
  const hold = await acquire(context, name, { permits, tries }, () =>
    isTry ? semaphore.tryAcquire({ permits, signal: wait.signal }) : semaphore.acquire({ permits, ...wait }),
  );
  try {
    await count(context, name, hold, permits === limit ? `app/${name}` : `app/${name}/${context.name}`);
  } finally {
    await release(context, name, hold);
  }
}

function check(evidence: Evidence, limits: Limits): Violation[] {
  const indexed = indexEvidence(evidence);
  const waitQueues = Object.entries(limits).map(([name, limit]): CheckedWaitQueue => {
    const operations = indexed.operations.filter(({ on }) => on === name);
    return { kind: kinds.semaphore(limit), keyPrefix: `semaphore/${name}/t/`, operations, positions: 'own' };
  });
  return checkWaitQueues(indexed, waitQueues);
}
