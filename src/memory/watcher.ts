import type { StoreEvent } from '../store/model/results.js';
import type { WatchRequest } from '../store/transport.js';
import type { KeyChange } from './key-history.js';
import { type Span, contains, spanOf } from '../store/model/key-text.js';
import type { Mvcc } from './mvcc.js';
import { copyOf } from './reading.js';

/** One watch: which changes it wants, and how they look to it. */
export class Watcher {
  /** Changes before this revision are not for this watch. */
  readonly startRevision: bigint;
  readonly #span: Span;
  readonly #request: WatchRequest;
  readonly #store: Mvcc;
  readonly #deliver: (events: readonly StoreEvent[], revision: bigint) => void;

  /** `deliver` gets the events of whole revisions, and the revision up to which they are complete. */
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

  /** The key it watches, if it is only one. */
  get onlyKey(): string | undefined {
    const { first, end } = this.#span;
    return end === `${first}\0` ? first : undefined;
  }

  /** It asked to begin later than this revision. One that begins with what comes next does not wait for it. */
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

  /** Takes changes it wants, all of whole revisions. */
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

  /** The pair at the revision before: the same transaction may have changed the key several times. */
  #pairBefore({ kv }: KeyChange): StoreEvent['prevKv'] {
    const revision = kv.modRevision - 1n;
    if (kv.createRevision === kv.modRevision || revision < this.#store.compactedRevision) return undefined;
    return this.#store.pair(kv.key, revision);
  }
}

/** All watchers. Those of one key, the most frequent kind, are found by their key. */
export class WatcherGroup {
  readonly #byKey = new Map<string, Set<Watcher>>();
  readonly #ofRanges = new Set<Watcher>();

  add(watcher: Watcher): void {
    const key = watcher.onlyKey;
    if (key === undefined) {
      this.#ofRanges.add(watcher);
      return;
    }
    const watchers = this.#byKey.get(key) ?? new Set();
    this.#byKey.set(key, watchers.add(watcher));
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

  /** Delivers the changes of one revision: each watcher gets all that it wants at once. */
  publish(changes: readonly KeyChange[], revision: bigint): void {
    const wanted = new Map<Watcher, KeyChange[]>();
    for (const change of changes) {
      for (const watcher of [...(this.#byKey.get(change.key) ?? []), ...this.#ofRanges]) {
        if (!watcher.wants(change)) continue;
        const batch = wanted.get(watcher);
        if (batch === undefined) wanted.set(watcher, [change]);
        else batch.push(change);
      }
    }
    for (const [watcher, batch] of wanted) watcher.accept(batch, revision);
  }
}
