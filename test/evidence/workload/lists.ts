import { burstQueue } from './burst-queue.js';
import { reachedInLists } from './check-lists.js';
import { priorityQueue } from './priority-queue.js';
import { queue } from './queue.js';
import { retryQueue } from './retry-queue.js';
import { spreadQueue } from './spread.js';
import { quietWorkQueue, strictWorkQueue, threadedWorkQueue, workQueue } from './work-queue.js';
import type { Workload, WorkloadContext } from './workload.js';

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
      await context.pause(2_000); // lets the dispatcher clean up after the other workers
    },
  };
}
