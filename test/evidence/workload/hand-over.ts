import { isConclaveError } from '../../../src/index.js';
import { acquire, Register, release } from './locking.js';
import { mutex, optionsOf } from './mutex.js';
import type { Workload, WorkloadContext } from './workload.js';

/**
 * Clients take turns on a mutex in quick succession, so that releases write hand-over notices. The holds of the
 * mutex workload are mostly too long for that.
 */
export const handOver: Workload = {
  ...mutex,
  name: 'hand-over',
  clients: 4,
  weight: 8,
  latencyMs: 5,
  sometimes: ['hand-over.accepted', 'ticket.requeued', 'lost', 'acquire: WAIT_TIMEOUT'],

  async runRound(context) {
    const length = context.random.next() < 0.2 ? 2 : 1;
    const tasks = Array.from({ length }, () => takeTurns(context));
    for (const end of await Promise.allSettled(tasks)) if (end.status === 'rejected') throw end.reason;
  },
};

function nameOf({ seed = 1 }: WorkloadContext): keyof typeof optionsOf {
  return seed % 4 === 0 ? 'delayed' : 'm';
}

async function takeTurns(context: WorkloadContext): Promise<void> {
  for (let turn = 0; turn < 8 && !context.signal.aborted; turn++)
    await takeTurn(context).catch((error: unknown) => {
      if (!isConclaveError(error, 'WAIT_TIMEOUT')) throw error;
    });
}

async function takeTurn(context: WorkloadContext): Promise<void> {
  const { conclave, random, signal } = context;
  const name = nameOf(context);
  // A waiter that gives up wakes the waiter behind it early, and returns with the same ticket name.
  const timeoutMs = random.next() < 0.25 ? Math.floor(random.between(1, 150)) : undefined;
  const lock = conclave.mutex(name, optionsOf[name]);
  const hold = await acquire(context, name, { tries: false }, () => lock.acquire({ signal, timeoutMs }));
  try {
    const counter = random.next() < 0.3 && (await Register.open(context, name, hold, `app/${name}`));
    await context.pause(random.between(0, 80));
    if (counter) await counter.write();
  } finally {
    await release(context, name, hold);
  }
}
