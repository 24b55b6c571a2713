import { delayKey } from '../../../src/base/keys.js';
import { type Conclave, isConclaveError, type Mutex } from '../../../src/index.js';
import { checkDelays } from '../history/invariants/delays.js';
import * as kinds from '../history/lock-kinds.js';
import { expectAvailable, checkAvailability, withNewClient } from './availability.js';
import { indexEvidence, type CheckedWaitQueue, checkWaitQueues } from './check-wait-queues.js';
import { acquire, count, release } from './locking.js';
import type { WorkloadContext, Workload } from './workload.js';

const names = ['m', 'delayed'] as const;
type Name = (typeof names)[number];
const delayMs = 900;

/**
 * Clients that never wait for a mutex, as cron jobs do. No waiter cleans up after a lost holder, so the
 * attempts themselves must.
 */
export const tryLock: Workload = {
  name: 'try-lock',
  weight: 2,
  outlastsElections: true,

  async runRound(context) {
    const { random, signal, conclave } = context;
    const name = random.next() < 0.3 ? 'm' : 'delayed';
    const lock = lockOf(conclave, name);
    const isTry = random.next() < 0.8;
    const hold = await acquire(context, name, { tries: true }, () =>
      isTry ? lock.tryAcquire({ signal }) : lock.acquire({ signal, timeoutMs: 0 }),
    ).catch(ignoreTimeout);
    if (!hold) return;
    try {
      await count(context, name, hold, `app/${name}`);
    } finally {
      await release(context, name, hold);
    }
  },

  async finish(context) {
    const isShortLived = context.random.next() < 0.5;
    for (const name of names) {
      const attempt = (conclave: Conclave): Promise<boolean> => tryOnce({ ...context, conclave }, name);
      await expectAvailable(context, `mutex ${name}`, () =>
        isShortLived ? withNewClient(context, attempt) : attempt(context.conclave),
      );
    }
  },

  sometimes: ['lost', 'acquire: WAIT_TIMEOUT', 'acquire: UNAVAILABLE', 'sudden crash', 'session.recovered'],

  check(evidence) {
    const indexed = indexEvidence(evidence);
    const waitQueues = names.map((name): CheckedWaitQueue => {
      const operations = indexed.operations.filter(({ on }) => on === name);
      return { kind: kinds.mutex, keyPrefix: `lock/${name}/`, operations };
    });
    const marker = delayKey(indexed.namespace, `${indexed.namespace}/lock/delayed/`);
    return [
      ...checkWaitQueues(indexed, waitQueues),
      ...checkDelays(indexed.changes, indexed.lifetimes, { marker, delayMs }),
      ...checkAvailability(indexed.entries),
    ];
  },
};

function lockOf(conclave: Conclave, name: Name): Mutex {
  return conclave.mutex(name, name === 'delayed' ? { lockDelayMs: delayMs } : {});
}

async function tryOnce(context: WorkloadContext, name: Name): Promise<boolean> {
  const lock = lockOf(context.conclave, name);
  const hold = await acquire(context, name, { tries: true }, () => lock.tryAcquire()).catch(ignoreTimeout);
  if (hold) await release(context, name, hold);
  return hold !== undefined;
}

function ignoreTimeout(error: unknown): undefined {
  if (!isConclaveError(error, 'WAIT_TIMEOUT')) throw error;
  return undefined;
}
