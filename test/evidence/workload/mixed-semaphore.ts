import { isConclaveError } from '../../../src/index.js';
import { numberOf } from '../history/facts.js';
import { existsAt, lifetimesDirectlyUnder } from '../history/lifetimes.js';
import type { Violation } from '../history/record.js';
import { revisionBy } from '../history/witness.js';
import { type IndexedEvidence, indexEvidence } from './check-wait-queues.js';
import { acquire, randomInt, randomWait, release } from './locking.js';
import { checkLimits, factsOf, limitChanges } from './resized-semaphore.js';
import type { Workload, WorkloadContext } from './workload.js';

const name = 'mixed';

/**
 * A semaphore whose callers pass different limits, or none. Occasionally a resize stores a limit, which an
 * operator later deletes.
 */
// guarantees.md: permit-limit
export const mixedSemaphore: Workload = {
  name: 'mixed-semaphore',
  clients: 3,
  needsNoSession: true,

  async runRound(context) {
    const { random, conclave } = context;
    const lock = conclave.semaphore(name);
    if (random.next() < 0.3) await context.call('inspect', name, {}, () => lock.inspect(), factsOf);
    if (random.next() < 0.05) {
      const limit = randomInt(context, 2, 4);
      return context.call('resize', name, { limit }, () => lock.resize(limit));
    }
    const uses = Array.from({ length: randomInt(context, 1, 2) }, () => usePermits(context));
    const errors = (await Promise.allSettled(uses)).filter((each) => each.status === 'rejected');
    if (errors.some(({ reason }) => isConclaveError(reason, 'CONFLICT')) && random.next() < 0.3) {
      const key = `${conclave.namespace}/semaphore/${name}/limit`;
      await context.call('delete limit', name, {}, () => conclave.store.remove(key));
    }
    if (errors[0]) throw errors[0].reason;
  },

  sometimes: ['resize: ok', 'delete limit: ok', 'acquire: CONFLICT', 'ticket.waiting', 'lost'],

  check(evidence) {
    const indexed = indexEvidence(evidence);
    return [...checkHolderLimits(indexed), ...checkLimits(indexed, name)];
  },
};

async function usePermits(context: WorkloadContext): Promise<void> {
  const { random, conclave } = context;
  const limit = random.next() < 0.1 ? undefined : randomInt(context, 1, 4);
  const permits = randomInt(context, 1, Math.min(2, limit ?? 2));
  const lock = conclave.semaphore(name, { limit });
  const hold = await acquire(context, name, { permits, limit: limit ?? 0 }, () =>
    lock.acquire({ permits, ...randomWait(context) }),
  );
  await context.pause(random.between(0, 600));
  await release(context, name, hold);
}

/**
 * Checks that a grant keeps the limit of every holder, unless a limit was stored while its ticket waited. It uses
 * the arguments of the calls, and not the limits that the tickets record.
 */
function checkHolderLimits(indexed: IndexedEvidence): Violation[] {
  const prefix = `${indexed.namespace}/semaphore/${name}/`;
  const tickets = lifetimesDirectlyUnder(indexed.lifetimes, `${prefix}t/`);
  const stored = limitChanges(indexed, name);
  const grants = indexed.operations
    .filter(({ call, outcome }) => call === 'acquire' && outcome === 'ok')
    .map((grant) => ({ ...grant, token: numberOf(grant.output, 'token') }));
  return grants.flatMap(({ client, token, returnedAt }) => {
    const revision = revisionBy(indexed, returnedAt);
    const wasStored = stored.findLast((each) => each.revision <= token)?.type === 'put';
    if (wasStored || stored.some((each) => token < each.revision && each.revision <= revision)) return [];
    const existing = tickets.filter((each) => existsAt(each, revision)).map((each) => each.createRevision);
    const holders = grants.filter((each) => each.token <= token && existing.includes(each.token));
    const used = holders.reduce((sum, { input }) => sum + numberOf(input, 'permits'), 0);
    const limit = Math.min(...holders.map(({ input }) => numberOf(input, 'limit')));
    if (!existing.includes(token) || used <= limit) return [];
    const what = `the grant of token ${token} to ${client} made ${used} permits used, but a holder's limit is ${limit}`;
    return [{ rule: 'holder-limit', what }];
  });
}
