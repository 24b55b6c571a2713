import type { Bytes } from '../../../base/bytes.js';
import { whenAborted } from '../../../base/cancellation.js';
import { isDenied } from '../../../store/request/rejections.js';
import type { Store } from '../../../store/store.js';
import type { Unread } from '../diagnosis/etcd.js';
import { discoverNamespaces } from '../discover.js';
import { NamespaceQueues } from '../queues/namespace-queues.js';
import type { NamespaceState } from '../snapshot.js';
import { folders, NamespaceCache, type WatchContext } from './namespace-cache.js';

/** If this many scans do not cover etcd, the next discovery continues where they stopped. */
const scansPerDiscovery = 8;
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
  /** The key at which the current search continues, and the namespaces that it has found. */
  #from: Bytes | undefined;
  readonly #found = new Set<string>();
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
      .map(({ cache, queues }) => ({ cache, queues: queues.states }))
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
    const { signal } = this.#context;
    for (let scans = 0; scans < scansPerDiscovery; scans++) {
      const { found, next } = await discoverNamespaces(this.#store, { from: this.#from, signal });
      this.#from = next;
      for (const [name, resources] of found) {
        if (!shownFolders.some((folder) => resources.has(folder))) continue;
        this.#found.add(name);
        this.#watch(name);
      }
      if (next === undefined) {
        this.#finishSearch();
        return;
      }
    }
  }

  #finishSearch(): void {
    for (const [name, { cache, queues, stop }] of this.#watched) {
      const isGone = !this.#found.has(name) && cache.isEmpty && queues.states.length === 0;
      if (isGone && name !== this.#scope.own) stop();
    }
    this.#found.clear();
    this.#hasSearched = true;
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

function isFullyDenied({ cache, queues }: Watched): boolean {
  const errors = [queues.failure, ...folders.map((folder) => cache.failures.get(folder))];
  return errors.every(isDenied);
}
