import { type KeyRange, prefix, range } from '../../store/model/operations.js';
import { SkipScan } from '../../store/read/skip-scan.js';
import type { Store } from '../../store/store.js';

const pageSize = 200;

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
const conclaveKey = new RegExp(`^([^/].*?)(?<!/)/(${folders.join('|')})/([^/]+/?)`, 's');

/**
 * The encoded names of resources, by folder. A name ends with a slash if it has keys below it. The name `+` means
 * that the folder has more.
 */
export type ResourceNames = Map<string, Set<string>>;

export interface SearchOptions {
  /** The namespaces whose folders are not read. */
  readonly known: readonly string[];
  /** The `foreign` ranges of earlier searches, which are not read either. Undefined for the first search. */
  readonly foreign?: readonly KeyRange[] | undefined;
}

/** One search for the namespaces in etcd, with short reads of keys that skip the rest of each folder. */
export class NamespaceSearch {
  readonly known: readonly string[];
  readonly found: Map<string, ResourceNames> = new Map();
  /** The ranges that were skipped because they have the keys of other applications. */
  readonly foreign: KeyRange[];
  readonly #scan: SkipScan;

  constructor(store: Store, { known, foreign }: SearchOptions) {
    this.known = known;
    this.foreign = [...(foreign ?? [])];
    this.#scan = new SkipScan(store, '', {
      pageSize,
      known: [prefix('/'), ...this.foreign, ...known.flatMap(foldersOf)],
      isRepeated: foreign !== undefined,
    });
  }

  get isDone(): boolean {
    return this.#scan.isDone;
  }

  /**
   * Continues until the search is done, or this call has read `maxKeys` keys.
   *
   * @throws AuthError for a user who may not read all keys; UnavailableError, ClosedError
   */
  async advance(maxKeys: number, signal?: AbortSignal): Promise<void> {
    for (let keys = 0; keys < maxKeys && !this.isDone;)
      keys += await this.#scan.step((page, options) => this.#onPage(page, options), signal);
  }

  #onPage(keys: readonly string[], { more }: { readonly more: boolean }): readonly KeyRange[] {
    for (const key of keys) {
      const [, namespace, folder = '', name = ''] = conclaveKey.exec(key) ?? [];
      if (namespace === undefined) continue;
      const names = this.found.getOrInsertComputed(namespace, () => new Map());
      names.getOrInsertComputed(folder, () => new Set()).add(name);
    }
    if (!more) return [];
    const [, namespace, folder = ''] = conclaveKey.exec(keys.at(-1) ?? '') ?? [];
    if (namespace !== undefined) {
      this.found.get(namespace)?.get(folder)?.add('+');
      return [prefix(`${namespace}/${folder}/`)];
    }
    const skipped = foreignAfter(keys);
    this.foreign.push(...skipped);
    return skipped;
  }
}

/** Searches briefly, however large etcd is. @throws the same errors as `NamespaceSearch.advance` */
export async function discoverNamespaces(
  store: Store,
  known: readonly string[] = [],
): Promise<NamespaceSearch> {
  const search = new NamespaceSearch(store, { known });
  await search.advance(6_400);
  return search;
}

/** Another namespace can be nested between these prefixes. */
function foldersOf(namespace: string): readonly KeyRange[] {
  return folders.map((folder) => prefix(`${namespace}/${folder}/`));
}

/**
 * Skips a prefix only if another application's keys under it have filled a whole page. It may also be a
 * namespace, so the folders that Conclave would use in it are not skipped.
 */
function foreignAfter(keys: readonly string[]): readonly KeyRange[] {
  const last = keys.at(-1) ?? '';
  const shared = keys.some((key) => conclaveKey.test(key)) ? '' : sharedFolder(keys[0] ?? '', last);
  if (shared === '') return [];
  const next = folders.map((folder) => `${shared}${folder}/`).find((start) => start > last);
  return [range(last, next ?? endOf(shared))];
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
