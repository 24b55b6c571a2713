import type { Bytes } from '../../base/bytes.js';
import { isConclaveError } from '../../base/errors.js';
import { whenAborted } from '../../base/when-aborted.js';
import type { Store } from '../../store/store.js';
import { lookAround } from '../discover.js';
import { folders, type Following, NamespaceCopy } from './namespace-cache.js';
import { NamespaceQueues } from '../queues/namespace-queues.js';
import type { Known } from '../snapshot.js';
import type { Unread } from '../diagnosis/etcd.js';

/** In a store with more than so many looks can find, the search goes on the next time. */
const looksAtATime = 8;
/** Other programs have keys such as `app/config/x` too: a namespace is worth its watches only if it has one of these. */
const shownFolders: readonly string[] = [...folders, 'queue'];

export interface Scope {
  /** Shown even if nothing is there, and to a user who may not look for others. */
  readonly own: string;
  /** Only these. @default all that this user may read */
  readonly namespaces: readonly string[] | undefined;
}

interface Followed {
  readonly copy: NamespaceCopy;
  readonly queues: NamespaceQueues;
  readonly leave: () => void;
}

/** The namespaces of a store, as they come and go. No method rejects: what has failed is `unread`. */
export class Namespaces {
  readonly #store: Store;
  readonly #scope: Scope;
  readonly #following: Following;
  readonly #followed = new Map<string, Followed>();
  /** Where the search goes on, and what it has found since it began. */
  #from: Bytes | undefined;
  readonly #found = new Set<string>();
  #hasSearched: boolean;

  /** No I/O. */
  constructor(store: Store, scope: Scope, following: Following) {
    this.#store = store;
    this.#scope = scope;
    this.#following = following;
    this.#hasSearched = scope.namespaces !== undefined;
  }

  /** In the order of their names. */
  get shown(): Known['namespaces'] {
    return [...this.#followed.values()]
      .filter((each) => each.copy.isReady && !isRefused(each))
      .map(({ copy, queues }) => ({ copy, queues: queues.counts }))
      .sort((a, b) => (a.copy.name < b.copy.name ? -1 : 1));
  }

  get unread(): readonly Unread[] {
    const unread = [...this.#followed].flatMap(([name, { copy, queues }]) => {
      const [error = queues.failure] = copy.failures.values();
      return error !== undefined || copy.isLate ? [{ what: `namespace ${name}`, error }] : [];
    });
    return this.#hasSearched ? unread : [{ what: 'the list of namespaces', error: undefined }, ...unread];
  }

  /** @throws AuthError if this user may read nothing at all */
  throwIfRefused(): void {
    const all = [...this.#followed.values()];
    if (all[0] && all.every(isRefused)) throw all[0].queues.failure;
  }

  /** Resolves when all that are known were read once. */
  async ready(): Promise<void> {
    await Promise.all([...this.#followed.values()].map(({ copy }) => copy.ready));
  }

  async discover(): Promise<void> {
    const { own, namespaces } = this.#scope;
    for (const name of namespaces ?? [own]) this.#follow(name);
    if (!namespaces)
      await this.#search().catch((error: unknown) => {
        if (isConclaveError(error, 'AUTH')) this.#hasSearched = true;
      });
    for (const { queues } of this.#followed.values()) await queues.discover();
  }

  async count(): Promise<void> {
    for (const { queues } of this.#followed.values()) await queues.count();
  }

  async #search(): Promise<void> {
    const { signal } = this.#following;
    for (let looks = 0; looks < looksAtATime; looks++) {
      const { found, next } = await lookAround(this.#store, { from: this.#from, signal });
      this.#from = next;
      for (const [name, things] of found) {
        if (!shownFolders.some((folder) => things.has(folder))) continue;
        this.#found.add(name);
        this.#follow(name);
      }
      if (next === undefined) {
        this.#endSearch();
        return;
      }
    }
  }

  #endSearch(): void {
    for (const [name, { copy, queues, leave }] of this.#followed) {
      const isGone = !this.#found.has(name) && copy.isEmpty && queues.counts.length === 0;
      if (isGone && name !== this.#scope.own) leave();
    }
    this.#found.clear();
    this.#hasSearched = true;
  }

  #follow(name: string): void {
    const { onChange, signal } = this.#following;
    if (signal.aborted || this.#followed.has(name)) return;
    const over = new AbortController();
    const leave = (): void => {
      forget();
      over.abort();
      this.#followed.delete(name);
    };
    const forget = whenAborted(signal, leave);
    const copy = new NamespaceCopy(this.#store, name, { onChange, signal: over.signal });
    this.#followed.set(name, { copy, queues: new NamespaceQueues(this.#store, name, over.signal), leave });
  }
}

function isRefused({ copy, queues }: Followed): boolean {
  const errors = [queues.failure, ...folders.map((folder) => copy.failures.get(folder))];
  return errors.every((error) => isConclaveError(error, 'AUTH'));
}
