import { toText } from '../../../base/bytes.js';
import { compareStrings } from '../../../base/collections.js';
import { get, prefix } from '../../../store/model/operations.js';
import type { KeyValue, StoreEvent } from '../../../store/model/results.js';
import { readInBatches } from '../../../store/read/read-together.js';
import { readAll } from '../../../store/read/scan.js';
import type { Store } from '../../../store/store.js';
import type { Watch } from '../../../store/watch/watch.js';
import { type VersionedPause, versionedPauseIn } from '../../limits/pause.js';
import type { QueueLayout } from '../../model/keys.js';
import { tryDecode } from '../try-decode.js';

export interface PausedGroup {
  readonly name: string;
  readonly paused: VersionedPause;
}

/**
 * Tracks the paused groups of a queue, whether or not they have jobs. Pauses are stored among the rate keys of all
 * groups, so they are listed once and then watched, instead of being polled.
 */
export class PausedGroups {
  readonly #store: Store;
  readonly #layout: QueueLayout;
  readonly #pauses = new Map<string, VersionedPause>();
  #sorted: readonly PausedGroup[] | undefined;
  #watch: Watch | undefined;
  #isClosed = false;

  constructor(store: Store, layout: QueueLayout) {
    this.#store = store;
    this.#layout = layout;
  }

  /** By name. Timed pauses come last, because they need no operator. */
  get current(): readonly PausedGroup[] {
    const isTimed = ({ paused }: PausedGroup): number => Number(paused.until !== undefined);
    this.#sorted ??= [...this.#pauses]
      .map(([name, paused]) => ({ name, paused }))
      .sort((a, b) => isTimed(a) - isTimed(b) || compareStrings(a.name, b.name));
    return this.#sorted;
  }

  /** Lists the pauses, unless they are being watched. @throws the same errors as `Store.txn` */
  async refresh(signal: AbortSignal): Promise<void> {
    if (this.#watch) return;
    const keys = prefix(this.#layout.groupLimits);
    const { revision, kvs } = await readAll(this.#store, keys, { keysOnly: true, signal });
    const reads = kvs.filter((kv) => this.#groupIn(kv) !== undefined).map(({ key }) => get(key));
    const results = await readInBatches(this.#store, reads, signal);
    if (this.#isClosed) return;
    this.#pauses.clear();
    this.#sorted = undefined;
    for (const kv of results.flatMap((result) => result.kvs)) this.#apply({ type: 'put', kv });
    this.#watch = this.#store.listen(
      keys,
      { startRevision: revision + 1n },
      {
        created: () => {},
        events: (_, events) => {
          for (const event of events) this.#apply(event);
        },
        resumed: () => this.#unwatch(), // etcd may have been restored
        ended: () => this.#unwatch(),
      },
    );
  }

  close(): void {
    this.#isClosed = true;
    this.#unwatch();
  }

  #unwatch(): void {
    this.#watch?.cancel();
    this.#watch = undefined;
  }

  #apply({ type, kv }: Pick<StoreEvent, 'type' | 'kv'>): void {
    const group = this.#groupIn(kv);
    if (group === undefined) return;
    if (type === 'put') this.#pauses.set(group, versionedPauseIn(kv));
    else this.#pauses.delete(group);
    this.#sorted = undefined;
  }

  /** Returns the group that a key pauses, if any. */
  #groupIn(kv: KeyValue): string | undefined {
    const key = toText(kv.key);
    return tryDecode(() => {
      const { group } = this.#layout.limitIn(key);
      return key === this.#layout.pauseOf(group) ? group : undefined;
    });
  }
}
