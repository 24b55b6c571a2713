import { prefix } from '../../../src/index.js';
import { restored } from '../history/injected-faults.js';
import { checkDrained } from '../history/jobs/check-operators.js';
import { JobHistory } from '../history/jobs/job-history.js';
import { checkRuns } from '../history/limits/check-runs.js';
import { boundedQueue } from './bounded-queue.js';
import { burstQueue } from './burst-queue.js';
import { prefixOf, reachedInLists } from './check-lists.js';
import { editedQueue } from './edited-queue.js';
import { flowQueue } from './flow-queue.js';
import { limitedQueue } from './limited-queue.js';
import { managedQueue } from './managed-queue.js';
import { historyOf, mixedQueue } from './mixed-queue.js';
import { priorityQueue } from './priority-queue.js';
import { queue } from './queue.js';
import { retryQueue } from './retry-queue.js';
import { scheduledQueue } from './scheduled-queue.js';
import { spreadQueue } from './spread.js';
import { stalledQueue } from './stalled-queue.js';
import { typedQueue } from './typed-queue.js';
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
/** Format 2 has no slots, and no maintenance that promotes jobs. */
const onlyInFormat1 = ['queue.promoted', 'row takeSlot', 'row yieldSlot', 'row readmit'];

/** The workloads of queues on format 2. */
export const listWorkloads: readonly Workload[] = [
  { ...onLists(queue, [...takeovers, ...faults, 'revived run', 'claim from afar']), skipsShortRun: false },
  onLists(priorityQueue, takeovers),
  onLists(retryQueue, takeovers),
  onLists(managedQueue, takeovers),
  onLists(burstQueue, ['entry outlived its job']),
  onLists(spreadQueue, []),
  onLists(workQueue, [...takeovers, ...faults, 'entry outlived its job']),
  onLists(strictWorkQueue, takeovers),
  onLists(threadedWorkQueue, takeovers),
  onLists(quietWorkQueue, takeovers),
  onLists(silentWorkQueue, ['events dropped', 'mirror reloaded', 'restored']),
  onLists(flowQueue, takeovers),
  onTimeline(mixedQueue, []),
  onTimeline(limitedQueue, [...takeovers, 'start refunded', 'pause ended by a turn', 'suspect deferred']),
  onTimeline(stalledQueue, takeovers),
  onTimeline(boundedQueue, []),
  onTimeline(typedQueue, []),
  onTimeline(scheduledQueue, []),
  onTimeline(editedQueue, [
    'split a stretch in three',
    'edited an offer',
    'edits shared a transaction',
    'edited the new front of a list',
    'entry outlived its job',
  ]),
];

/** Adapts a workload whose checkers do not replay the layout of the keys. */
function onLists(workload: Workload, sometimes: readonly string[]): Workload {
  return {
    ...inFormat2(workload, sometimes),
    check(evidence) {
      const history = new JobHistory(evidence.entries, evidence.changes, prefixOf(evidence));
      return [...workload.check(evidence), ...history.timeline.violations, ...checkRuns(history)];
    },
  };
}

/**
 * Adapts a workload with the checkers of `history/jobs`. After a restore, only their checks of the stored keys apply,
 * and those of claims against pauses and concurrency.
 */
function onTimeline(workload: Workload, sometimes: readonly string[]): Workload {
  return {
    ...inFormat2(workload, sometimes),
    check(evidence) {
      const history = historyOf(evidence);
      const own = workload.check(evidence);
      if (history.notes(restored).length === 0) return [...own, ...checkRuns(history)];
      const claims = own.filter(({ rule, what }) => rule === 'concurrency' || what.endsWith('was paused'));
      return [...history.timeline.violations, ...checkDrained(history), ...claims, ...checkRuns(history)].map(
        ({ rule, what }) => ({ rule, what: `in a run with a restore, ${what}` }),
      );
    },
  };
}

function inFormat2(workload: Workload, sometimes: readonly string[]): Workload {
  const listed = (context: WorkloadContext): WorkloadContext => ({ ...context, queueFormat: 2 });
  return {
    ...workload,
    name: `lists-${workload.name}`,
    weight: Math.max(4, workload.weight ?? 1),
    skipsShortRun: true,
    hasQueueFaults: true,
    skewedShare: 0.3,
    sometimes: [...(workload.sometimes ?? []).filter((each) => !onlyInFormat1.includes(each)), ...sometimes],
    reached: (evidence) => [...(workload.reached?.(evidence) ?? []), ...reachedInLists(evidence)],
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
