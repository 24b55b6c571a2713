import { isoTime } from '../../base/runtime.js';
import type { LineKind } from '../../core/wait-queue/kinds.js';
import type { Resources } from './diagnosis/diagnose.js';
import { otherNamespacesOf, type RootCause } from './diagnosis/root-causes.js';
import type { DecodedWaitQueue } from './resources/wait-queues.js';
import { sinceOf } from './resources/tickets.js';
import type { CauseCount, LockCounts, NamespaceView, Problem } from './views.js';

export function namespaceView(name: string, resources: Resources, sessions: number): NamespaceView {
  const { waitQueues, queues, groups, gates, barriers, rateLimiters } = resources;
  const elections = waitQueues.filter(({ kind }) => kind === 'election').length;
  return {
    ...{ name, sessions, elections, locks: waitQueues.length - elections },
    lines: lockCounts(waitQueues),
    orphanShards: sum(groups, ({ orphanShards = [] }) => orphanShards.length),
    closedGates: gates.length,
    waiters: sum(waitQueues, ({ kind, waiters }) => (kind === 'election' ? 0 : waiters.length)),
    queues: queues.length,
    jobs: sum(queues, ({ jobs }) => sum(Object.values(jobs), (count) => count) - jobs.dead),
    running: sum(queues, ({ jobs }) => jobs.running),
    dead: sum(queues, ({ jobs }) => jobs.dead),
    members: sum(groups, ({ memberCount }) => memberCount),
    barriers: barriers.length,
    rateLimiters: rateLimiters.length,
  };
}

function lockCounts(waitQueues: readonly DecodedWaitQueue[]): readonly LockCounts[] {
  const kinds = new Map<LineKind, { holders: number; waiters: number; oldest: number }>();
  for (const { kind, holders, waiters } of waitQueues) {
    const counts = kinds.get(kind) ?? { holders: 0, waiters: 0, oldest: Infinity };
    kinds.set(kind, counts);
    counts.holders += holders.length;
    counts.waiters += waiters.length;
    const [first] = waiters;
    counts.oldest = Math.min(counts.oldest, (first && sinceOf(first)) ?? Infinity);
  }
  return [...kinds].map(([kind, { holders, waiters, oldest }]) => ({
    ...{ kind, holders, waiters },
    ...(oldest !== Infinity && { oldestSince: isoTime(oldest) }),
  }));
}

export function causeCounts(rootCauses: readonly RootCause[]): readonly CauseCount[] {
  const counts = new Map<string, Omit<CauseCount, 'count'> & { count: number }>();
  for (const {
    finding: { about, cause },
    severity,
  } of rootCauses) {
    const id = `${cause} ${severity} ${about?.namespace ?? ''}`;
    const known = counts.get(id);
    if (known) known.count++;
    else counts.set(id, { ...(about && { namespace: about.namespace }), cause, severity, count: 1 });
  }
  return [...counts.values()];
}

/** Counts, by namespace and severity, the root causes elsewhere that affect a namespace. */
export function externalProblemCounts(
  rootCauses: readonly RootCause[],
): ReadonlyMap<string, Record<Problem['severity'], number>> {
  const counts = new Map<string, Record<Problem['severity'], number>>();
  for (const root of rootCauses)
    for (const namespace of otherNamespacesOf(root)) {
      const own = counts.get(namespace) ?? { critical: 0, warning: 0 };
      own[root.severity]++;
      counts.set(namespace, own);
    }
  return counts;
}

function sum<T>(items: readonly T[], valueOf: (item: T) => number): number {
  return items.reduce((total, item) => total + valueOf(item), 0);
}
