import { isConclaveError } from '../../base/errors.js';
import { settledWithin } from '../../base/wait.js';
import type { Conclave } from '../../conclave.js';
import { JobValueCache } from './job-value-cache.js';
import { type QueuePage, readQueuePage } from './queue-page.js';
import type { ViewRequest } from '../views.js';

export type QueueRequest = Extract<ViewRequest, { readonly view: 'queue' }>;

/** For so long a page is shown to all who look at the same one. */
const freshMs = 900;
/** So long a newer page is waited for: the store may be away, and that is not known yet. */
const patienceMs = 1_000;
const mostKept = 100;
/** Only this many of the most recently viewed pages keep the stored values of their jobs. */
const maxCachedPages = 10;

export const emptyPage: QueuePage = { schedules: [], jobs: { rows: [] } };

interface Kept {
  page?: QueuePage;
  values?: JobValueCache | undefined;
  /** The latest read, and when it has ended: Infinity while it is under way. */
  reading?: Promise<void>;
  readAt: number;
}

/** The pages of jobs that were looked at last: each is read once for all who look, and outlasts an outage. */
export class QueuePages {
  readonly #conclave: Conclave;
  /** The least recently used first. */
  readonly #kept = new Map<string, Kept>();

  constructor(conclave: Conclave) {
    this.#conclave = conclave;
  }

  /** No I/O. Empty if it was never read. */
  last(request: QueueRequest): QueuePage {
    return this.#kept.get(idOf(request))?.page ?? emptyPage;
  }

  /** The last one if the store does not answer. @throws AuthError; RangeError for an `after` of another list */
  async read(request: QueueRequest): Promise<QueuePage> {
    const { runtime } = this.#conclave.store;
    const kept = this.#use(idOf(request));
    if (!kept.reading || runtime.now() - kept.readAt >= freshMs) kept.reading = this.#refresh(kept, request);
    if (kept.page) await settledWithin(runtime, kept.reading, patienceMs);
    if (!kept.page || kept.readAt !== Infinity) await kept.reading;
    return kept.page ?? emptyPage;
  }

  #use(id: string): Kept {
    const kept = this.#kept.get(id) ?? { readAt: Infinity };
    this.#kept.delete(id);
    this.#kept.set(id, kept);
    const [oldest = id] = this.#kept.keys();
    if (this.#kept.size > mostKept) this.#kept.delete(oldest);
    const stale = [...this.#kept.values()].at(-1 - maxCachedPages);
    if (stale) stale.values = undefined;
    return kept;
  }

  async #refresh(kept: Kept, { thing, state = 'ready', after }: QueueRequest): Promise<void> {
    kept.readAt = Infinity;
    try {
      await using there = this.#conclave.inNamespace(thing.namespace);
      const values = (kept.values ??= new JobValueCache());
      kept.page = await readQueuePage(there, thing.name, { state, after }, (...args) => values.read(...args));
    } catch (error) {
      if (!isConclaveError(error, 'UNAVAILABLE')) throw error;
    } finally {
      kept.readAt = this.#conclave.store.runtime.now();
    }
  }
}

function idOf({ thing, state = 'ready', after }: QueueRequest): string {
  return JSON.stringify([thing.namespace, thing.name, state, after]);
}
