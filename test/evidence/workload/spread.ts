import { multiLock } from './multi-lock.js';
import { retryQueue } from './retry-queue.js';
import { shards } from './shards.js';
import type { Workload } from './workload.js';

export const spreadMultiLock: Workload = withSpreadSessions(multiLock);
export const spreadQueue: Workload = withSpreadSessions(retryQueue);
export const spreadShards: Workload = withSpreadSessions(shards);

/** Returns a workload whose sessions spread over several leases, as those with many keys do under a role. */
function withSpreadSessions(workload: Workload): Workload {
  return { ...workload, name: `spread-${workload.name}`, weight: 4, keysPerLease: 1, sometimes: [] };
}
