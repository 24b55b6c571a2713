import { abortedRate } from '../workload/aborted-rate.js';
import { applicationBarriers, partyIdDoubleBarrier } from '../workload/application/barriers.js';
import { applicationHolders } from '../workload/application/holders.js';
import { maxHoldWorkloads } from '../workload/application/max-hold.js';
import { transactions } from '../workload/atomically.js';
import { applicationPermits } from '../workload/application/permits.js';
import { barrier } from '../workload/barrier.js';
import { boundedQueue } from '../workload/bounded-queue.js';
import { burstQueue } from '../workload/burst-queue.js';
import { leadCallbacks, runCallbacks, shutdownCallbacks, shutdownHolds } from '../workload/callbacks.js';
import { config } from '../workload/config.js';
import { counter } from '../workload/counter.js';
import { deniedMutex, deniedRwLock } from '../workload/denied.js';
import { doubleBarrier } from '../workload/double-barrier.js';
import { drainingShards } from '../workload/draining-shards.js';
import { election } from '../workload/election.js';
import { everyMethod } from '../workload/every-method.js';
import { flowQueue } from '../workload/flow-queue.js';
import { forceRelease } from '../workload/force-release.js';
import { gate } from '../workload/gate.js';
import { group } from '../workload/group.js';
import { handOver } from '../workload/hand-over.js';
import { ids } from '../workload/ids.js';
import { latch } from '../workload/latch.js';
import { limitedQueue } from '../workload/limited-queue.js';
import { listWorkloads } from '../workload/lists.js';
import { managedQueue } from '../workload/managed-queue.js';
import { mixedQueue } from '../workload/mixed-queue.js';
import { mixedSemaphore } from '../workload/mixed-semaphore.js';
import { multiLock } from '../workload/multi-lock.js';
import { mutex } from '../workload/mutex.js';
import { once } from '../workload/once.js';
import { priorityQueue } from '../workload/priority-queue.js';
import { queue } from '../workload/queue.js';
import { rate } from '../workload/rate.js';
import { recipeQueues } from '../workload/recipe-queues.js';
import { reservation, sharedReservation } from '../workload/reservation.js';
import { resizedSemaphore } from '../workload/resized-semaphore.js';
import { retryQueue } from '../workload/retry-queue.js';
import { rwLock } from '../workload/rw-lock.js';
import { scheduledQueue } from '../workload/scheduled-queue.js';
import { semaphore } from '../workload/semaphore.js';
import { shards } from '../workload/shards.js';
import { spreadMultiLock, spreadQueue, spreadShards } from '../workload/spread.js';
import { stalledQueue } from '../workload/stalled-queue.js';
import { succession } from '../workload/succession.js';
import { threadedMutex } from '../workload/threaded-mutex.js';
import { threadedReservation } from '../workload/threaded-reservation.js';
import { tryLock } from '../workload/try-lock.js';
import { validatedConfig } from '../workload/validated-config.js';
import { validatedGroup } from '../workload/validated-group.js';
import { typedQueue } from '../workload/typed-queue.js';
import { strictWorkQueue, workQueue } from '../workload/work-queue.js';
import type { Workload } from '../workload/workload.js';
import { listProgressWorkloads, progressWorkloads } from './progress.js';
import { listShares, shares } from './shares.js';
import type { SimulatedWorkload } from './simulated-workload.js';

/** The workloads whose clients repeat rounds. */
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
  limitedQueue,
  stalledQueue,
  boundedQueue,
  typedQueue,
  scheduledQueue,
  burstQueue,
  deniedMutex,
  deniedRwLock,
  tryLock,
  rate,
  everyMethod,
  spreadMultiLock,
  spreadQueue,
  spreadShards,
  shutdownCallbacks,
  shutdownHolds,
  once,
  forceRelease,
  handOver,
  reservation,
  ...applicationHolders,
  ...applicationBarriers,
  ...maxHoldWorkloads,
  threadedReservation,
  applicationPermits,
  partyIdDoubleBarrier,
  drainingShards,
  validatedConfig,
  validatedGroup,
  abortedRate,
  sharedReservation,
  counter,
  ids,
  transactions,
  mixedSemaphore,
  workQueue,
  strictWorkQueue,
  ...listWorkloads,
];

export const simulatedWorkloads: readonly SimulatedWorkload[] = [
  ...workloads,
  ...progressWorkloads,
  shares,
  ...listProgressWorkloads,
  listShares,
];

/** @throws RangeError if no workload with rounds has this name */
export function workloadNamed(name: string): Workload {
  return named(name, workloads);
}

/** @throws RangeError if no workload has this name */
export function simulatedWorkloadNamed(name: string): SimulatedWorkload {
  return named(name, simulatedWorkloads);
}

function named<T extends SimulatedWorkload>(name: string, all: readonly T[]): T {
  const found = all.find((each) => each.name === name);
  if (found) return found;
  const names = all.map((each) => each.name).join(', ');
  throw new RangeError(`there is no workload ${JSON.stringify(name)}; there are ${names}`);
}
