import { type Bytes, toBytes, toText } from '../base/bytes.js';
import { keyText } from '../store/model/key-text.js';
import { range } from '../store/model/operations.js';
import type { Store } from '../store/store.js';

/** A look at a store of any size costs this many reads at most, of this many keys each, without values. */
const mostReads = 16;
const keysPerRead = 200;

/** Of a namespace, in the order of keys. */
const folders = [
  ...['config', 'counter', 'cron', 'cyclic-barrier', 'delay', 'did', 'double-barrier'],
  ...['election', 'gate', 'group', 'ids', 'latch', 'lock', 'outbox'],
  ...['queue', 'rate', 'rw', 'semaphore', 'session', 'shards'],
];

/** `<ns>/<folder>/<name>`, and what stands below. A namespace does not begin or end with a slash. */
const ours = new RegExp(`^([^/].*?)(?<!/)/(${folders.join('|')})/([^/]+)`, 's');

/** Names of things by their folder; a plus stands for those that were not read. */
export type Things = Map<string, Set<string>>;

export interface LookAroundOptions {
  /** A namespace that is passed over. */
  readonly own?: string | undefined;
  /** Where the look before has ended. @default at the first key */
  readonly from?: Bytes | undefined;
  readonly signal?: AbortSignal;
}

/** What was found, and where to go on; `next` is undefined if that was all. */
export interface Surroundings {
  readonly found: ReadonlyMap<string, Things>;
  readonly next: Bytes | undefined;
}

/**
 * Finds the namespaces of a store by short reads of keys, which pass over the rest of each folder.
 *
 * @throws AuthError for a user who may not read all of the store; UnavailableError, ClosedError
 */
export async function lookAround(
  store: Store,
  { own, from = '\0', signal }: LookAroundOptions = {},
): Promise<Surroundings> {
  const found = new Map<string, Things>();
  for (let reads = 0; reads < mostReads; reads++) {
    const { kvs, more } = await store.get(range(from, '\0'), { limit: keysPerRead, keysOnly: true, signal });
    const keys = kvs.map(({ key }) => toText(key));
    for (const key of keys) {
      const [, namespace, folder = '', name = ''] = ours.exec(key) ?? [];
      if (namespace === undefined || namespace === own) continue;
      const things = found.get(namespace) ?? (new Map() as Things);
      found.set(namespace, things.set(folder, (things.get(folder) ?? new Set()).add(name)));
    }
    const last = kvs.at(-1)?.key;
    if (!more || last === undefined) return { found, next: undefined };
    from = toBytes(behind(keys, own, found));
    if (keyText(from) <= keyText(last)) from = new Uint8Array([...last, 0]); // a key that is no text
  }
  return { found, next: from };
}

/** The next key worth a look: behind the rest of a folder, of our own namespace, or of what another program has there. */
function behind(
  keys: readonly string[],
  own: string | undefined,
  found: ReadonlyMap<string, Things>,
): string {
  const last = keys.at(-1) ?? '';
  const [, namespace, folder = ''] = ours.exec(last) ?? [];
  if (namespace === undefined) return behindForeign(keys, last);
  if (namespace === own) return endOf(`${own}/`);
  found.get(namespace)?.get(folder)?.add('+');
  return endOf(`${namespace}/${folder}/`);
}

/** Passes over a folder only if it has filled a whole read with keys of others, and not over where ours would be if it is a namespace. */
function behindForeign(keys: readonly string[], last: string): string {
  if (last.startsWith('/')) return endOf('/');
  const shared = keys.some((key) => ours.test(key)) ? '' : sharedFolder(keys[0] ?? '', last);
  if (shared === '') return `${last}\0`;
  return folders.map((folder) => `${shared}${folder}/`).find((start) => start > last) ?? endOf(shared);
}

/** The innermost one, with its slash; empty if there is none. */
function sharedFolder(a: string, b: string): string {
  let length = 0;
  while (length < a.length && a[length] === b[length]) length++;
  return a.slice(0, a.slice(0, length).lastIndexOf('/') + 1);
}

/** The first key behind all that begin with this; it ends with a slash. */
function endOf(start: string): string {
  return `${start.slice(0, -1)}0`;
}
