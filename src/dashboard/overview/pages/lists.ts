import { compareStrings } from '../../../base/collections.js';
import { processKey } from '../../../core/session/holder.js';
import { reservationOf } from '../../../core/wait-queue/ticket-value.js';
import type { KeyValue } from '../../../store/model/results.js';
import { compareIds, idOf } from '../resource-id.js';
import { type Barrier, barrierView, partyView } from '../resources/barriers.js';
import { rateLimiterView } from '../resources/rate-limiters.js';
import { heldSinceOf, ticketView } from '../resources/tickets.js';
import { type DecodedWaitQueue, lockView } from '../resources/wait-queues.js';
import type { Snapshot } from '../snapshot.js';
import type { ListName, ListRequest, ListRows, Page, ResourceId, TopRows } from '../views.js';
import { ListSearch } from './list-search.js';
import { processesIn } from './processes.js';
import { maxInRow, queueView, withProblem } from './rows.js';

const rowsPerPage = 100;
const maxTopRows = 20;
const ranks = { critical: 0, warning: 1, none: 2 } as const;

/** The items of a list that match a request, in order. Only the items that are shown become rows. */
interface Matches<Item, Row> {
  readonly items: readonly Item[];
  readonly rowOf: (item: Item) => Row;
  /** Among the top rows, a lower rank and then a greater size come first. */
  readonly rankOf: (item: Item) => number;
  readonly sizeOf: (item: Item) => number;
  readonly cursorOf: (item: Item) => string;
  /** Returns a function that checks whether an item follows a cursor. */
  readonly follows: (cursor: string) => (item: Item) => boolean;
}

type Select = <Item, Row>(matches: Matches<Item, Row>) => Page<Row>;
type Lists = { readonly [Name in ListName]: () => Page<ListRows[Name]> };

/** Returns a page of a list, by default ordered by namespace and name. @throws RangeError for an invalid `after` */
export function listPage<Name extends ListName>(
  snapshot: Snapshot,
  name: Name,
  request: ListRequest,
): Page<ListRows[Name]> {
  const { after } = request;
  return listsOf(snapshot, request, ({ items, rowOf, cursorOf, follows }) => {
    const start = after === undefined ? 0 : items.findIndex(follows(after));
    const page = start < 0 ? [] : items.slice(start, start + rowsPerPage);
    const last = page.at(-1);
    const next = last !== undefined && last !== items.at(-1) && { next: cursorOf(last) };
    return {
      rows: page.map(rowOf),
      count: items.length,
      ...(after !== undefined && { offset: start < 0 ? items.length : start }),
      ...next,
    };
  })[name]();
}

/** Returns the most important rows of each list. */
export function topRows(snapshot: Snapshot, request: ListRequest): TopRows {
  const lists = listsOf(snapshot, request, ({ items, rowOf, rankOf, sizeOf }) => {
    const ranked = items
      .map((item) => ({ item, rank: rankOf(item), size: sizeOf(item) }))
      .sort((a, b) => a.rank - b.rank || b.size - a.size); // stable, so ties stay in name order
    return { rows: ranked.slice(0, maxTopRows).map(({ item }) => rowOf(item)), count: items.length };
  });
  return {
    locks: lists.locks(),
    elections: lists.elections(),
    queues: lists.queues(),
    groups: lists.groups(),
    gates: lists.gates(),
    barriers: lists.barriers(),
    rateLimiters: lists.rateLimiters(),
    processes: lists.processes(),
  };
}

/** How to search and show one kind of resource. */
interface Traits<Item, Row> {
  /** Checks whether the search matches something in the resource, such as a process or an id. */
  readonly hasMatch: (item: Item) => boolean;
  readonly sizeOf: (item: Item) => number;
  readonly rowOf: (item: Item) => Row;
  /** Returns a time that orders the list ahead of the name. @default the list is ordered by name */
  readonly timeOf?: ((item: Item) => number) | undefined;
}

function listsOf(snapshot: Snapshot, { namespace, search = '', sort }: ListRequest, select: Select): Lists {
  const wanted = new ListSearch(search);
  const hasOwner = (tickets: readonly KeyValue[]): boolean =>
    tickets.some((ticket) => wanted.matchesOwner(ticket));
  const matchingParties = ({ parties, awaited }: Barrier): Barrier['parties'] =>
    wanted.isEmpty
      ? []
      : [...awaited, ...parties].filter(({ kv, id }) => wanted.matches(id) || wanted.matchesOwner(kv));
  const resources = <Item extends ResourceId, Row extends ResourceId>(
    all: readonly Item[],
    { hasMatch, sizeOf, rowOf, timeOf }: Traits<Item, Row>,
  ): Page<Row> =>
    select({
      items: (timeOf ? all.toSorted((a, b) => timeOf(a) - timeOf(b)) : all).filter(
        (item) =>
          (namespace === undefined || item.namespace === namespace) &&
          (wanted.isEmpty || wanted.matchesResource(item) || hasMatch(item)),
      ),
      rowOf: (item) => withProblem(snapshot, rowOf(item)),
      rankOf: (item) => ranks[snapshot.severityOf(item) ?? 'none'],
      sizeOf,
      cursorOf: (item) =>
        timeOf ? JSON.stringify([item.namespace, item.name, item.kind, timeOf(item)]) : idOf(item),
      follows: (cursor) => followsResource(cursor, timeOf),
    });
  const waitQueues = (isElection: boolean): Page<ListRows['locks']> =>
    resources(
      snapshot.waitQueues.filter(({ kind }) => (kind === 'election') === isElection),
      {
        hasMatch: ({ holders, waiters }) =>
          hasOwner(holders) ||
          hasOwner(waiters) ||
          (isElection &&
            [...holders, ...waiters].some((ticket) => wanted.matches(ticketView('election', ticket).value))),
        sizeOf: ({ waiters }) => waiters.length,
        rowOf: (waitQueue) => lockView(waitQueue, maxInRow),
        timeOf: sort === 'held' ? longestHoldOf : undefined,
      },
    );
  return {
    locks: () => waitQueues(false),
    elections: () => waitQueues(true),
    queues: () =>
      resources(snapshot.queues, {
        hasMatch: ({ paused, activity, groups, pausedGroups }) =>
          wanted.matchesProcess(paused?.by) ||
          activity.workers.some(({ holder }) => wanted.matchesProcess(holder)) ||
          [...groups.longest, ...pausedGroups].some(({ name }) => wanted.matches(name)),
        sizeOf: ({ jobs }) => Object.values(jobs).reduce((sum, count) => sum + count, 0),
        rowOf: (queue) => ({
          ...queueView(queue),
          causes: [...new Set(snapshot.problemsOf(queue).map(({ cause }) => cause))],
        }),
      }),
    groups: () =>
      resources(snapshot.groups, {
        hasMatch: ({ members }) =>
          members.some(
            ({ id, value, holder, standbys = [] }) =>
              wanted.matches(id) ||
              wanted.matches(value) ||
              [holder, ...standbys].some((each) => wanted.matchesProcess(each)),
          ),
        sizeOf: ({ memberCount }) => memberCount,
        rowOf: (group) => ({ ...group, members: group.members.slice(0, maxInRow) }),
      }),
    gates: () =>
      resources(snapshot.gates, {
        hasMatch: ({ closedBy }) => wanted.matchesProcess(closedBy),
        sizeOf: () => 0,
        rowOf: (gate) => gate,
      }),
    barriers: () =>
      resources(snapshot.barriers, {
        hasMatch: (barrier) => matchingParties(barrier).length > 0,
        sizeOf: ({ phase, parties }) => (phase === 'open' ? -1 : parties.length),
        rowOf: (barrier) => {
          const matches = matchingParties(barrier).slice(0, maxInRow).map(partyView);
          return { ...barrierView(barrier, maxInRow), ...(matches.length > 0 && { matches }) };
        },
      }),
    rateLimiters: () =>
      resources(snapshot.rateLimiters, {
        hasMatch: ({ granted, waiters }) => hasOwner(granted) || hasOwner(waiters),
        sizeOf: ({ waiters }) => waiters.length,
        rowOf: (limiter) => rateLimiterView(limiter, maxInRow),
      }),
    processes: () =>
      select({
        items: processesIn(snapshot).filter(
          (process) =>
            (namespace === undefined || process.namespaces.includes(namespace)) &&
            (wanted.matchesProcess(process) || process.namespaces.includes(search.trim())),
        ),
        rowOf: (process) => process,
        rankOf: ({ waitCount }) => -waitCount,
        sizeOf: ({ holdCount, jobCount }) => holdCount + jobCount,
        cursorOf: processKey,
        follows: (cursor) => (process) => compareStrings(processKey(process), cursor) > 0,
      }),
  };
}

/** Returns the start of the first holder's hold, which the row shows. A lock without one is listed last. */
function longestHoldOf({ holders: [first] }: DecodedWaitQueue): number {
  return (first && (heldSinceOf(first) ?? reservationOf(first)?.since)) ?? Number.MAX_SAFE_INTEGER;
}

function followsResource<Item extends ResourceId>(
  cursor: string,
  timeOf: (item: Item) => number = () => 0,
): (item: Item) => boolean {
  try {
    const [namespace, name, kind, time = 0] = JSON.parse(cursor) as unknown[];
    const last = { namespace, name, kind } as ResourceId;
    if (Object.values(last).every((part) => typeof part === 'string') && typeof time === 'number')
      return (item) => (timeOf(item) - time || compareIds(item, last)) > 0;
  } catch {
    // Rejected below, like any other invalid cursor.
  }
  throw new RangeError('after must be the `next` value of a previous page');
}
