import { ClosedError } from '../base/errors.js';
import { checkNamespace } from '../base/keys.js';
import type { Timer } from '../base/runtime.js';
import { checkOptions, raceSignal } from '../base/wait.js';
import type { Conclave } from '../conclave.js';
import type { LineKind } from '../line/line-kinds.js';
import { checkRequest } from './check-request.js';
import { Copy } from './cache/cache.js';
import { homeView, lineDetails, listView, mostTickets } from './pages/lists.js';
import type { OpenOverview, Overview, OverviewOptions } from './overview.js';
import type { Picture } from './snapshot.js';
import { emptyPage, QueuePages, type QueueRequest } from './pages/page-cache.js';
import { isSame } from './resource-id.js';
import type { ResourceId, View, ViewRequest } from './views.js';

/** So long after the last look the copy is kept: whoever collects metrics comes once a minute. */
const restMs = 120_000;

/** No I/O. @throws TypeError for a bad namespace */
export const openOverview: OpenOverview = (conclave, options = {}) => new StoreOverview(conclave, options);

class StoreOverview implements Overview {
  readonly #conclave: Conclave;
  readonly #namespaces: readonly string[] | undefined;
  /** Each view of a picture is made once, however many look at it. By the request as JSON. */
  readonly #views = new WeakMap<Picture, Map<string, Promise<View>>>();
  #pages: QueuePages;
  #isDisposed = false;
  #copy: Copy | undefined;
  #rest: Timer | undefined;
  #watching = 0;

  constructor(conclave: Conclave, options: OverviewOptions) {
    checkOptions(options, ['namespaces'], 'openOverview');
    this.#conclave = conclave;
    this.#namespaces = options.namespaces === undefined ? undefined : checkNamespaces(options.namespaces);
    this.#pages = new QueuePages(conclave);
  }

  async read(request: ViewRequest): Promise<View> {
    checkRequest(request);
    return this.#sharedView(await this.#look().picture(), request);
  }

  async *watch(request: ViewRequest, signal: AbortSignal): AsyncGenerator<View, void, undefined> {
    checkRequest(request);
    if (signal.aborted) return;
    const copy = this.#look();
    const isOver = (): boolean => signal.aborted || this.#isDisposed;
    let last = '';
    this.#watching++;
    try {
      while (!isOver()) {
        const picture = await raceSignal(copy.picture(), signal);
        const view = await raceSignal(this.#sharedView(picture, request), signal);
        const essence = essenceOf(view);
        if (essence !== last) yield view;
        last = essence;
        await copy.outdated(picture, signal);
      }
    } catch (error) {
      if (!isOver()) throw error;
    } finally {
      this.#watching--;
      if (!this.#isDisposed) this.#look();
    }
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.#isDisposed = true;
    this.#forget();
    return Promise.resolve();
  }

  /** Begins to look, or goes on; ends some time after the last one who does. */
  #look(): Copy {
    if (this.#isDisposed) throw new ClosedError('the overview is closed');
    const { store, namespace } = this.#conclave;
    const rest = (): void => {
      if (this.#watching === 0) this.#forget();
    };
    this.#rest?.cancel();
    this.#rest = store.runtime.setTimer(restMs, rest, { background: true });
    return (this.#copy ??= Copy.open(store, { own: namespace, namespaces: this.#namespaces }));
  }

  #forget(): void {
    this.#rest?.cancel();
    this.#copy?.close();
    this.#copy = undefined;
    this.#pages = new QueuePages(this.#conclave);
  }

  #sharedView(picture: Picture, request: ViewRequest): Promise<View> {
    const views = this.#views.get(picture) ?? new Map<string, Promise<View>>();
    const id = JSON.stringify(request);
    const view = views.get(id) ?? this.#view(picture, request);
    this.#views.set(picture, views.set(id, view));
    return view;
  }

  async #view(picture: Picture, request: ViewRequest): Promise<View> {
    const { summary } = picture;
    switch (request.view) {
      case 'home':
        return homeView(picture, request);
      case 'line':
        return lineDetails(picture, request.thing as ResourceId & { readonly kind: LineKind });
      case 'queue':
        return this.#queueView(picture, request);
      case 'group': {
        const { thing } = request;
        const found = picture.groups.find((group) => isSame(group, thing));
        const group = found ?? { ...thing, kind: 'group', members: [], memberCount: 0 };
        return { view: 'group', summary, group: { ...group, members: group.members.slice(0, mostTickets) } };
      }
      case 'locks':
      case 'elections':
      case 'queues':
      case 'groups':
      case 'gates':
        return listView(picture, request);
    }
  }

  async #queueView(picture: Picture, request: QueueRequest): Promise<View> {
    const { summary } = picture;
    const { thing, state = 'ready' } = request;
    const none = { ready: 0, grouped: 0, delayed: 0, held: 0, running: 0, dead: 0 };
    const found = picture.queues.find((queue) => isSame(queue, thing));
    const queue = found ?? { ...thing, kind: 'queue', jobs: none, workers: 0, claims: 0, isPaused: false };
    // Only what is in the picture is read: so no request reaches beyond the namespaces that are shown.
    const page =
      found && (summary.store.isAnswering ? await this.#pages.read(request) : this.#pages.last(request));
    const { schedules, jobs, problem } = page ?? emptyPage;
    const count = queue.jobs[state];
    return {
      view: 'queue',
      summary,
      queue: { ...(problem && { problem }), ...queue },
      schedules,
      jobs: { ...jobs, count },
    };
  }
}

function checkNamespaces(names: readonly string[]): readonly string[] {
  if (!Array.isArray(names) || names.length === 0)
    throw new TypeError('namespaces must be a non-empty array of names. Omit it to show all namespaces');
  return [...new Set(names.map(checkNamespace))];
}

const essences = new WeakMap<View, string>();

/** By which a view is told from the one before: the time goes on by itself, and others write what is not shown. */
function essenceOf(view: View): string {
  const summary = { ...view.summary, at: '', revision: '', store: { ...view.summary.store, asOf: '' } };
  const essence = essences.get(view) ?? JSON.stringify({ ...view, summary });
  essences.set(view, essence);
  return essence;
}
