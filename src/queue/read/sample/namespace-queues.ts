import { whenAborted } from '../../../base/cancellation.js';
import { isConclaveError } from '../../../base/errors.js';
import { decodeName, isValidName } from '../../../base/keys.js';
import { get, prefix } from '../../../store/model/operations.js';
import { readInBatches } from '../../../store/read/read-together.js';
import { scanNames } from '../../../store/read/skip-scan.js';
import { isDenied } from '../../../store/request/rejections.js';
import type { Store } from '../../../store/store.js';
import type { Watch } from '../../../store/watch/watch.js';
import { readQueues } from '../count-slicer.js';
import type { UnreadQueue } from '../other-format.js';
import type { Pending } from '../reader.js';
import { type FinishCounter, finishRange } from './finishes.js';
import { ObservedQueue } from './observed-queue.js';
import type { QueueSample } from './queue-sample.js';

/** The number of queues that share a read of their landmarks, which fits the lowest supported `--max-txn-ops`. */
const queuesPerRead = 32;
/** The maximum number of queues whose finishing jobs are watched. Further queues have no rates. */
const maxWatched = 200;

type Task = 'discover' | 'count' | 'index';

/** Finds the queues of one namespace, and keeps their state current. */
export class NamespaceQueues {
  readonly #store: Store;
  readonly #start: string;
  readonly #namespace: string;
  readonly #signal: AbortSignal;
  /** By key prefix. */
  readonly #queues = new Map<string, ObservedQueue>();
  readonly #watches = new Map<ObservedQueue, Watch>();
  readonly #failures = new Map<Task, unknown>();
  #hasSearched = false;

  /** @param signal stops all reads and watches */
  constructor(store: Store, namespace: string, signal: AbortSignal) {
    this.#store = store;
    this.#namespace = namespace;
    this.#start = `${namespace}/queue/`;
    this.#signal = signal;
    whenAborted(signal, () => this.#forget(this.#queues.values()));
  }

  get states(): readonly QueueSample[] {
    return this.#readable.flatMap(({ state }) => state ?? []);
  }

  /** The queues that `states` omits because of their format. */
  get unread(): readonly UnreadQueue[] {
    return [...this.#queues.values()].flatMap(({ layout: { name }, otherFormat: format }) =>
      format ? ({ namespace: this.#namespace, kind: 'queue', name, format } as const) : [],
    );
  }

  get #readable(): readonly ObservedQueue[] {
    return [...this.#queues.values()].filter(({ otherFormat }) => !otherFormat);
  }

  get isEmpty(): boolean {
    return this.#queues.size === 0;
  }

  /** The reason why `states` is incomplete or outdated, if it is. */
  get failure(): unknown {
    return this.#failures.get('discover') ?? this.#failures.get('count') ?? this.#failures.get('index');
  }

  /** Starts observing queues. @param folders each `<encoded name>/`. Anything else is another application's key */
  add(folders: Iterable<string>): void {
    for (const folder of folders) {
      const start = this.#start + folder;
      const name = folder.slice(0, -1);
      if (folder.endsWith('/') && isValidName(name) && !this.#queues.has(start))
        this.#queues.set(start, new ObservedQueue(this.#store, this.#namespace, decodeName(name)));
    }
  }

  /** Finds new queues in the gaps between the known ones, and forgets deleted queues. Never rejects. */
  discover(): Promise<void> {
    return this.#attempt('discover', async () => {
      const names = await scanNames(this.#store, this.#start, {
        known: [...this.#queues.keys()].map((start) => prefix(start)),
        isRepeated: this.#hasSearched,
        signal: this.#signal,
      });
      this.#hasSearched = true;
      this.add(names);
      const idle = this.#readable.filter(({ state }) => state && isEmpty(state));
      // A queue that has had jobs keeps a mark, so the keys of its finished jobs are not visited.
      const unused = await this.#withoutKeys(idle, ({ reader }) => reader.usedMark);
      this.#forget(await this.#withoutKeys(unused, ({ layout }) => layout.prefix));
    });
  }

  /** Never rejects. */
  count(): Promise<void> {
    return this.#attempt('count', async () => {
      const queues = [...this.#queues.values()];
      for (const queue of queues)
        if (queue.otherFormat) this.#unwatch(queue);
        else this.#watchFinishingJobs(queue);
      while (queues.length > 0) await this.#count(queues.splice(0, queuesPerRead));
    });
  }

  /** Never rejects. */
  index(): Promise<void> {
    return this.#attempt('index', async () => {
      for (const queue of this.#readable) await queue.index(this.#signal);
    });
  }

  async #attempt(task: Task, work: () => Promise<void>): Promise<void> {
    try {
      await work();
      this.#failures.delete(task);
    } catch (error) {
      this.#failures.set(task, error);
      if (isDenied(error)) this.#forget(this.#queues.values());
    }
  }

  async #count(queues: readonly ObservedQueue[]): Promise<void> {
    const reads = queues.map((queue) => queue.reads(this.#signal));
    const { revision, results } = await readQueues(this.#store, reads, this.#signal);
    try {
      const pending: Pending<void>[] = [];
      for (const [i, queue] of queues.entries())
        pending.push(await queue.prepare(results[i] ?? [], revision, this.#signal));
      const moreReads = pending.flatMap((count) => count.reads);
      const second = await readInBatches(this.#store, moreReads, this.#signal);
      for (const count of pending) count.finish(second.splice(0, count.reads.length));
    } catch (error) {
      if (!isConclaveError(error, 'COMPACTED', 'FUTURE_REVISION')) throw error;
      // The outcomes of the jobs that have just finished can no longer be read.
      for (const queue of queues) this.#unwatch(queue);
      await this.#count(queues);
    }
  }

  async #withoutKeys(
    queues: readonly ObservedQueue[],
    prefixOf: (queue: ObservedQueue) => string,
  ): Promise<readonly ObservedQueue[]> {
    const reads = queues.map((queue) => get(prefix(prefixOf(queue)), { countOnly: true }));
    const results = await readInBatches(this.#store, reads, this.#signal);
    return queues.filter((_, i) => results[i]?.count === 0);
  }

  #forget(queues: Iterable<ObservedQueue>): void {
    for (const queue of queues) {
      this.#unwatch(queue);
      queue.close();
      this.#queues.delete(queue.layout.prefix);
    }
  }

  /** Watches only deletions, which have no values. After a compaction, the next count restarts the watch. */
  #watchFinishingJobs(queue: ObservedQueue): void {
    if (this.#watches.has(queue) || this.#watches.size >= maxWatched) return;
    let counter: FinishCounter | undefined;
    const watch = this.#store.listen(
      finishRange(queue.layout),
      { exclude: ['put'] },
      {
        created: () => {
          counter = queue.startRates();
        },
        events: (revision, events) => counter?.onDeleted(revision, events),
        ended: () => this.#unwatch(queue),
      },
    );
    this.#watches.set(queue, watch);
  }

  #unwatch(queue: ObservedQueue): void {
    this.#watches.get(queue)?.cancel();
    this.#watches.delete(queue);
    queue.stopRates();
  }
}

function isEmpty({ jobs, idleWorkers, maintainers, schedules, paused }: QueueSample): boolean {
  return (
    !paused && [...Object.values(jobs), idleWorkers, maintainers, schedules].every((count) => count === 0)
  );
}
