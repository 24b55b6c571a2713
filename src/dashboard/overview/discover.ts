import { type Bytes, toBytes, toText } from '../../base/bytes.js';
import { keyText } from '../../store/model/key-text.js';
import { range } from '../../store/model/operations.js';
import type { Store } from '../../store/store.js';

/** One scan costs at most this many reads of this many keys, without values, however large etcd is. */
const maxReads = 16;
const keysPerRead = 200;

/** The key prefixes of a namespace, in key order. */
const folders = [
  'config',
  'counter',
  'cron',
  'cyclic-barrier',
  'delay',
  'did',
  'double-barrier',
  'election',
  'gate',
  'group',
  'ids',
  'latch',
  'lock',
  'once',
  'outbox',
  'queue',
  'rate',
  'rw',
  'semaphore',
  'session',
  'shards',
];

/** Matches the start of `<ns>/<folder>/<name>`. A namespace does not start or end with a slash. */
const conclaveKey = new RegExp(`^([^/].*?)(?<!/)/(${folders.join('|')})/([^/]+)`, 's');

/** The names of resources, by folder. The name `+` means that the folder has more. */
export type ResourceNames = Map<string, Set<string>>;

export interface DiscoverOptions {
  /** A namespace to skip. */
  readonly own?: string | undefined;
  /** The `next` of the previous scan. @default the first key */
  readonly from?: Bytes | undefined;
  readonly signal?: AbortSignal;
}

/** The namespaces that one scan found. `next` is undefined if it reached the last key. */
export interface Discovered {
  readonly found: ReadonlyMap<string, ResourceNames>;
  readonly next: Bytes | undefined;
}

/**
 * Finds the namespaces in etcd with short reads of keys, which skip the rest of each folder.
 *
 * @throws AuthError for a user who may not read all keys; UnavailableError, ClosedError
 */
export async function discoverNamespaces(
  store: Store,
  { own, from = '\0', signal }: DiscoverOptions = {},
): Promise<Discovered> {
  const found = new Map<string, ResourceNames>();
  for (let reads = 0; reads < maxReads; reads++) {
    const { kvs, more } = await store.get(range(from, '\0'), { limit: keysPerRead, keysOnly: true, signal });
    const keys = kvs.map(({ key }) => toText(key));
    for (const key of keys) {
      const [, namespace, folder = '', name = ''] = conclaveKey.exec(key) ?? [];
      if (namespace === undefined || namespace === own) continue;
      const names = found.get(namespace) ?? (new Map() as ResourceNames);
      found.set(namespace, names.set(folder, (names.get(folder) ?? new Set()).add(name)));
    }
    const last = kvs.at(-1)?.key;
    if (!more || last === undefined) return { found, next: undefined };
    from = toBytes(nextKey(keys, own, found));
    if (keyText(from) <= keyText(last)) from = new Uint8Array([...last, 0]); // the key is not valid UTF-8
  }
  return { found, next: from };
}

/** Returns the next key to read: after the current folder, the namespace `own`, or another application's keys. */
function nextKey(
  keys: readonly string[],
  own: string | undefined,
  found: ReadonlyMap<string, ResourceNames>,
): string {
  const last = keys.at(-1) ?? '';
  const [, namespace, folder = ''] = conclaveKey.exec(last) ?? [];
  if (namespace === undefined) return skipForeign(keys, last);
  if (namespace === own) return endOf(`${own}/`);
  found.get(namespace)?.get(folder)?.add('+');
  return endOf(`${namespace}/${folder}/`);
}

/**
 * Skips a prefix only if another application's keys under it have filled a whole read. It may also be a
 * namespace, so the folders that Conclave would use in it are not skipped.
 */
function skipForeign(keys: readonly string[], last: string): string {
  if (last.startsWith('/')) return endOf('/');
  const shared = keys.some((key) => conclaveKey.test(key)) ? '' : sharedFolder(keys[0] ?? '', last);
  if (shared === '') return `${last}\0`;
  return folders.map((folder) => `${shared}${folder}/`).find((start) => start > last) ?? endOf(shared);
}

/** Returns the longest common prefix that ends with a slash, or an empty string. */
function sharedFolder(a: string, b: string): string {
  let length = 0;
  while (length < a.length && a[length] === b[length]) length++;
  return a.slice(0, a.slice(0, length).lastIndexOf('/') + 1);
}

/** Returns the first key after a prefix that ends with a slash. */
function endOf(start: string): string {
  return `${start.slice(0, -1)}0`;
}
