import type { WaitQueue } from '../../../core/wait-queue/wait-queue.js';
import type { Ticket } from '../../../core/wait-queue/ticket.js';
import { type Compare, get } from '../../../store/model/operations.js';
import type { KeyValue } from '../../../store/model/results.js';
import { readAtLeast } from '../../../store/read/read-at-least.js';
import { QueueLimits } from '../../limits/queue-limits.js';
import type { QueueContext } from '../../model/context.js';
import type { Search, SearchResult, WaitingJob } from '../../model/search.js';
import { maxSpares } from '../claim.js';

/** The number of tickets that a worker reads on each side of its own, and of workers that claim concurrently. */
export const maxNeighbors: number = maxSpares;
/** The number of jobs that a worker reads. If there are more, they are not shared out. */
export const maxSharedJobs = 256;

export interface IdleContext extends QueueContext {
  readonly search: Search;
  readonly waitQueue: WaitQueue;
}

/** An idle worker's surroundings in the wait queue, and the first ready jobs, at one revision. */
export interface IdlePosition {
  readonly revision: bigint;
  /** How long the read took. */
  readonly roundTripMs: number;
  /** The key that pauses the queue, if it is paused. */
  readonly pause: KeyValue | undefined;
  /** Empty while the queue is paused. */
  readonly jobs: readonly WaitingJob[];
  /** Set if a watch reported the jobs, which may have dropped earlier ones. The claim checks that none precedes them. */
  readonly areFirst?: readonly Compare[];
  /** The number of idle workers that share the jobs, including this one. */
  readonly workers: number;
  /** Whether the first job was already waiting when this worker joined. */
  readonly joinedBacklog: boolean;
  /** Whether another worker has woken this one, or marked it as stalled. */
  readonly isWoken: boolean;
  /** The nearest sleeping worker ahead. Without one, this worker is first. */
  readonly predecessor: KeyValue | undefined;
  /** The workers nearby, including this one, that were woken after the first job arrived. */
  readonly claiming: readonly KeyValue[];
  /** The sleeping neighbors behind, nearest first. */
  readonly successors: readonly KeyValue[];
  /** The number of tickets ahead, or undefined if too many are behind to tell. */
  readonly index: number | undefined;
}

/**
 * The version of a ticket is its worker's state. Other workers advance it by rewriting the ticket. A worker that is not
 * asleep claims a job or goes to the back. The others leave jobs for a woken worker, but not for a stalled one.
 */
export const ticketVersions = { asleep: 1n, woken: 2n, stalled: 3n } as const;

function isAsleep(ticket: KeyValue): boolean {
  return ticket.version === ticketVersions.asleep;
}

/** @throws SessionLostError; ConflictError if another client removed the ticket */
export async function readPosition(
  context: IdleContext,
  ticket: Ticket,
  signal: AbortSignal,
): Promise<IdlePosition> {
  const { client, layout, waitQueue, search } = context;
  const sentAt = client.runtime.now();
  const reads = [get(layout.controls), ...waitQueue.neighborQueries(ticket.createRevision, maxNeighbors)];
  const found = await readAtLeast(ticket.createRevision, search.first(maxSharedJobs, signal, reads));
  const position = observePosition(context, ticket, { ...found, sentAt });
  if (!position) return ticket.explainGone(signal);
  return position;
}

/**
 * Decodes a search that also read the controls and the neighbors, and updates the queue's known limits.
 *
 * @returns undefined if the ticket is gone
 */
export function observePosition(
  context: IdleContext,
  ticket: Ticket,
  { revision, jobs, others, sentAt }: SearchResult & { readonly sentAt: number },
): IdlePosition | undefined {
  const [controls, selfAndOlder, newer] = others;
  const [self, ...ahead] = selfAndOlder?.kvs ?? [];
  const behind = newer?.kvs ?? []; // a worker that is joining does not read them
  const pause = QueueLimits.of(context).observe(revision, controls?.kvs);
  if (self?.createRevision !== ticket.createRevision) return undefined;
  const ticketCount = selfAndOlder?.count ?? 1; // all tickets, because etcd counts before it filters
  const stalled = [...ahead, ...behind].filter(({ version }) => version >= ticketVersions.stalled);
  const firstJobRevision = jobs[0]?.modRevision ?? revision;
  return {
    revision,
    roundTripMs: context.client.runtime.now() - sentAt,
    pause,
    jobs: pause ? [] : jobs,
    workers: ticketCount - stalled.length,
    joinedBacklog: firstJobRevision < ticket.createRevision,
    isWoken: !isAsleep(self),
    predecessor: ahead.find(isAsleep),
    claiming: [...ahead, self, ...behind].filter(
      (each) => each.version === ticketVersions.woken && each.modRevision > firstJobRevision,
    ),
    successors: behind.filter(isAsleep),
    index: behind.length < maxNeighbors ? ticketCount - behind.length - 1 : undefined,
  };
}
