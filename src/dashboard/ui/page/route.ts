import type {
  JobTab,
  ListName,
  ProcessId,
  ResourceId,
  ResourceKind,
  ViewRequest,
} from '../../overview/views.js';

/** Identifies a page. It is the request for its view, except that the etcd page needs only the summary. */
export type PageRoute = ViewRequest | { readonly view: 'etcd' };
export type QueueRoute = Extract<PageRoute, { readonly view: 'queue' }>;
export type ListRoute = Extract<PageRoute, { readonly view: ListName }>;

/** The values of the search field and the namespace selector. */
export interface Filter {
  readonly namespace?: string;
  readonly search?: string;
}

export const listTitles: Readonly<Record<ListName, string>> = {
  queues: 'Queues',
  locks: 'Locks',
  barriers: 'Barriers and latches',
  rateLimiters: 'Rate limiters',
  elections: 'Elections',
  groups: 'Membership groups',
  gates: 'Closed gates',
  processes: 'Processes',
};
export const listNames = Object.keys(listTitles) as readonly ListName[];

const viewsByKind = {
  mutex: 'line',
  rwLock: 'line',
  semaphore: 'line',
  election: 'line',
  queue: 'queue',
  group: 'group',
  cyclicBarrier: 'barrier',
  doubleBarrier: 'barrier',
  latch: 'barrier',
  rateLimiter: 'rateLimiter',
} as const satisfies Record<Exclude<ResourceKind, 'gate'>, PageRoute['view']>;

const states: readonly JobTab[] = ['ready', 'grouped', 'delayed', 'held', 'running', 'dead', 'completed'];
export const recentFilters = ['all', 'completed', 'dead', 'cancelled'] as const;

/** Returns the URL fragment of a route, such as `#/locks?search=42` or `#/mutex/shop/orders%2F42`. */
export function hrefOf(route: PageRoute): string {
  const { path, query = {} } = partsOf(route);
  const given = Object.entries(query).filter((entry): entry is [string, string] => Boolean(entry[1]));
  const text = new URLSearchParams(given).toString();
  return `#/${path.map((part) => encodeURIComponent(part.toWellFormed())).join('/')}${text && `?${text}`}`;
}

/** Returns the part of a route's URL that identifies its page. The rest selects a tab, a filter or a part of a list. */
export function pathOfPage(route: PageRoute): string {
  return hrefOf(route).replace(/\?.*/, '');
}

interface Parts {
  readonly path: readonly string[];
  readonly query?: Readonly<Record<string, string | undefined>>;
}

function partsOf(route: PageRoute): Parts {
  if (route.view === 'home') return { path: [], query: { namespace: route.namespace, search: route.search } };
  if (route.view === 'etcd') return { path: ['etcd'] };
  if (route.view === 'job') return { path: [...pathOf(route.thing), 'job', route.id] };
  if (route.view === 'process') {
    const { name, host, pid } = route.process;
    return { path: ['process', host, String(pid), name] };
  }
  if (route.view === 'queue') {
    const { thing, group, order, errorGroup, type, search, recent, after } = route;
    const state = route.state === 'auto' || route.state === 'all' ? undefined : route.state;
    const stopped = route.isStopped ? 'true' : undefined;
    const query = { group, state, recent, order, errorGroup, type, search, after, stopped };
    return { path: pathOf(thing), query };
  }
  if ('thing' in route) return { path: pathOf(route.thing) };
  const { view, namespace, search, sort, after } = route;
  return { path: [view], query: { namespace, search, sort, after } };
}

function pathOf({ kind, namespace, name }: ResourceId): string[] {
  return [kind, namespace, name];
}

/** Returns the route of a resource's page. A gate has no page, so its route is a search in the list. */
export function routeOf({ namespace, kind, name }: ResourceId): PageRoute {
  if (kind === 'gate') return { view: 'gates', namespace, search: name };
  return { view: viewsByKind[kind], thing: { namespace, kind, name } };
}

/** Returns the route of a URL fragment, or the route of the overview if the fragment is not valid. */
export function parseRoute(hash: string): PageRoute {
  const [path = '', queryText] = hash.replace(/^#?\/?/, '').split('?', 2);
  const query = new URLSearchParams(queryText);
  const [first = '', ...rest] = path.split('/').map(decode);
  const filter = pick(query, ['namespace', 'search']);
  const list = listNames.find((each) => each === first);
  if (list !== undefined) {
    const isSorted = isSortable(list) && query.get('sort') === 'held';
    return { view: list, ...filter, ...(isSorted && { sort: 'held' }), ...pick(query, ['after']) };
  }
  if (first === 'etcd') return { view: 'etcd' };
  const route = first === 'process' ? parseProcess(rest) : parseResource([first, ...rest], query);
  return route ?? { view: 'home', ...filter };
}

export function isSortable(list: ListName): boolean {
  return list === 'locks' || list === 'elections';
}

function parseProcess([host, pid = '', name]: readonly string[]): PageRoute | undefined {
  if (host === undefined || name === undefined || !/^\d+$/.test(pid)) return undefined;
  return { view: 'process', process: { name, host, pid: Number(pid) } };
}

function parseResource(path: readonly string[], query: URLSearchParams): PageRoute | undefined {
  const [kind = '', namespace, name, child, id] = path;
  if (namespace === undefined || name === undefined || !Object.hasOwn(viewsByKind, kind)) return undefined;
  const route = routeOf({ kind: kind as ResourceKind, namespace, name });
  if (route.view !== 'queue') return route;
  if (child === 'job' && id !== undefined) return { view: 'job', thing: route.thing, id };
  const recent = recentFilters.find((each) => each === query.get('recent'));
  if (recent) return { ...route, recent, ...pick(query, ['after']) };
  const filter = pick(query, ['type', 'search']);
  const isSearch = (filter.type ?? filter.search) !== undefined;
  const state = [...states, ...(isSearch ? (['recent'] as const) : [])].find(
    (each) => each === query.get('state'),
  );
  return {
    ...route,
    ...(state && { state }),
    ...(query.get('order') === 'newest' && { order: 'newest' }),
    ...pick(query, ['group', 'errorGroup', 'after']),
    ...(state !== 'completed' && filter),
    ...(query.has('stopped') && { isStopped: true }),
  };
}

function pick<Name extends string>(
  query: URLSearchParams,
  names: readonly Name[],
): { [Key in Name]?: string } {
  const found = names.flatMap((name) => {
    const value = query.get(name);
    return value ? [[name, value]] : [];
  });
  return Object.fromEntries(found) as { [Key in Name]?: string };
}

function decode(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    return part; // A URL that was typed by hand can contain a bare percent sign.
  }
}

/** Returns the filter of a route, or undefined if its page cannot be filtered. */
export function filterOf(route: PageRoute): Filter | undefined {
  if (route.view === 'etcd' || route.view === 'process' || 'thing' in route) return undefined;
  const { namespace, search } = route;
  return { ...(namespace !== undefined && { namespace }), ...(search !== undefined && { search }) };
}

/** Returns a string that identifies a resource, for use as a list key. */
export function resourceKey({ namespace, kind, name }: ResourceId): string {
  return JSON.stringify([namespace, kind, name]);
}

/** Returns a string that identifies a process, for use as a list key. */
export function processRowKey({ name, host, pid }: ProcessId): string {
  return JSON.stringify([name, host, pid]);
}
