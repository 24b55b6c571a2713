import type { StoreEvent } from '../../store/model/results.js';
import type { WatchRequest } from '../../store/transport.js';
import type { KeyChange } from './key-history.js';
import { type KeySpan, contains, spanOf } from '../../store/model/key-text.js';
import type { Mvcc } from './mvcc.js';
import { copyOf } from './reading.js';

/** A single watch. It filters changes and converts them to events. */
export class Watcher {
  /** The watch ignores changes before this revision. */
  readonly startRevision: bigint;
  readonly #span: KeySpan;
  readonly #request: WatchRequest;
  readonly #store: Mvcc;
  readonly #deliver: (events: readonly StoreEvent[], revision: bigint) => void;

  /**
   * @param deliver receives the events of complete revisions, and the revision up to which they are complete
   */
  constructor(
    request: WatchRequest,
    startRevision: bigint,
    store: Mvcc,
    deliver: (events: readonly StoreEvent[], revision: bigint) => void,
  ) {
    this.startRevision = startRevision;
    this.#span = spanOf(request.range);
    this.#request = request;
    this.#store = store;
    this.#deliver = deliver;
  }

  /** The watched key, if the watch covers exactly one key. */
  get onlyKey(): string | undefined {
    const { first, end } = this.#span;
    return end === `${first}\0` ? first : undefined;
  }

  /**
   * Returns whether the request specified a start revision later than `revision`. Always false for a watch
   * without a start revision.
   */
  waitsBeyond(revision: bigint): boolean {
    return this.#request.startRevision > revision;
  }

  wants(change: KeyChange): boolean {
    return (
      change.kv.modRevision >= this.startRevision &&
      !this.#request.exclude.includes(change.type) &&
      contains(this.#span, change.key)
    );
  }

  /** Delivers matching changes, which must cover complete revisions. */
  accept(changes: readonly KeyChange[], revision: bigint): void {
    this.#deliver(
      changes.map((change) => this.#eventOf(change)),
      revision,
    );
  }

  #eventOf(change: KeyChange): StoreEvent {
    const event = { type: change.type, kv: copyOf(change.kv) };
    const before = this.#request.prevKv ? this.#pairBefore(change) : undefined;
    return before === undefined ? event : { ...event, prevKv: copyOf(before) };
  }

  /**
   * Returns the key-value pair as of the previous revision. The previous change to the key would be the wrong
   * source, because one transaction may change a key several times.
   */
  #pairBefore({ kv }: KeyChange): StoreEvent['prevKv'] {
    const revision = kv.modRevision - 1n;
    if (kv.createRevision === kv.modRevision || revision < this.#store.compactedRevision) return undefined;
    return this.#store.pair(kv.key, revision);
  }
}

/** The set of all watchers. Single-key watchers, the most common kind, are indexed by key. */
export class WatcherGroup {
  readonly #byKey = new Map<string, Set<Watcher>>();
  readonly #ofRanges = new Set<Watcher>();

  add(watcher: Watcher): void {
    const key = watcher.onlyKey;
    if (key === undefined) this.#ofRanges.add(watcher);
    else this.#byKey.getOrInsertComputed(key, () => new Set()).add(watcher);
  }

  has(watcher: Watcher): boolean {
    const key = watcher.onlyKey;
    return (key === undefined ? this.#ofRanges : this.#byKey.get(key))?.has(watcher) ?? false;
  }

  remove(watcher: Watcher): void {
    this.#ofRanges.delete(watcher);
    const key = watcher.onlyKey;
    if (key === undefined) return;
    const watchers = this.#byKey.get(key);
    watchers?.delete(watcher);
    if (watchers?.size === 0) this.#byKey.delete(key);
  }

  /** Delivers the changes of one revision. Each watcher receives all its matching changes in one batch. */
  publish(changes: readonly KeyChange[], revision: bigint): void {
    const wanted = new Map<Watcher, KeyChange[]>();
    for (const change of changes) {
      for (const watcher of [...(this.#byKey.get(change.key) ?? []), ...this.#ofRanges]) {
        if (watcher.wants(change)) wanted.getOrInsertComputed(watcher, () => []).push(change);
      }
    }
    for (const [watcher, batch] of wanted) watcher.accept(batch, revision);
  }
}
