import { toText } from '../../base/bytes.js';
import { isConclaveError } from '../../base/errors.js';
import { sleep } from '../../base/runtime.js';
import { keyText, type KeyText } from '../../store/model/key-text.js';
import { mirrorChanges, type RangeChange, type RangeState } from '../../store/read/mirror.js';
import { scanPage } from '../../store/read/scan.js';
import { prefix } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import type { Store } from '../../store/store.js';

/** What is read whole, and watched. Queues are counted instead: see `queue-counts.ts`. */
export const folders = ['lock', 'rw', 'semaphore', 'election', 'gate', 'group', 'shards', 'session'] as const;
export type Folder = (typeof folders)[number];

/** Between two reads the process can do something else. */
const keysPerRead = 1_000;
const retryMs = 1_000;
/** A permission may be granted later. */
const retryRefusedMs = 30_000;

export interface Following {
  /** Called after each change. */
  readonly onChange: () => void;
  /** Ends all reads and watches. */
  readonly signal: AbortSignal;
}

/** All that stands below one name of a folder. Another object after each change. */
export interface Entry {
  readonly kvs: Map<KeyText, KeyValue>;
}

export type Entries = ReadonlyMap<string, Entry>;

/** What stands in one namespace but for its queues, kept up to date by a watch for each folder. */
export class NamespaceCopy {
  readonly name: string;
  /** By folder, and there by the name as it stands in the key. */
  readonly folders: Readonly<Record<Folder, Entries>>;
  /** Resolves when each folder was read once, or refused. Never rejects. */
  readonly ready: Promise<void>;
  /** Whether `ready` has resolved. */
  isReady = false;
  /** Why a folder is not shown, or not up to date. */
  readonly failures: Map<Folder, unknown> = new Map();
  readonly #store: Store;
  readonly #begunAt: number;
  readonly #folders: Record<Folder, Map<string, Entry>>;
  readonly #onChange: () => void;

  constructor(store: Store, name: string, { onChange, signal }: Following) {
    this.#store = store;
    this.#begunAt = store.runtime.now();
    this.name = name;
    this.#onChange = onChange;
    this.#folders = Object.fromEntries(folders.map((folder) => [folder, new Map()])) as typeof this.folders &
      Record<Folder, Map<string, Entry>>;
    this.folders = this.#folders;
    this.ready = Promise.all(folders.map((folder) => this.#follow(folder, signal))).then(() => {
      this.isReady = true;
      onChange();
    });
  }

  get isEmpty(): boolean {
    return folders.every((folder) => this.#folders[folder].size === 0);
  }

  /** Whether it should have been read by now. */
  get isLate(): boolean {
    return !this.isReady && this.#store.runtime.now() - this.#begunAt >= this.#store.timeoutMs;
  }

  /** Resolves when it was read once, or refused, and goes on. */
  #follow(folder: Folder, signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const tell = (): void => {
        this.#onChange();
        resolve();
      };
      const run = async (): Promise<void> => {
        while (!signal.aborted) {
          const error = await this.#mirror(folder, { onChange: tell, signal }).catch(
            (cause: unknown) => cause,
          );
          const isRefused = isConclaveError(error, 'AUTH');
          if (isRefused) this.#folders[folder].clear(); // what may not be read any longer is not shown either
          this.failures.set(folder, error);
          if (isRefused) tell();
          await sleep(this.#store.runtime, isRefused ? retryRefusedMs : retryMs, {
            background: true,
            signal,
          });
        }
      };
      run().then(resolve, () => resolve());
    });
  }

  /** Ends only by an error. Once the folder was read, an outage is none. */
  async #mirror(folder: Folder, { onChange, signal }: Following): Promise<void> {
    const start = `${this.name}/${folder}/`;
    const known = await readByPages(this.#store, start, signal);
    const kvs = new Map(known.kvs.map((kv) => [keyText(kv.key), kv]));
    this.#apply(this.#folders[folder], start, { revision: known.revision, events: undefined, kvs });
    this.failures.delete(folder);
    onChange();
    for await (const change of mirrorChanges(this.#store, prefix(start), { signal, known })) {
      this.#apply(this.#folders[folder], start, change);
      onChange();
    }
  }

  #apply(entries: Map<string, Entry>, start: string, { events, kvs }: RangeChange): void {
    const nameOf = ({ key }: KeyValue): string => toText(key).slice(start.length).split('/', 1)[0] ?? '';
    if (!events) {
      entries.clear();
      for (const [key, kv] of kvs) {
        const name = nameOf(kv);
        const entry = entries.get(name) ?? { kvs: new Map<KeyText, KeyValue>() };
        entries.set(name, entry);
        entry.kvs.set(key, kv);
      }
      return;
    }
    for (const { type, kv } of events) {
      const name = nameOf(kv);
      const stands = entries.get(name)?.kvs ?? new Map<KeyText, KeyValue>();
      if (type === 'put') stands.set(keyText(kv.key), kv);
      else stands.delete(keyText(kv.key));
      if (stands.size === 0) entries.delete(name);
      else entries.set(name, { kvs: stands });
    }
  }
}

/** All at the revision of the first page. @throws as `Store.get` */
async function readByPages(store: Store, start: string, signal: AbortSignal): Promise<RangeState> {
  const all = prefix(start);
  const options = { pageSize: keysPerRead, signal };
  let page = await scanPage(store, all, { from: all.key }, options);
  const { revision } = page;
  const kvs = [...page.kvs];
  while (page.next) {
    page = await scanPage(store, all, page.next, { ...options, revision });
    kvs.push(...page.kvs);
  }
  return { revision, kvs };
}
