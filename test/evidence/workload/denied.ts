import { isConclaveError } from '../../../src/index.js';
import { mutex } from './mutex.js';
import { rwLock } from './rw-lock.js';
import { type Desk, forbiddenPath, type Workload } from './workload.js';

export const deniedMutex: Workload = withDenials(mutex, ['lock/', 'lock/m/', 'delay/']);
export const deniedRwLock: Workload = withDenials(rwLock, ['rw/']);

/**
 * Returns a lock workload whose clients lose permissions and passwords for a while. Another task of each client
 * keeps requesting a lock that it never has permission for, which must not affect the workload's own calls.
 *
 * @param folders the prefixes of the workload's keys, relative to the namespace
 */
function withDenials(workload: Workload, folders: readonly string[]): Workload {
  return {
    ...workload,
    name: `denied-${workload.name}`,
    weight: 2,
    deniable: [...folders, 'session/'].map((folder) => `conclave/${folder}`),
    sometimes: ['rejected after a loss', 'forbidden', 'acquire: AUTH', 'release: AUTH', 'session.recovered'],

    async turn(desk) {
      const tasks = [...(desk.random.next() < 0.3 ? [acquireForbidden(desk)] : []), workload.turn(desk)];
      for (const end of await Promise.allSettled(tasks)) if (end.status === 'rejected') throw end.reason;
    },
  };
}

async function acquireForbidden(desk: Desk): Promise<void> {
  const lock = desk.conclave.mutex({ path: forbiddenPath });
  try {
    await lock.run(() => {}, { signal: desk.signal, timeoutMs: 1_000 });
  } catch (error) {
    if (!isConclaveError(error)) throw error;
    if (error.code === 'AUTH') desk.note('forbidden', forbiddenPath);
  }
}
