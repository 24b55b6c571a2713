import { holderOf, type Standing, viewOf } from '../resources/lines.js';
import type { Picture } from '../snapshot.js';
import { compareIds, idOf, isSame } from '../resource-id.js';
import type {
  WaitCycle,
  TopRows,
  GateView,
  GroupView,
  LineView,
  ListRequest,
  Page,
  QueueView,
  ResourceId,
  View,
} from '../views.js';

const rowsPerPage = 100;
const mostFirst = 20;
/** Of holders and waiters in a list, and of members. */
const mostShown = 5;
/** Of one that somebody looks at. */
export const mostTickets = 100;
const ranks = { critical: 0, warning: 1, none: 2 } as const;

type ListName = 'locks' | 'elections' | 'queues' | 'groups' | 'gates';

/** What a list shows of a thing, and what makes one more interesting than others. */
interface Rows<Row extends ResourceId> {
  readonly all: readonly Row[];
  /** Names of people and programs besides its own, to search in. */
  readonly names: (row: Row) => Iterable<string>;
  readonly size: (row: Row) => number;
}

export function lineView(picture: Picture, line: Standing, most: number): LineView {
  const problem = picture.problemOf(line);
  return { ...viewOf(line, most), ...(problem && { problem }) };
}

function linesOf({ lines }: Picture, isElection: boolean): Rows<Standing> {
  return {
    all: lines.filter(({ kind }) => (kind === 'election') === isElection),
    names: ({ holders, waiters }) => [...holders, ...waiters].map((ticket) => holderOf(ticket)?.name ?? ''),
    size: ({ waiters }) => waiters.length,
  };
}

function queuesOf({ queues }: Picture): Rows<QueueView> {
  return {
    all: queues,
    names: ({ pausedBy }) => (pausedBy ? [pausedBy.name] : []),
    size: ({ jobs }) => Object.values(jobs).reduce((sum, count) => sum + count, 0),
  };
}

function groupsOf({ groups }: Picture): Rows<GroupView> {
  return {
    all: groups,
    names: ({ members }) => members.flatMap(({ id, holder }) => [id, holder?.name ?? '']),
    size: ({ memberCount }) => memberCount,
  };
}

function gatesOf({ gates }: Picture): Rows<GateView> {
  return { all: gates, names: ({ closedBy }) => (closedBy ? [closedBy.name] : []), size: () => 0 };
}

function shortGroup(group: GroupView): GroupView {
  return { ...group, members: group.members.slice(0, mostShown) };
}

/** A page of a list, in the order of namespaces and names. @throws RangeError for an `after` that no page has given */
export function listView(picture: Picture, request: ListRequest & { readonly view: ListName }): View {
  const { summary } = picture;
  const { view } = request;
  const show = (line: Standing): LineView => lineView(picture, line, mostShown);
  switch (view) {
    case 'locks':
    case 'elections':
      return { view, summary, page: pageOf(linesOf(picture, view === 'elections'), request, show) };
    case 'queues':
      return { view, summary, page: pageOf(queuesOf(picture), request, (queue) => queue) };
    case 'groups':
      return { view, summary, page: pageOf(groupsOf(picture), request, shortGroup) };
    case 'gates':
      return { view, summary, page: pageOf(gatesOf(picture), request, (gate) => gate) };
  }
}

/** Of each list what deserves a look before the rest. */
export function homeView(picture: Picture, request: Omit<ListRequest, 'after'>): View {
  const { summary, circles } = picture;
  const first = <Row extends ResourceId, Shown>(rows: Rows<Row>, show: (row: Row) => Shown): Page<Shown> => {
    const found = search(rows, request);
    const ranked = found
      .map((row) => ({ row, rank: ranks[picture.problemOf(row)?.severity ?? 'none'], size: rows.size(row) }))
      .sort((a, b) => a.rank - b.rank || b.size - a.size); // stable: equals stay in the order of their names
    return { rows: ranked.slice(0, mostFirst).map(({ row }) => show(row)), count: found.length };
  };
  const show = (line: Standing): LineView => lineView(picture, line, mostShown);
  const all: TopRows = {
    locks: first(linesOf(picture, false), show),
    elections: first(linesOf(picture, true), show),
    queues: first(queuesOf(picture), (queue) => queue),
    groups: first(groupsOf(picture), shortGroup),
    gates: first(gatesOf(picture), (gate) => gate),
  };
  return { view: 'home', summary, circles, first: all };
}

/** What its holders wait for themselves, and what its waiters hold. */
export function lineDetails(picture: Picture, thing: ResourceId & { readonly kind: LineView['kind'] }): View {
  const { summary, circles } = picture;
  const line = picture.lines.find((each) => isSame(each, thing));
  const nobody = { ...thing, holders: [], waiters: [], limit: undefined };
  const sessions = new Set((line?.holders ?? []).map(({ lease }) => lease));
  const waiting = new Set((line?.waiters ?? []).map(({ lease }) => lease));
  const locks = picture.lines.filter((other) => other !== line && other.kind !== 'election');
  const wanted = locks.filter(({ waiters }) =>
    waiters.some(({ lease }) => lease !== 0n && sessions.has(lease)),
  );
  const held = locks.filter(({ holders }) => holders.some(({ lease }) => lease !== 0n && waiting.has(lease)));
  const others = [...new Set([...wanted, ...held])]; // in this order: a waiter may hold thousands
  const { holders, waiters } = line ?? nobody;
  const shown = [...holders.slice(0, mostTickets), ...waiters.slice(0, mostTickets)].map(
    ({ lease }) => lease,
  );
  return {
    ...{ view: 'line', summary },
    line: lineView(picture, line ?? nobody, mostTickets),
    blockedBy: others.slice(0, mostFirst).map((other) => viewOf(other, mostShown, shown)),
    circles: circles.filter(({ links }: WaitCycle) => links.some((link) => isSame(link.thing, thing))),
  };
}

function pageOf<Row extends ResourceId, Shown>(
  rows: Rows<Row>,
  request: ListRequest,
  show: (row: Row) => Shown,
): Page<Shown> {
  const found = search(rows, request);
  const { after } = request;
  const last = after === undefined ? undefined : thingIn(after);
  const start = last ? found.findIndex((row) => compareIds(row, last) > 0) : 0;
  const page = start < 0 ? [] : found.slice(start, start + rowsPerPage);
  const end = page.at(-1);
  const isLast = start < 0 || start + page.length === found.length;
  return { rows: page.map(show), count: found.length, ...(!isLast && end && { next: idOf(end) }) };
}

function search<Row extends ResourceId>(
  { all, names }: Rows<Row>,
  { namespace, search = '' }: ListRequest,
): readonly Row[] {
  const wanted = search.trim().toLowerCase();
  const has = (name: string): boolean => name.toLowerCase().includes(wanted);
  const isThere = (row: Row): boolean => namespace === undefined || row.namespace === namespace;
  const isFound = (row: Row): boolean => wanted === '' || has(row.name) || [...names(row)].some(has);
  return all.filter((row) => isThere(row) && isFound(row));
}

function thingIn(after: string): ResourceId {
  try {
    const [namespace, name, kind] = JSON.parse(after) as unknown[];
    if ([namespace, name, kind].every((part) => typeof part === 'string'))
      return { namespace, name, kind } as ResourceId;
  } catch {
    // The same as any other text.
  }
  throw new RangeError('after must be the `next` value of a previous page');
}
