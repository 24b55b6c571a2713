import { weakMemo } from '../../base/collections.js';
import { ClosedError } from '../../base/errors.js';
import { checkNamespace } from '../../base/keys.js';
import type { Timer } from '../../base/runtime.js';
import { checkOptions, raceSignal } from '../../base/wait.js';
import type { Conclave } from '../../client/conclave.js';
import { Cache } from './cache/cache.js';
import { checkViewRequest } from './check-request.js';
import type { ConnectionState, OpenOverview, Overview, OverviewOptions } from './overview.js';
import { viewOf } from './pages/pages.js';
import { QueuePages } from './pages/queue-pages.js';
import { Histories } from './history.js';
import type { Snapshot } from './snapshot.js';
import type { View, ViewRequest } from './views.js';

/** How long the cache is kept after its last use. Prometheus usually scrapes once per minute. */
const idleTimeoutMs = 120_000;

/** Performs no I/O. @throws TypeError for an invalid namespace */
export const openOverview: OpenOverview = (conclave, options = {}) => new StoreOverview(conclave, options);

class StoreOverview implements Overview {
  readonly #conclave: Conclave;
  readonly #namespaces: readonly string[] | undefined;
  readonly #certificates: OverviewOptions['certificates'];
  /** The views of each snapshot, by the request as JSON. Each is built once for all its viewers. */
  readonly #views = new WeakMap<Snapshot, Map<string, Promise<View>>>();
  readonly #histories = new Histories();
  readonly #closing = new AbortController();
  #queuePages: QueuePages;
  #cache: Cache | undefined;
  #idleTimer: Timer | undefined;
  #watchers = 0;

  constructor(conclave: Conclave, options: OverviewOptions) {
    checkOptions(options, ['namespaces', 'certificates'], 'openOverview');
    this.#conclave = conclave;
    this.#certificates = options.certificates;
    this.#namespaces = options.namespaces === undefined ? undefined : checkNamespaces(options.namespaces);
    this.#queuePages = new QueuePages(conclave, this.#closing.signal);
  }

  async read(request: ViewRequest): Promise<View> {
    checkViewRequest(request);
    return this.#sharedView(await this.#useCache().snapshot(), request);
  }

  async *watch(request: ViewRequest, signal: AbortSignal): AsyncGenerator<View, void, undefined> {
    checkViewRequest(request);
    if (signal.aborted) return;
    const cache = this.#useCache();
    const isStopped = (): boolean => signal.aborted || this.#closing.signal.aborted;
    let previous = '';
    this.#watchers++;
    try {
      while (!isStopped()) {
        const snapshot = await raceSignal(cache.snapshot(), signal);
        const view = await raceSignal(this.#sharedView(snapshot, request), signal);
        const content = contentOf(view);
        if (content !== previous) yield view;
        previous = content;
        await cache.outdated(snapshot, signal);
      }
    } catch (error) {
      if (!isStopped()) throw error;
    } finally {
      this.#watchers--;
      if (!this.#closing.signal.aborted) this.#useCache();
    }
  }

  async connection(): Promise<ConnectionState> {
    const certificates = (await this.#certificates?.()) ?? [];
    return { certificates, replacements: this.#conclave.store.generation };
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.#closing.abort(new ClosedError('the overview is closed'));
    this.#discardCache();
    return Promise.resolve();
  }

  /** Opens the cache if necessary, and restarts its idle timeout. */
  #useCache(): Cache {
    this.#closing.signal.throwIfAborted();
    const { store, namespace } = this.#conclave;
    const onIdle = (): void => {
      if (this.#watchers === 0) this.#discardCache();
    };
    this.#idleTimer?.cancel();
    this.#idleTimer = store.runtime.setTimer(idleTimeoutMs, onIdle, { background: true });
    this.#cache ??= Cache.open(store, { own: namespace, namespaces: this.#namespaces }, this.#histories);
    return this.#cache;
  }

  #discardCache(): void {
    this.#idleTimer?.cancel();
    this.#cache?.close();
    this.#cache = undefined;
    this.#queuePages = new QueuePages(this.#conclave, this.#closing.signal);
  }

  #sharedView(snapshot: Snapshot, request: ViewRequest): Promise<View> {
    const views = this.#views.getOrInsertComputed(snapshot, () => new Map());
    const sources = { queuePages: this.#queuePages, histories: this.#histories };
    return views.getOrInsertComputed(JSON.stringify(request), () => viewOf(snapshot, request, sources));
  }
}

function checkNamespaces(names: readonly string[]): readonly string[] {
  if (!Array.isArray(names) || names.length === 0)
    throw new TypeError('namespaces must be a non-empty array of names');
  return [...new Set(names.map(checkNamespace))];
}

/** Serializes a view without its time and revision, which change even if nothing that is shown does. */
const contentOf = weakMemo((view: View): string => {
  const summary = { ...view.summary, at: '', revision: '', store: { ...view.summary.store, asOf: '' } };
  return JSON.stringify({ ...view, summary });
});
