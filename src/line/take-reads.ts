import { toText } from '../base/bytes.js';
import { get, type GetOp } from '../store/model/operations.js';
import { type GetResult, kvsOf } from '../store/model/results.js';
import type { Line, LineState } from './line.js';
import { type LineReads, readsOf, type TicketEntry, statesOf, Ticket, type TicketRequest } from './ticket.js';

/**
 * Defines what a take (the transaction that creates a ticket) reads from its wait queues, and how the
 * ticket's position is derived from the results.
 */
export interface ReadStrategy {
  /** Returns the reads for the transaction that creates the ticket. */
  readsOnCreate(lines: readonly Line[]): readonly GetOp[];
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

export function readStrategyOf({ spec, reads }: TicketRequest): ReadStrategy {
  if (reads === 'short line') return shortRead;
  return spec.watches === 'predecessor' || reads === 'place' ? positionRead : fullRead;
}

const fullRead: ReadStrategy = {
  readsOnCreate: readsOf,
  ticketFromCreate: (...args) => Ticket.fromReads(...args, true),
  readsToFind: readsOf,
  ticketFromFind: (...args) => Ticket.fromReads(...args),
  linesIn: (seen, lines) => statesOf(lines, seen),
};

const unread: LineState = { revision: 0n, tickets: [], settings: [] };

/** Reads only whether the ticket is first. A count is cheap no matter how long the wait queue is. */
const positionRead: ReadStrategy = {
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

const maxShortLineKeys = 16;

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
