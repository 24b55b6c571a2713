import { once } from 'node:events';
import type { Workload } from '../../workload/workload.js';
import type { ClusterContext } from '../loads.js';

export const manyLocks = 50;
export const nameOf = (index: number): string => `lock-${index}`;

/** Acquires 50 locks and holds them until the client closes. */
export const holdMany: Workload = {
  name: 'many-locks',
  async runRound(context) {
    const { conclave, signal } = context;
    const names = Array.from({ length: manyLocks }, (_, i) => nameOf(i));
    await Promise.all(names.map((name) => conclave.mutex(name).acquire({ signal })));
    (context as ClusterContext).probe('use.begin');
    if (!signal.aborted) await once(signal, 'abort');
  },
  check: () => [],
};
