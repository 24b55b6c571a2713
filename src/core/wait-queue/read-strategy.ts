import { toText } from '../../base/bytes.js';
import { get, type GetOp } from '../../store/model/operations.js';
import { type GetResult, kvsOf } from '../../store/model/results.js';
import { type Line, maxShortLineKeys, unread } from './wait-queue.js';
import { type LineReads, readsOf, type TicketEntry, statesOf, Ticket, type TicketRequest } from './ticket.js';

/**
 * Defines what a take (the transaction that creates a ticket) reads from its wait queues, and how the
 * ticket's position is derived from the results.
 */
export interface ReadStrategy {
  /** True if the reads list the whole wait queue, however long it is. */
  readonly isListing: boolean;
  /** Returns the reads for the transaction that creates the ticket. */
  readsOnCreate(lines: readonly Line[], keys: readonly string[]): readonly GetOp[];
  /**
   * Builds the ticket from the results of `readsOnCreate`. @returns undefined if a wait queue rejected the
   * ticket
   */
  ticketFromCreate(seen: LineReads, request: TicketRequest, keys: readonly string[]): Ticket | undefined;
  /** Returns the reads that find a ticket that may have been created by a request whose response was lost. */
  readsToFind(lines: readonly Line[], keys: readonly string[]): readonly GetOp[];
  /** Builds the ticket from the results of `readsToFind`. @returns undefined if it was not created */
  ticketFromFind(seen: LineReads, request: TicketRequest, keys: readonly string[]): Ticket | undefined;
  /** Returns the wait queue states from the results of `readsToFind`, if this strategy reads them. */
  linesIn(seen: LineReads, lines: readonly Line[]): ReturnType<typeof statesOf>;
}

/** The result can change between calls, so use one result for both a request and its response. */
export function readStrategyOf({ spec, reads, lines, views }: TicketRequest): ReadStrategy {
  if (reads === 'short line') return shortRead;
  if (reads === 'nothing') return noRead;
  if (reads === 'predecessor') return predecessorRead;
  if (spec.watches === 'predecessor') {
    const [line] = lines;
    return line && lines.length === 1 && views.idleWatches.has(line) ? predecessorRead : positionRead;
  }
  if (reads === 'place') return positionRead;
  const canShare = reads === undefined && lines.every((line) => !line.delay && views.isKnown(line));
  return canShare ? sharedRead : fullRead;
}

const fullRead: ReadStrategy = {
  isListing: true,
  readsOnCreate: readsOf,
  ticketFromCreate: (...args) => Ticket.fromReads(...args, true),
  readsToFind: readsOf,
  ticketFromFind: (...args) => Ticket.fromReads(...args),
  linesIn: (seen, lines) => statesOf(lines, seen),
};

/** Reads only whether the ticket is first. A count is cheap no matter how long the wait queue is. */
const positionRead: ReadStrategy = {
  isListing: false,
  readsOnCreate: (lines) => lines.flatMap((line) => line.counts()),

  ticketFromCreate(seen, request, keys) {
    const entries = entriesOf(request, keys, seen, 1, ([count]) => count?.count === 1);
    return new Ticket(request, entries, seen.revision, true);
  },

  readsToFind: (lines, keys) => lines.flatMap((line, i) => line.finds(keys[i] ?? '')),

  ticketFromFind(seen, request, keys) {
    const mine = kvsOf(seen.results).find(({ key }) => keys.includes(toText(key)));
    if (!mine) return undefined;
    const entries = entriesOf(request, keys, seen, 2, ([self, oldest]) => {
      const { createRevision } = self?.kvs[0] ?? {};
      return createRevision !== undefined && oldest?.kvs[0]?.createRevision === createRevision;
    });
    return new Ticket(request, entries, mine.createRevision, false);
  },

  linesIn: () => [],
};

/**
 * Also reads the tickets ahead, which saves the waiter its first check. etcd has to load and sort the wait
 * queue for that, so this is only for a single wait queue that was short and contended a moment ago.
 */
const predecessorRead: ReadStrategy = {
  ...positionRead,
  readsOnCreate: (lines) =>
    lines.flatMap((line) => [
      line.findsNewest(2),
      line.findsOldest(),
      ...(line.delay ? [line.delay.read()] : []),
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
  readsOnCreate: (lines) => lines.map((line) => get(line.range, { limit: maxShortLineKeys })),

  ticketFromCreate(seen, request, keys) {
    const isWhole = (seen.results as readonly GetResult[]).every(({ count }) => count <= maxShortLineKeys);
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
  readsOnCreate: (lines, keys) => [
    ...shortRead.readsOnCreate(lines, keys),
    ...keys.map((key) => get(key, { keysOnly: true })),
  ],

  ticketFromCreate(seen, request, keys) {
    const isCreated = kvsOf(seen.results.slice(-keys.length)).length === keys.length;
    return isCreated ? shortRead.ticketFromCreate(seen, request, keys) : undefined;
  },
};

/** @param readsPerLine the number of results per wait queue, excluding the read of its lock-delay marker */
function entriesOf(
  { lines }: TicketRequest,
  keys: readonly string[],
  { results }: LineReads,
  readsPerLine: number,
  isFirst: (results: readonly GetResult[]) => boolean,
): readonly TicketEntry[] {
  const responses = results as readonly GetResult[];
  let next = 0;
  return lines.map((line, i) => {
    const first = next;
    next += readsPerLine + (line.delay ? 1 : 0);
    const settings = kvsOf(responses.slice(first + readsPerLine, next));
    return {
      line,
      key: keys[i] ?? '',
      taken: settings.length > 0 ? { ...unread, settings } : unread,
      isFirst: isFirst(responses.slice(first, next)),
    };
  });
}
