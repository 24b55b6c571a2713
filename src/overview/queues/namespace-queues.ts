import { toBytes, toText } from '../../base/bytes.js';
import { isConclaveError } from '../../base/errors.js';
import { decodeName, encodeName } from '../../base/keys.js';
import { whenAborted } from '../../base/when-aborted.js';
import { get, type GetOp, type KeyRange, prefix, prefixEnd, range } from '../../store/model/operations.js';
import { readTogether } from '../../store/read/read-together.js';
import type { GetResult } from '../../store/model/results.js';
import type { Store } from '../../store/store.js';
import type { Watch } from '../../store/watch/watch.js';
import { CountedQueue, type QueueCounts } from './observed-queue.js';
import { Rates } from './rates.js';

/** A transaction may have 128 operations. */
const opsPerRead = 110;
/** Each is counted at one revision, by some twenty of them. */
const queuesPerRead = 5;
/** How many names the search for queues reads at a time. */
const keysPerRead = 200;
/** The ends of jobs are watched in so many queues at most: more have no rates. */
const mostWatched = 200;

/** The queues of one namespace: found by their names, counted by the store. */
export class NamespaceQueues {
  readonly #store: Store;
  readonly #start: string;
  readonly #namespace: string;
  readonly #signal: AbortSignal;
  /** By their prefixes. */
  readonly #queues = new Map<string, CountedQueue>();
  readonly #watches = new Map<CountedQueue, Watch>();
  readonly #failures = new Map<'discover' | 'count', unknown>();

  /** No I/O. @param signal ends all reads and watches */
  constructor(store: Store, namespace: string, signal: AbortSignal) {
    this.#store = store;
    this.#namespace = namespace;
    this.#start = `${namespace}/queue/`;
    this.#signal = signal;
    whenAborted(signal, () => this.#forget(this.#queues.values()));
  }

  get counts(): readonly QueueCounts[] {
    return [...this.#queues.values()].flatMap(({ counts }) => counts ?? []);
  }

  /** Why `counts` is not all, or not up to date; undefined if it is. */
  get failure(): unknown {
    return this.#failures.get('discover') ?? this.#failures.get('count');
  }

  /** Finds new ones in the gaps between those that are known, and forgets those that are gone. Never rejects. */
  discover(): Promise<void> {
    return this.#attempt('discover', async () => {
      for (let gaps = this.#gaps(); gaps.length > 0;) gaps = await this.#search(gaps);
      const empty = [...this.#queues.values()].filter(({ counts }) => counts && isEmpty(counts));
      const left = await this.#read(
        empty.map(({ layout }) => get(prefix(layout.prefix), { countOnly: true })),
      );
      this.#forget(empty.filter((_, i) => left[i]?.count === 0));
    });
  }

  /** Never rejects. */
  count(): Promise<void> {
    return this.#attempt('count', async () => {
      const queues = [...this.#queues.values()];
      for (const queue of queues) this.#countEnds(queue);
      while (queues.length > 0) await this.#count(queues.splice(0, queuesPerRead));
    });
  }

  async #attempt(what: 'discover' | 'count', work: () => Promise<void>): Promise<void> {
    try {
      await work();
      this.#failures.delete(what);
    } catch (error) {
      this.#failures.set(what, error);
      if (isConclaveError(error, 'AUTH')) this.#forget(this.#queues.values());
    }
  }

  async #count(queues: readonly CountedQueue[]): Promise<void> {
    const reads = queues.map((queue) => queue.reads());
    const answer = await readTogether(this.#store, reads.flat(), { signal: this.#signal });
    const all = [...answer.results];
    const looks = queues.map((queue, i) => {
      const results = all.splice(0, reads[i]?.length ?? 0);
      return { queue, results, oldest: queue.readOfOldest(results, answer.revision) };
    });
    const bodies = await this.#read(looks.flatMap(({ oldest }) => oldest ?? []));
    for (const { queue, results, oldest } of looks)
      queue.take(results, answer.revision, oldest && bodies.shift()?.kvs[0]);
  }

  /** In the order of keys, which is not that of names: `mails-eu/` stands before `mails/`. */
  #gaps(): readonly KeyRange[] {
    const known = [...this.#queues.keys()].sort();
    return [this.#start, ...known.map(behind)].map((from, i) => range(from, known[i] ?? behind(this.#start)));
  }

  /** @returns what is left of the gaps */
  async #search(gaps: readonly KeyRange[]): Promise<readonly KeyRange[]> {
    const results = await this.#read(gaps.map((gap) => get(gap, { limit: keysPerRead, keysOnly: true })));
    this.#signal.throwIfAborted();
    return gaps.flatMap((gap, i) => {
      let rest = gap.key;
      for (const { key } of results[i]?.kvs ?? []) {
        const found = this.#add(toText(key));
        rest = found === undefined ? new Uint8Array([...key, 0]) : behind(found);
      }
      return results[i]?.more ? [{ ...gap, key: rest }] : [];
    });
  }

  /** @returns the prefix of the queue that this key belongs to, if any */
  #add(key: string): string | undefined {
    const [name = '', below] = key.slice(this.#start.length).split('/', 2);
    if (below === undefined || !isName(name)) return undefined;
    const start = `${this.#start}${name}/`;
    if (!this.#queues.has(start))
      this.#queues.set(start, new CountedQueue(this.#store.runtime, this.#namespace, decodeName(name)));
    return start;
  }

  #forget(queues: Iterable<CountedQueue>): void {
    for (const queue of queues) {
      this.#watches.get(queue)?.cancel();
      this.#watches.delete(queue);
      this.#queues.delete(queue.layout.prefix);
    }
  }

  /** By the deletions of their bodies, whose values are not sent. After a compaction the next count begins anew. */
  #countEnds(queue: CountedQueue): void {
    if (this.#watches.has(queue) || this.#watches.size >= mostWatched) return;
    const watch = this.#store.listen(
      prefix(queue.layout.jobs),
      { exclude: ['put'] },
      {
        created: () => (queue.rates = new Rates()),
        events: (_, { length }) => queue.rates?.countEnds(length),
        ended: () => {
          queue.rates = undefined;
          this.#watches.delete(queue);
        },
      },
    );
    this.#watches.set(queue, watch);
  }

  async #read(ops: readonly GetOp[]): Promise<GetResult[]> {
    const all: GetResult[] = [];
    for (let i = 0; i < ops.length; i += opsPerRead) {
      const { results } = await readTogether(this.#store, ops.slice(i, i + opsPerRead), {
        signal: this.#signal,
      });
      all.push(...results);
    }
    return all;
  }
}

function behind(start: string): Uint8Array {
  return prefixEnd(toBytes(start));
}

function isEmpty({ jobs, workers, keepers, schedules, paused }: QueueCounts): boolean {
  const all = [...Object.values(jobs), workers, keepers, schedules];
  return !paused && all.every((count) => count === 0);
}

/** What another program has put below the queues may have no name that a queue could have. */
function isName(name: string): boolean {
  try {
    return encodeName(decodeName(name)) === name;
  } catch {
    return false;
  }
}
