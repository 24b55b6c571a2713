import { mutex } from './mutex.js';
import type { Workload } from './workload.js';

/**
 * The mutex workload in processes with a keep-alive thread. Their event loops stall for both less and more
 * than `maxStallMs`.
 */
// guarantees.md: stall-reports-loss
export const threadedMutex: Workload = {
  ...mutex,
  name: 'threaded-mutex',
  maxStallMs: 4_000,
  sometimes: ['lost', 'stall', 'sudden stall', 'killThread', 'session.recovered', 'release: HOLD_LOST'],
};
