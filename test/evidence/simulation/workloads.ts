import { applicationBarriers } from '../workload/application/barriers.js';
import { applicationHolders } from '../workload/application/holders.js';
import { barrier } from '../workload/barrier.js';
import { leadCallbacks, runCallbacks, shutdownCallbacks } from '../workload/callbacks.js';
import { config } from '../workload/config.js';
import { deniedMutex, deniedRwLock } from '../workload/denied.js';
import { doubleBarrier } from '../workload/double-barrier.js';
import { election } from '../workload/election.js';
import { everyMethod } from '../workload/every-method.js';
import { flowQueue } from '../workload/flow-queue.js';
import { gate } from '../workload/gate.js';
import { group } from '../workload/group.js';
import { latch } from '../workload/latch.js';
import { managedQueue } from '../workload/managed-queue.js';
import { mixedQueue } from '../workload/mixed-queue.js';
import { multiLock } from '../workload/multi-lock.js';
import { mutex } from '../workload/mutex.js';
import { priorityQueue } from '../workload/priority-queue.js';
import { queue } from '../workload/queue.js';
import { rate } from '../workload/rate.js';
import { recipeQueues } from '../workload/recipe-queues.js';
import { resizedSemaphore } from '../workload/resized-semaphore.js';
import { retryQueue } from '../workload/retry-queue.js';
import { rwLock } from '../workload/rw-lock.js';
import { semaphore } from '../workload/semaphore.js';
import { shards } from '../workload/shards.js';
import { spreadMultiLock, spreadQueue, spreadShards } from '../workload/spread.js';
import { succession } from '../workload/succession.js';
import { threadedMutex } from '../workload/threaded-mutex.js';
import { tryLock } from '../workload/try-lock.js';
import type { Workload } from '../workload/workload.js';

/** All simulated workloads. */
export const workloads: readonly Workload[] = [
  mutex,
  rwLock,
  semaphore,
  election,
  multiLock,
  barrier,
  doubleBarrier,
  gate,
  latch,
  queue,
  priorityQueue,
  retryQueue,
  managedQueue,
  flowQueue,
  config,
  group,
  shards,
  threadedMutex,
  resizedSemaphore,
  leadCallbacks,
  succession,
  runCallbacks,
  recipeQueues,
  mixedQueue,
  deniedMutex,
  deniedRwLock,
  tryLock,
  rate,
  everyMethod,
  spreadMultiLock,
  spreadQueue,
  spreadShards,
  shutdownCallbacks,
  ...applicationHolders,
  ...applicationBarriers,
];

/** @throws RangeError if no workload has this name */
export function workloadNamed(name: string): Workload {
  const found = workloads.find((each) => each.name === name);
  if (found) return found;
  const names = workloads.map((each) => each.name).join(', ');
  throw new RangeError(`there is no workload ${JSON.stringify(name)}; there are ${names}`);
}
