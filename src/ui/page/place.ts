import type { JobView, ResourceId, ResourceKind, ViewRequest } from '../../overview/views.js';

/** Where somebody is: what is asked of the server, or the page on etcd, which needs only what every view brings. */
export type Place = ViewRequest | { readonly view: 'etcd' };

/** What the filters above the page are set to. */
export interface Filter {
  readonly namespace?: string;
  readonly search?: string;
}

const lists = ['locks', 'elections', 'queues', 'groups', 'gates'] as const;
const kinds: Readonly<Record<Exclude<ResourceKind, 'gate'>, 'line' | 'queue' | 'group'>> = {
  mutex: 'line',
  rwLock: 'line',
  semaphore: 'line',
  election: 'line',
  queue: 'queue',
  group: 'group',
};
const states: readonly JobView['state'][] = ['ready', 'grouped', 'delayed', 'held', 'running', 'dead'];

/** `#/locks?search=42`, `#/mutex/shop/orders%2F42`. */
export function addressOf(place: Place): string {
  const { path, query } = partsOf(place);
  const given = Object.entries(query).filter((entry): entry is [string, string] => Boolean(entry[1]));
  const text = new URLSearchParams(given).toString();
  return `#/${path.map(encodeURIComponent).join('/')}${text === '' ? '' : `?${text}`}`;
}

interface Parts {
  readonly path: readonly string[];
  readonly query: Readonly<Record<string, string | undefined>>;
}

function partsOf(place: Place): Parts {
  switch (place.view) {
    case 'home':
      return { path: [], query: { namespace: place.namespace, search: place.search } };
    case 'etcd':
      return { path: ['etcd'], query: {} };
    case 'line':
    case 'group':
      return { path: pathOf(place.thing), query: {} };
    case 'queue':
      return { path: pathOf(place.thing), query: { state: place.state, after: place.after } };
    case 'locks':
    case 'elections':
    case 'queues':
    case 'groups':
    case 'gates':
      return {
        path: [place.view],
        query: { namespace: place.namespace, search: place.search, after: place.after },
      };
  }
}

function pathOf({ kind, namespace, name }: ResourceId): string[] {
  return [kind, namespace, name];
}

export function placeOf(thing: ResourceId): Place {
  const { namespace, name, kind } = thing;
  if (kind === 'gate') return { view: 'gates', namespace, search: name };
  return { view: kinds[kind], thing: { namespace, kind, name } };
}

/** What the address in the browser names; the overview if that is nothing. */
export function placeAt(hash: string): Place {
  const [path = '', query] = hash.replace(/^#?\/?/, '').split('?', 2);
  const given = new URLSearchParams(query);
  const [first = '', namespace, name] = path.split('/').map(decode);
  const filter = pick(given, ['namespace', 'search']);
  const list = lists.find((each) => each === first);
  if (list !== undefined) return { view: list, ...filter, ...pick(given, ['after']) };
  if (first === 'etcd') return { view: 'etcd' };
  if (namespace === undefined || name === undefined || !Object.hasOwn(kinds, first))
    return { view: 'home', ...filter };
  const place = placeOf({ kind: first as ResourceKind, namespace, name });
  if (place.view !== 'queue') return place;
  const state = states.find((each) => each === given.get('state'));
  return { ...place, ...(state && { state }), ...pick(given, ['after']) };
}

function pick<Name extends string>(
  given: URLSearchParams,
  names: readonly Name[],
): { [Key in Name]?: string } {
  const found = names.flatMap((name) => {
    const value = given.get(name);
    return value ? [[name, value]] : [];
  });
  return Object.fromEntries(found) as { [Key in Name]?: string };
}

function decode(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    return part; // typed by hand
  }
}

export function keyOfThing({ namespace, kind, name }: ResourceId): string {
  return JSON.stringify([namespace, kind, name]);
}
