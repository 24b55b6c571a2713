import { toText } from '../../base/bytes.js';
import { get, type GetOp } from '../../store/model/operations.js';
import { type GetResult, kvsOf } from '../../store/model/results.js';
import { type WaitQueue, maxShortQueueKeys, unread } from './wait-queue.js';
import {
  type WaitQueueReads,
  readsOf,
  type TicketEntry,
  statesOf,
  Ticket,
  type TicketRequest,
} from './ticket.js';

/**
 * Defines what a take (the transaction that creates a ticket) reads from its wait queues, and how the
 * ticket's position is derived from the results.
 */
export interface ReadStrategy {
  /** True if the reads list the whole wait queue, however long it is. */
  readonly isListing: boolean;
  /** Returns the reads for the transaction that creates the ticket. */
  readsOnCreate(waitQueues: readonly WaitQueue[], keys: readonly string[]): readonly GetOp[];
  /**
   * Builds the ticket from the results of `readsOnCreate`. @returns undefined if a wait queue rejected the
   * ticket
   */
  ticketFromCreate(seen: WaitQueueReads, request: TicketRequest, keys: readonly string[]): Ticket | undefined;
  /** Returns the reads that find a ticket that may have been created by a request whose response was lost. */
  readsToFind(waitQueues: readonly WaitQueue[], keys: readonly string[]): readonly GetOp[];
  /** Builds the ticket from the results of `readsToFind`. @returns undefined if it was not created */
  ticketFromFind(seen: WaitQueueReads, request: TicketRequest, keys: readonly string[]): Ticket | undefined;
  /** Returns the wait queue states from the results of `readsToFind`, if this strategy reads them. */
  waitQueuesIn(seen: WaitQueueReads, waitQueues: readonly WaitQueue[]): ReturnType<typeof statesOf>;
}

/** The result can change between calls, so use one result for both a request and its response. */
export function readStrategyOf({ spec, reads, waitQueues, views }: TicketRequest): ReadStrategy {
  if (reads === 'all if short') return shortRead;
  if (reads === 'nothing') return noRead;
  if (reads === 'predecessor') return predecessorRead;
  if (spec.watches === 'predecessor') {
    const [waitQueue] = waitQueues;
    return waitQueue && waitQueues.length === 1 && views.idleWatches.has(waitQueue)
      ? predecessorRead
      : positionRead;
  }
  if (reads === 'position') return positionRead;
  const canShare =
    reads === undefined && waitQueues.every((waitQueue) => !waitQueue.delay && views.isKnown(waitQueue));
  return canShare ? sharedRead : fullRead;
}

const fullRead: ReadStrategy = {
  isListing: true,
  readsOnCreate: readsOf,
  ticketFromCreate: (...args) => Ticket.fromReads(...args, true),
  readsToFind: readsOf,
  ticketFromFind: (...args) => Ticket.fromReads(...args),
  waitQueuesIn: (seen, waitQueues) => statesOf(waitQueues, seen),
};

/** Reads only whether the ticket is first. A count is cheap no matter how long the wait queue is. */
const positionRead: ReadStrategy = {
  isListing: false,
  readsOnCreate: (waitQueues) => waitQueues.flatMap((waitQueue) => waitQueue.countQueries()),

  ticketFromCreate(seen, request, keys) {
    const entries = entriesOf(request, keys, seen, 1, ([count]) => count?.count === 1);
    return new Ticket(request, entries, seen.revision, true);
  },

  readsToFind: (waitQueues, keys) =>
    waitQueues.flatMap((waitQueue, i) => waitQueue.ticketQueries(keys[i] ?? '')),

  ticketFromFind(seen, request, keys) {
    const mine = kvsOf(seen.results).find(({ key }) => keys.includes(toText(key)));
    if (!mine) return undefined;
    const entries = entriesOf(request, keys, seen, 2, ([self, oldest]) => {
      const { createRevision } = self?.kvs[0] ?? {};
      return createRevision !== undefined && oldest?.kvs[0]?.createRevision === createRevision;
    });
    return new Ticket(request, entries, mine.createRevision, false);
  },

  waitQueuesIn: () => [],
};

/**
 * Also reads the tickets ahead, which saves the waiter its first check. etcd has to load and sort the wait
 * queue for that, so this is only for a single wait queue that was short and contended a moment ago.
 */
const predecessorRead: ReadStrategy = {
  ...positionRead,
  readsOnCreate: (waitQueues) =>
    waitQueues.flatMap((waitQueue) => [
      waitQueue.newestQuery(2),
      waitQueue.oldestQuery(),
      ...(waitQueue.delay ? [waitQueue.delay.read()] : []),
    ]),

  ticketFromCreate(seen, request, keys) {
    const [newest, first] = seen.results as readonly GetResult[];
    const [predecessor, oldest] = [newest?.kvs[1], first?.kvs[0]];
    const entries = entriesOf(request, keys, seen, 2, () => newest?.count === 1).map((entry) =>
      predecessor && oldest ? { ...entry, ahead: { predecessor, oldest } } : entry,
    );
    return new Ticket(request, entries, seen.revision, true);
  },
};

/** Reads no range, so the transaction does not conflict with the creation of other tickets. */
const noRead: ReadStrategy = {
  ...positionRead,
  readsOnCreate: () => [],

  ticketFromCreate: (seen, request, keys) =>
    new Ticket(
      request,
      entriesOf(request, keys, seen, 0, () => false),
      seen.revision,
      true,
    ),

  readsToFind: (_, keys) => keys.map((key) => get(key)),

  ticketFromFind(seen, request, keys) {
    const [mine] = kvsOf(seen.results);
    return (
      mine &&
      new Ticket(
        request,
        entriesOf(request, keys, seen, 1, () => false),
        mine.createRevision,
        false,
      )
    );
  },
};

/** Reads a short wait queue like `fullRead`, and leaves a longer one unread. */
const shortRead: ReadStrategy = {
  ...positionRead,
  readsOnCreate: (waitQueues) =>
    waitQueues.map((waitQueue) => get(waitQueue.range, { limit: maxShortQueueKeys })),

  ticketFromCreate(seen, request, keys) {
    const isWhole = (seen.results as readonly GetResult[]).every(({ count }) => count <= maxShortQueueKeys);
    if (isWhole) return fullRead.ticketFromCreate(seen, request, keys);
    const entries = entriesOf(request, keys, seen, 1, () => false);
    return new Ticket(request, entries, seen.revision, true);
  },
};

/**
 * Like `shortRead`, for a ticket that can get a long wait queue from the client's view. If every ticket
 * listed it, 1,000 tickets of one process would read 500,000 keys. It also reads the ticket itself, because
 * the wait queue may have rejected it.
 */
const sharedRead: ReadStrategy = {
  ...shortRead,
  readsOnCreate: (waitQueues, keys) => [
    ...shortRead.readsOnCreate(waitQueues, keys),
    ...keys.map((key) => get(key, { keysOnly: true })),
  ],

  ticketFromCreate(seen, request, keys) {
    const isCreated = kvsOf(seen.results.slice(-keys.length)).length === keys.length;
    return isCreated ? shortRead.ticketFromCreate(seen, request, keys) : undefined;
  },
};

/** @param readsPerWaitQueue the number of results per wait queue, excluding the read of its lock-delay marker */
function entriesOf(
  { waitQueues }: TicketRequest,
  keys: readonly string[],
  { results }: WaitQueueReads,
  readsPerWaitQueue: number,
  isFirst: (results: readonly GetResult[]) => boolean,
): readonly TicketEntry[] {
  const responses = results as readonly GetResult[];
  let next = 0;
  return waitQueues.map((waitQueue, i) => {
    const first = next;
    next += readsPerWaitQueue + (waitQueue.delay ? 1 : 0);
    const settings = kvsOf(responses.slice(first + readsPerWaitQueue, next));
    return {
      waitQueue,
      key: keys[i] ?? '',
      initialState: settings.length > 0 ? { ...unread, settings } : unread,
      isFirst: isFirst(responses.slice(first, next)),
    };
  });
}
