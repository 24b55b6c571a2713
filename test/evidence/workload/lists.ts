import { prefix } from '../../../src/index.js';
import { burstQueue } from './burst-queue.js';
import { reachedInLists } from './check-lists.js';
import { priorityQueue } from './priority-queue.js';
import { queue } from './queue.js';
import { retryQueue } from './retry-queue.js';
import { spreadQueue } from './spread.js';
import {
  quietWorkQueue,
  silentWorkQueue,
  strictWorkQueue,
  threadedWorkQueue,
  workQueue,
} from './work-queue.js';
import type { Workload, WorkloadContext } from './workload.js';

/** Longer than the longest session TTL of a plan. */
const maxCleanupMs = 18_000;
const takeovers = ['takeover', 'takeover from a live worker', 'offer taken back'];
const faults = ['events dropped', 'mirror reloaded', 'stall begins', 'restored'];

/** The workloads of queues on format 2. */
export const listWorkloads: readonly Workload[] = [
  { ...onLists(queue, [...takeovers, ...faults, 'revived run', 'claim from afar']), skipsShortRun: false },
  onLists(priorityQueue, takeovers),
  onLists(retryQueue, takeovers),
  onLists(burstQueue, ['entry outlived its job']),
  onLists(spreadQueue, []),
  onLists(workQueue, [...takeovers, ...faults, 'entry outlived its job']),
  onLists(strictWorkQueue, takeovers),
  onLists(threadedWorkQueue, takeovers),
  onLists(quietWorkQueue, takeovers),
  onLists(silentWorkQueue, ['events dropped', 'mirror reloaded', 'restored']),
];

function onLists(workload: Workload, sometimes: readonly string[]): Workload {
  const listed = (context: WorkloadContext): WorkloadContext => ({ ...context, queueFormat: 2 });
  return {
    ...workload,
    name: `lists-${workload.name}`,
    weight: Math.max(4, workload.weight ?? 1),
    skipsShortRun: true,
    hasQueueFaults: true,
    skewedShare: 0.3,
    // Format 2 has no maintenance that promotes jobs.
    sometimes: [...(workload.sometimes ?? []).filter((each) => each !== 'queue.promoted'), ...sometimes],
    reached: reachedInLists,
    runRound: (context) => workload.runRound(listed(context)),
    async finish(context) {
      await workload.finish?.(listed(context));
      await awaitCleanup(context);
    },
  };
}

/** Lets the dispatcher clean up. It may have to wait for a lost response, or for the lease of a crashed worker. */
async function awaitCleanup(context: WorkloadContext): Promise<void> {
  const { store, namespace } = context.conclave;
  for (let waitedMs = 0; waitedMs < maxCleanupMs; waitedMs += 2_000) {
    await context.pause(2_000);
    const { kvs } = await store.get(prefix(`${namespace}/queue/`), { keysOnly: true });
    if (!kvs.some(({ key }) => Buffer.from(key).includes('/live/assigned/'))) return;
  }
}
