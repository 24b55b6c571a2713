import { isConclaveError, type ReadHold, type RwLock, type WriteHold } from '../../../src/index.js';
import { rwLock as kind } from '../history/lock-kinds.js';
import { indexEvidence, checkWaitQueues } from './check-wait-queues.js';
import {
  acquire,
  count,
  release,
  randomWait,
  holdFacts,
  expectedLockEvents,
  verifyUnchanged,
} from './locking.js';
import type { WorkloadContext, Workload } from './workload.js';

const name = 'rw';
const register = 'app/rw';

/**
 * Writers increment a counter, and readers verify that it does not change. Holds are sometimes upgraded or
 * downgraded.
 */
// guarantees.md: exclusive-writer
export const rwLock: Workload = {
  name: 'rw-lock',

  async runRound(context) {
    const lock = context.conclave.rwLock(name);
    if (context.random.next() < 0.55) return read(context, await acquireIn(context, lock, 'read'));
    await write(context, await acquireIn(context, lock, 'write'));
  },

  sometimes: [...expectedLockEvents, 'downgrade: ok'],

  check(evidence) {
    const read = indexEvidence(evidence);
    return checkWaitQueues(read, [{ kind, keyPrefix: `rw/${name}/`, operations: read.operations }]);
  },
};

async function acquireIn<Mode extends 'read' | 'write'>(
  context: WorkloadContext,
  lock: RwLock,
  mode: Mode,
): Promise<Awaited<ReturnType<RwLock[Mode]['acquire']>>>;
async function acquireIn(
  context: WorkloadContext,
  lock: RwLock,
  mode: 'read' | 'write',
): Promise<ReadHold | WriteHold> {
  const isTry = context.random.next() < 0.1;
  const wait = randomWait(context);
  return acquire<ReadHold | WriteHold>(context, name, { mode }, () =>
    isTry ? lock[mode].tryAcquire({ signal: wait.signal }) : lock[mode].acquire(wait),
  );
}

async function read(context: WorkloadContext, hold: ReadHold): Promise<void> {
  try {
    await verifyUnchanged(context, name, hold, register);
    if (context.random.next() > 0.4) return;
    await write(context, await acquire(context, name, { mode: 'write' }, () => hold.tryUpgrade()));
  } catch (error) {
    // The upgrade failed because this reader is not alone, so it continues to read.
    if (!isConclaveError(error, 'WAIT_TIMEOUT')) throw error;
    await context.pause(context.random.between(0, 200));
  } finally {
    await release(context, name, hold);
  }
}

async function write(context: WorkloadContext, hold: WriteHold): Promise<void> {
  let last: ReadHold | WriteHold = hold;
  try {
    await count(context, name, hold, register);
    if (context.random.next() > 0.3) return;
    last = await context.call('downgrade', name, holdFacts(hold), () => hold.downgrade(), holdFacts);
    context.claim(name, last);
    await verifyUnchanged(context, name, last, register);
  } finally {
    await release(context, name, last);
  }
}
