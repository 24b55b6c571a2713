import { fromIsoTime, isoTime } from '../base/runtime.js';
import type { LineKind } from '../line/line-kinds.js';
import { Sessions } from './resources/sessions.js';
import { findCircles } from './diagnosis/wait-cycles.js';
import type { EtcdState } from './etcd-members.js';
import { gatesIn, groupsIn } from './resources/groups.js';
import { holderOf, linesIn, sinceOf, type Standing } from './resources/lines.js';
import type { NamespaceCopy } from './cache/namespace-cache.js';
import type { Orphans } from './diagnosis/unowned-shards.js';
import {
  inOrderOfUrgency,
  type Judged,
  problemOfCircle,
  problemOfGate,
  problemOfGroup,
  problemOfLine,
  problemOfQueue,
  problemOfUnread,
  problemsOfStore,
  type Unread,
} from './diagnosis/etcd.js';
import type { QueueCounts } from './queues/observed-queue.js';
import { compareIds, isSame } from './resource-id.js';
import type {
  WaitCycle,
  GateView,
  GroupView,
  LineCounts,
  NamespaceView,
  Problem,
  QueueView,
  StoreView,
  Summary,
  ResourceId,
} from './views.js';

const mostProblems = 50;

/** All that is known of a store at a time. */
export interface Known {
  readonly now: number;
  readonly revision: bigint;
  readonly store: Omit<StoreView, 'members' | 'alarms'>;
  readonly etcd: EtcdState;
  readonly namespaces: readonly { readonly copy: NamespaceCopy; readonly queues: readonly QueueCounts[] }[];
  readonly unread: readonly Unread[];
  readonly orphans: Orphans;
}

/** The same, judged and in order: what all views are made of. */
export interface Picture {
  readonly summary: Summary;
  /** All lists are in the order of namespaces, names and kinds. */
  readonly lines: readonly Standing[];
  readonly queues: readonly QueueView[];
  readonly groups: readonly GroupView[];
  readonly gates: readonly GateView[];
  readonly circles: readonly WaitCycle[];
  readonly problemOf: (thing: ResourceId) => Problem | undefined;
}

export function pictureOf(known: Known): Picture {
  const { revision, store, etcd, namespaces, unread, orphans } = known;
  // While the store is away nothing grows older: nobody knows whether it is still so.
  const now = store.isAnswering ? known.now : fromIsoTime(store.asOf);
  const parts = namespaces.map(({ copy, queues }) => {
    const sessions = new Sessions(copy);
    return {
      ...{ name: copy.name, queues, sessions: sessions.count },
      lines: linesIn(copy).map((line) => sessions.attribute(line)),
      groups: groupsIn(copy),
      gates: gatesIn(copy),
    };
  });
  const lines = parts.flatMap((part) => part.lines).sort(compareIds);
  const groups = parts.flatMap((part) => part.groups).sort(compareIds);
  const gates = parts.flatMap((part) => part.gates).sort(compareIds);
  const counts = parts.flatMap((part) => part.queues);
  const circles = findCircles(lines, now);
  const judged = [
    ...(store.isAnswering ? unread.map(problemOfUnread) : []),
    ...circles.map(problemOfCircle),
    ...lines.map((line) => problemOfLine(line, now)),
    ...counts.map((queue) => problemOfQueue(queue, now)),
    ...orphans.see(groups, now).map(([group, orphaned]) => problemOfGroup(group, orphaned)),
    ...gates.map((gate) => problemOfGate(gate, now)),
  ].filter((each): each is Judged => each !== undefined);
  const view: StoreView = { ...store, ...etcd };
  const problems = inOrderOfUrgency([...problemsOfStore(view, known.now), ...judged]);
  const problemOf = indexOf(problems);
  return {
    summary: {
      ...{ at: isoTime(known.now), revision: String(revision), store: view },
      namespaces: parts.map(namespaceView),
      problems: problems.slice(0, mostProblems),
      problemCount: problems.length,
      criticalCount: problems.filter(({ severity }) => severity === 'critical').length,
      allowsChanges: false,
    },
    ...{ lines, groups, gates, problemOf },
    queues: counts.map((queue) => queueView(queue, problemOf)).sort(compareIds),
    circles: circles.map(({ links }) => ({ links })),
  };
}

/** Finds the first problem of a thing. By its name, which costs nothing to make: it is asked for each row of each list. */
function indexOf(problems: readonly Problem[]): Picture['problemOf'] {
  const byName = new Map<string | undefined, readonly Problem[]>();
  for (const problem of problems)
    byName.set(problem.about?.name, [...(byName.get(problem.about?.name) ?? []), problem]);
  return (thing) => byName.get(thing.name)?.find(({ about }) => about && isSame(about, thing));
}

function queueView(queue: QueueCounts, problemOf: Picture['problemOf']): QueueView {
  const { namespace, name, jobs, workers, claims, paused, oldestSince, perMinute } = queue;
  const thing = { namespace, kind: 'queue', name } as const;
  const problem = problemOf(thing);
  const [pausedBy, since] = paused ? [holderOf(paused), sinceOf(paused)] : [];
  return {
    ...{ ...thing, jobs, workers, claims, isPaused: paused !== undefined },
    ...(pausedBy && { pausedBy }),
    ...(since !== undefined && { pausedSince: isoTime(since) }),
    ...(oldestSince !== undefined && { oldestSince: isoTime(oldestSince) }),
    ...(perMinute && { perMinute }),
    ...(problem && { problem }),
  };
}

interface Part {
  readonly name: string;
  readonly lines: readonly Standing[];
  readonly queues: readonly QueueCounts[];
  readonly groups: readonly GroupView[];
  readonly gates: readonly GateView[];
  readonly sessions: number;
}

function namespaceView({ name, lines, queues, groups, gates, sessions }: Part): NamespaceView {
  const sum = <T>(all: readonly T[], of: (each: T) => number): number =>
    all.reduce((total, each) => total + of(each), 0);
  const elections = lines.filter(({ kind }) => kind === 'election').length;
  return {
    ...{ name, sessions, elections, locks: lines.length - elections },
    lines: lineCounts(lines),
    orphanShards: sum(groups, ({ orphanShards = [] }) => orphanShards.length),
    closedGates: gates.length,
    waiters: sum(lines, ({ kind, waiters }) => (kind === 'election' ? 0 : waiters.length)),
    queues: queues.length,
    jobs: sum(queues, ({ jobs }) => sum(Object.values(jobs), (number) => number) - jobs.dead),
    dead: sum(queues, ({ jobs }) => jobs.dead),
    members: sum(groups, ({ memberCount }) => memberCount),
  };
}

function lineCounts(lines: readonly Standing[]): readonly LineCounts[] {
  const kinds = new Map<LineKind, { holders: number; waiters: number; oldest: number }>();
  for (const { kind, holders, waiters } of lines) {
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
