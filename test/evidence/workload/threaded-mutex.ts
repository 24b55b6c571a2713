import { mutex } from './mutex.js';
import type { Workload } from './workload.js';

/** The mutex, in processes with a keep-alive thread. Their event loops are blocked for less than they may be, and for longer. */
// guarantees.md: stall-reports-loss
export const threadedMutex: Workload = {
  ...mutex,
  name: 'threaded-mutex',
  maxStallMs: 4_000,
  sometimes: ['lost', 'stall', 'sudden stall', 'killThread', 'session.recovered', 'release: HOLD_LOST'],
};
