import { delayKey } from '../../../src/base/keys.js';
import { type Conclave, isConclaveError, type Mutex } from '../../../src/index.js';
import { judgeDelays } from '../history/invariants/delays.js';
import * as kinds from '../history/lock-kinds.js';
import { expectAvailable, judgeAvailability, withNewClient } from './availability.js';
import { caseOf, type JudgedLine, judgeLines } from './judge-lines.js';
import { acquire, count, giveBack } from './locking.js';
import type { Desk, Workload } from './workload.js';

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

  async turn(desk) {
    const { random, signal, conclave } = desk;
    const name = random.next() < 0.3 ? 'm' : 'delayed';
    const lock = lockOf(conclave, name);
    const isTry = random.next() < 0.8;
    const hold = await acquire(desk, name, { tries: true }, () =>
      isTry ? lock.tryAcquire({ signal }) : lock.acquire({ signal, timeoutMs: 0 }),
    ).catch(ignoreTimeout);
    if (!hold) return;
    try {
      await count(desk, name, hold, `app/${name}`);
    } finally {
      await giveBack(desk, name, hold);
    }
  },

  async finish(desk) {
    const isShortLived = desk.random.next() < 0.5;
    for (const name of names) {
      const attempt = (conclave: Conclave): Promise<boolean> => tryOnce({ ...desk, conclave }, name);
      await expectAvailable(desk, `mutex ${name}`, () =>
        isShortLived ? withNewClient(desk, attempt) : attempt(desk.conclave),
      );
    }
  },

  sometimes: ['lost', 'acquire: WAIT_TIMEOUT', 'acquire: UNAVAILABLE', 'sudden crash', 'session.recovered'],

  judge(evidence) {
    const read = caseOf(evidence);
    const lines = names.map((name): JudgedLine => {
      const operations = read.operations.filter(({ on }) => on === name);
      return { kind: kinds.mutex, folder: `lock/${name}/`, operations };
    });
    const marker = delayKey(read.namespace, `${read.namespace}/lock/delayed/`);
    return [
      ...judgeLines(read, lines),
      ...judgeDelays(read.changes, read.lives, { marker, delayMs }),
      ...judgeAvailability(read.entries),
    ];
  },
};

function lockOf(conclave: Conclave, name: Name): Mutex {
  return conclave.mutex(name, name === 'delayed' ? { lockDelayMs: delayMs } : {});
}

async function tryOnce(desk: Desk, name: Name): Promise<boolean> {
  const lock = lockOf(desk.conclave, name);
  const hold = await acquire(desk, name, { tries: true }, () => lock.tryAcquire()).catch(ignoreTimeout);
  if (hold) await giveBack(desk, name, hold);
  return hold !== undefined;
}

function ignoreTimeout(error: unknown): undefined {
  if (!isConclaveError(error, 'WAIT_TIMEOUT')) throw error;
  return undefined;
}
