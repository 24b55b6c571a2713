import { toText } from '../../../base/bytes.js';
import { mapInTurns } from '../../../base/in-turns.js';
import { sleep } from '../../../base/runtime.js';
import { keyText, type KeyText } from '../../../store/model/key-text.js';
import { prefix } from '../../../store/model/operations.js';
import type { KeyValue, StoreEvent } from '../../../store/model/results.js';
import { mirrorChanges } from '../../../store/read/mirror.js';
import { readAll } from '../../../store/read/scan.js';
import { isDenied } from '../../../store/request/rejections.js';
import type { Store } from '../../../store/store.js';

/** The key prefixes of a namespace that are read in full and watched. Queues are counted instead. */
export const folders = [
  'lock',
  'delay',
  'rw',
  'semaphore',
  'election',
  'gate',
  'group',
  'shards',
  'session',
  'cyclic-barrier',
  'double-barrier',
  'latch',
  'rate',
] as const;
export type Folder = (typeof folders)[number];

const retryMs = 1_000;
/** A permission may be granted later. */
const retryDeniedMs = 30_000;

export interface WatchContext {
  /** Called after each change. */
  readonly onChange: () => void;
  /** Stops all reads and watches. */
  readonly signal: AbortSignal;
}

/** The keys of one resource. Each change creates a new entry, so decoded values can be cached by entry. */
export interface CacheEntry {
  readonly kvs: Map<KeyText, KeyValue>;
}

/** The keys of a namespace, except for its queues, kept current by one watch per folder. */
export class NamespaceCache {
  readonly name: string;
  /** The entries of each folder, by encoded name. */
  readonly folders: Readonly<Record<Folder, ReadonlyMap<string, CacheEntry>>>;
  /** Resolves when each folder has been read once, or access to it was denied. Never rejects. */
  readonly ready: Promise<void>;
  /** Whether `ready` has resolved. */
  isReady = false;
  /** The reason why a folder is missing or outdated. */
  readonly failures: Map<Folder, unknown> = new Map();
  readonly #store: Store;
  readonly #startedAt: number;
  readonly #folders: Record<Folder, Map<string, CacheEntry>>;
  readonly #onChange: () => void;

  constructor(store: Store, name: string, { onChange, signal }: WatchContext) {
    this.#store = store;
    this.#startedAt = store.runtime.now();
    this.name = name;
    this.#onChange = onChange;
    this.#folders = Object.fromEntries(folders.map((folder) => [folder, new Map()])) as typeof this.folders &
      Record<Folder, Map<string, CacheEntry>>;
    this.folders = this.#folders;
    this.ready = Promise.all(folders.map((folder) => this.#watch(folder, signal))).then(() => {
      this.isReady = true;
      onChange();
    });
  }

  get isEmpty(): boolean {
    return folders.every((folder) => this.#folders[folder].size === 0);
  }

  /** Whether the first read is overdue. */
  get isLate(): boolean {
    return !this.isReady && this.#store.runtime.now() - this.#startedAt >= this.#store.timeoutMs;
  }

  /** Keeps a folder current. Resolves after the first read, or when access is denied. */
  #watch(folder: Folder, signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const notify = (): void => {
        this.#onChange();
        resolve();
      };
      const run = async (): Promise<void> => {
        while (!signal.aborted) {
          const error = await this.#mirror(folder, { onChange: notify, signal }).catch(
            (cause: unknown) => cause,
          );
          if (isDenied(error)) this.#folders[folder].clear(); // data that may no longer be read is not shown
          this.failures.set(folder, error);
          if (isDenied(error)) notify();
          const delayMs = isDenied(error) ? retryDeniedMs : retryMs;
          await sleep(this.#store.runtime, delayMs, { background: true, signal });
        }
      };
      run().then(resolve, () => resolve());
    });
  }

  /** Runs until it throws. After the first read, it outlasts outages. */
  async #mirror(folder: Folder, { onChange, signal }: WatchContext): Promise<void> {
    const start = `${this.name}/${folder}/`;
    const load = async (kvs: Iterable<KeyValue>): Promise<Map<string, CacheEntry>> => {
      const loaded = new Map<string, CacheEntry>();
      await mapInTurns(this.#store.runtime, kvs, (kv) => apply(loaded, start, { type: 'put', kv }));
      this.#folders[folder] = loaded;
      return loaded;
    };
    const known = await readAll(this.#store, prefix(start), { signal });
    let entries = await load(known.kvs);
    this.failures.delete(folder);
    onChange();
    const options = { signal, known, needsResync: folder === 'delay' ? hasRunningDelay : undefined };
    for await (const { events, kvs } of mirrorChanges(this.#store, prefix(start), options)) {
      if (events) for (const event of events) apply(entries, start, event);
      else entries = await load(kvs.values());
      onChange();
    }
  }
}

/** Only a running lock delay is shown, and its marker has a lease. */
function hasRunningDelay(markers: Iterable<KeyValue>): boolean {
  return Iterator.from(markers).some(({ lease }) => lease !== 0n);
}

function apply(entries: Map<string, CacheEntry>, start: string, { type, kv }: StoreEvent): void {
  const name = toText(kv.key).slice(start.length).split('/', 1)[0] ?? '';
  const kvs = entries.get(name)?.kvs ?? new Map<KeyText, KeyValue>();
  if (type === 'put') kvs.set(keyText(kv.key), kv);
  else kvs.delete(keyText(kv.key));
  if (kvs.size === 0) entries.delete(name);
  else entries.set(name, { kvs });
}
