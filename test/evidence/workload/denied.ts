import { isConclaveError } from '../../../src/index.js';
import { mutex } from './mutex.js';
import { rwLock } from './rw-lock.js';
import { type WorkloadContext, forbiddenPath, type Workload } from './workload.js';

export const deniedMutex: Workload = withDenials(mutex, ['lock/', 'lock/m/', 'delay/']);
export const deniedRwLock: Workload = withDenials(rwLock, ['rw/']);

/**
 * Returns a lock workload whose clients lose permissions and passwords for a while. Another task of each client
 * keeps requesting a lock that it never has permission for, which must not affect the workload's own calls.
 *
 * @param keyPrefixes the prefixes of the workload's keys, relative to the namespace
 */
function withDenials(workload: Workload, keyPrefixes: readonly string[]): Workload {
  return {
    ...workload,
    name: `denied-${workload.name}`,
    weight: 2,
    deniable: [...keyPrefixes, 'session/'].map((keyPrefix) => `conclave/${keyPrefix}`),
    sometimes: ['rejected after a loss', 'forbidden', 'acquire: AUTH', 'release: AUTH', 'session.recovered'],

    async runRound(context) {
      const tasks = [
        ...(context.random.next() < 0.3 ? [acquireForbidden(context)] : []),
        workload.runRound(context),
      ];
      for (const end of await Promise.allSettled(tasks)) if (end.status === 'rejected') throw end.reason;
    },
  };
}

async function acquireForbidden(context: WorkloadContext): Promise<void> {
  const lock = context.conclave.mutex({ path: forbiddenPath });
  try {
    await lock.run(() => {}, { signal: context.signal, timeoutMs: 1_000 });
  } catch (error) {
    if (!isConclaveError(error)) throw error;
    if (error.code === 'AUTH') context.note('forbidden', forbiddenPath);
  }
}
