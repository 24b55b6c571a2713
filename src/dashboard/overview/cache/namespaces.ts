import { whenAborted } from '../../../base/cancellation.js';
import { NamespaceQueues } from '../../../queue/read/index.js';
import { type KeyRange, prefix } from '../../../store/model/operations.js';
import { isDenied } from '../../../store/request/rejections.js';
import type { Store } from '../../../store/store.js';
import type { Unread } from '../diagnosis/etcd.js';
import { NamespaceSearch, type ResourceNames } from '../discover.js';
import type { NamespaceState } from '../snapshot.js';
import { folders, NamespaceCache, type WatchContext } from './namespace-cache.js';

/** If this many keys do not cover etcd, the next discovery continues the search. */
const keysPerDiscovery = 25_600;
/** The keys of other applications are visited this often, because a namespace may have replaced them. */
const recheckForeignMs = 3_600_000;
/** Other applications have keys such as `app/config/x` too, so a namespace must have one of these folders. */
const shownFolders: readonly string[] = [...folders, 'queue'];

export interface NamespaceScope {
  /** The namespace that is shown even if it is empty, or if the user may not search for others. */
  readonly own: string;
  /** The only namespaces to show. @default all that the user may read */
  readonly namespaces: readonly string[] | undefined;
}

interface Watched {
  readonly cache: NamespaceCache;
  readonly queues: NamespaceQueues;
  readonly stop: () => void;
}

/** Tracks the namespaces in etcd as they come and go. No method rejects: failures appear in `unread`. */
export class Namespaces {
  readonly #store: Store;
  readonly #scope: NamespaceScope;
  readonly #context: WatchContext;
  readonly #watched = new Map<string, Watched>();
  /** The search that an earlier discovery did not finish. */
  #unfinished: NamespaceSearch | undefined;
  #foreign: { readonly ranges: readonly KeyRange[]; readonly until: number } | undefined;
  #hasSearched: boolean;

  constructor(store: Store, scope: NamespaceScope, context: WatchContext) {
    this.#store = store;
    this.#scope = scope;
    this.#context = context;
    this.#hasSearched = scope.namespaces !== undefined;
  }

  /** The readable namespaces, ordered by name. */
  get shown(): readonly NamespaceState[] {
    return [...this.#watched.values()]
      .filter((each) => each.cache.isReady && !isFullyDenied(each))
      .map(({ cache, queues }) => ({ cache, queues: queues.states, unreadQueues: queues.unread }))
      .sort((a, b) => (a.cache.name < b.cache.name ? -1 : 1));
  }

  get unread(): readonly Unread[] {
    const unread = [...this.#watched].flatMap(([name, { cache, queues }]) => {
      const [error = queues.failure] = cache.failures.values();
      const includesQueues = !cache.isReady || queues.failure !== undefined;
      return error !== undefined || cache.isLate ? [{ namespace: name, includesQueues, error }] : [];
    });
    if (this.#hasSearched) return unread;
    return [{ namespace: undefined, includesQueues: true, error: undefined }, ...unread];
  }

  /** Whether the user may read the queues of no namespace. */
  get isPollingDenied(): boolean {
    return [...this.#watched.values()].every(({ queues }) => isDenied(queues.failure));
  }

  /** @throws AuthError if the user may read nothing at all */
  throwIfDenied(): void {
    const all = [...this.#watched.values()];
    if (all[0] && all.every(isFullyDenied)) throw all[0].queues.failure;
  }

  /** Resolves when all known namespaces have been read once. */
  async ready(): Promise<void> {
    await Promise.all([...this.#watched.values()].map(({ cache }) => cache.ready));
  }

  async discover(): Promise<void> {
    const { own, namespaces } = this.#scope;
    for (const name of namespaces ?? [own]) this.#watch(name);
    if (!namespaces)
      await this.#search().catch((error: unknown) => {
        if (isDenied(error)) this.#hasSearched = true;
      });
    for (const { queues } of this.#watched.values()) await queues.discover();
  }

  async countJobs(): Promise<void> {
    for (const { queues } of this.#watched.values()) await queues.count();
  }

  async index(): Promise<void> {
    for (const { queues } of this.#watched.values()) await queues.index();
  }

  async #search(): Promise<void> {
    const now = this.#store.runtime.now();
    // An unfinished search still skips the old ranges, and would renew them.
    if (!this.#unfinished && this.#foreign && now >= this.#foreign.until) this.#foreign = undefined;
    // Only a search can tell whether a namespace that looks empty still has keys.
    const known = [...this.#watched].filter(([name, each]) => this.#mustStay(name, each));
    this.#unfinished ??= new NamespaceSearch(this.#store, {
      known: known.map(([name]) => name),
      foreign: this.#foreign?.ranges,
    });
    const search = this.#unfinished;
    await search.advance(keysPerDiscovery, this.#context.signal);
    for (const [name, resources] of search.found) {
      if (isShown(resources)) this.#watch(name);
      this.#watched.get(name)?.queues.add(resources.get('queue') ?? []);
      resources.get('queue')?.clear(); // a queue may be deleted before the search continues
    }
    if (!search.isDone) return;
    for (const [name, each] of this.#watched) {
      const isMissing = !search.known.includes(name) && !isShown(search.found.get(name));
      if (isMissing && !this.#mustStay(name, each)) each.stop();
    }
    this.#unfinished = undefined;
    const ranges = [...search.foreign, ...largeHiddenFolders(search)];
    this.#foreign = { ranges, until: this.#foreign?.until ?? now + recheckForeignMs };
    this.#hasSearched = true;
  }

  #mustStay(name: string, { cache, queues }: Watched): boolean {
    return name === this.#scope.own || !cache.isEmpty || !queues.isEmpty;
  }

  #watch(name: string): void {
    const { onChange, signal } = this.#context;
    if (signal.aborted || this.#watched.has(name)) return;
    const stopping = new AbortController();
    const stop = (): void => {
      forget();
      stopping.abort();
      this.#watched.delete(name);
    };
    const forget = whenAborted(signal, stop);
    const cache = new NamespaceCache(this.#store, name, { onChange, signal: stopping.signal });
    this.#watched.set(name, { cache, queues: new NamespaceQueues(this.#store, name, stopping.signal), stop });
  }
}

function isShown(resources: ResourceNames | undefined): boolean {
  return shownFolders.some((folder) => resources?.has(folder));
}

function largeHiddenFolders({ found }: NamespaceSearch): readonly KeyRange[] {
  return [...found].flatMap(([namespace, resources]) =>
    [...resources]
      .filter(([folder, names]) => names.has('+') && !shownFolders.includes(folder))
      .map(([folder]) => prefix(`${namespace}/${folder}/`)),
  );
}

function isFullyDenied({ cache, queues }: Watched): boolean {
  const errors = [queues.failure, ...folders.map((folder) => cache.failures.get(folder))];
  return errors.every(isDenied);
}
