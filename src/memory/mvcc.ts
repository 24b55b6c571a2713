import type { KeyRange } from '../store/model/operations.js';
import type { KeyValue } from '../store/model/results.js';
import { type KeyChange, KeyHistory } from './key-history.js';
import { keyText, type Span, spanOf } from '../store/model/key-text.js';
import { refusal } from './refusal.js';
import { SortedMap } from './sorted-map.js';

/** What can be read: the store itself, or the store as a transaction under way sees it. */
export interface View {
  /** The newest revision that can be read. */
  readonly revision: bigint;
  /** Reads of an older revision are refused. */
  readonly compactedRevision: bigint;
  /** The pairs of a range in key order, as they are now or were at a revision that is not compacted. */
  pairs(range: KeyRange, at?: bigint): Iterable<KeyValue>;
  pair(key: Uint8Array, at?: bigint): KeyValue | undefined;
}

/** Where a store begins of which the past is compacted. */
export interface Base {
  /** The next change has the one after it. */
  readonly revision: bigint;
  readonly compactedRevision: bigint;
}

/** Every key in every revision since the last compaction. One revision per transaction that changes anything. */
export class Mvcc implements View {
  /** Keys that an etcd visits for all reads so far, also deleted ones that are not compacted yet: what reads cost there. */
  keysWalked = 0;
  /** The pairs as they are. Reads of the present go here, and so past whatever was deleted. */
  readonly #present = new SortedMap<KeyValue>();
  readonly #histories = new SortedMap<KeyHistory>();
  /** Of the last change, also by a transaction under way. */
  #changedAt = 1n;
  /** The changes of each revision from `#logStart` on, without gaps. */
  readonly #log: (readonly KeyChange[])[] = [];
  #logStart = 2n;
  /** Changes of compacted revisions whose keys may have something to forget. */
  #outdated: KeyChange[] = [];
  #revision = 1n;
  #compactedRevision = -1n;
  readonly #committed: (changes: readonly KeyChange[]) => void;

  /** `committed` is called with the changes of each new revision, after they can be read. */
  constructor(committed: (changes: readonly KeyChange[]) => void) {
    this.#committed = committed;
  }

  get revision(): bigint {
    return this.#revision;
  }

  get compactedRevision(): bigint {
    return this.#compactedRevision;
  }

  pairs(range: KeyRange, at: bigint = this.#revision): Iterable<KeyValue> {
    const span = spanOf(range);
    this.keysWalked += this.#histories.count(span.first, span.end);
    return at >= this.#changedAt ? this.#present.walk(span.first, span.end) : this.#pastPairs(span, at);
  }

  *#pastPairs({ first, end }: Span, at: bigint): Generator<KeyValue> {
    for (const history of this.#histories.walk(first, end)) {
      const kv = history.at(at);
      if (kv !== undefined) yield kv;
    }
  }

  pair(key: Uint8Array, at: bigint = this.#revision): KeyValue | undefined {
    this.keysWalked++;
    return this.#histories.get(keyText(key))?.at(at);
  }

  /**
   * Begins a transaction. There is no way back: check first, then write. Nothing else may touch the store until its
   * `commit`.
   */
  beginTransaction(): WriteTransaction {
    return new WriteTransaction(this, (change) => this.#record(change));
  }

  #record(change: KeyChange): void {
    const { type, key, kv } = change;
    let history = this.#histories.get(key);
    if (history === undefined) this.#histories.set(key, (history = new KeyHistory()));
    history.add(change);
    if (type === 'put') this.#present.set(key, kv);
    else this.#present.delete(key);
    this.#changedAt = kv.modRevision;
  }

  /** The end of a transaction: its changes become a revision; no changes, no revision. */
  append(changes: readonly KeyChange[]): void {
    if (changes.length === 0) return;
    this.#log.push(changes);
    this.#revision += 1n;
    this.#committed(changes);
  }

  /** What another store has gone through, in its next revision. */
  repeat(changes: readonly KeyChange[]): void {
    for (const change of changes) this.#record(change);
    this.append(changes);
  }

  /** Where an empty store begins in the place of another one. */
  beginAt({ revision, compactedRevision }: Base): void {
    this.#revision = revision;
    this.#compactedRevision = compactedRevision;
    this.#logStart = revision + 1n;
  }

  /** Puts a pair in its place that is older than where the store begins. */
  restore(kv: KeyValue): KeyChange {
    const change: KeyChange = { type: 'put', key: keyText(kv.key), kv };
    this.#record(change);
    return change;
  }

  /** All that is not compacted: the revisions that can be watched, and what was there before them. */
  image(): { base: Base; pairs: readonly KeyValue[]; revisions: readonly (readonly KeyChange[])[] } {
    const base = { revision: this.#logStart - 1n, compactedRevision: this.#compactedRevision };
    const pairs = [...this.#pastPairs({ first: '', end: undefined }, this.#compactedRevision)];
    return {
      base,
      pairs: pairs.filter(({ modRevision }) => modRevision <= base.revision),
      revisions: [...this.#log],
    };
  }

  /** The changes of each revision from `start` on. */
  changesSince(start: bigint): readonly (readonly KeyChange[])[] {
    return this.#log.slice(Math.max(0, Number(start - this.#logStart)));
  }

  /**
   * Refuses reads of revisions before this one. What only they need stays in memory until `forget`.
   * @throws TransportError if it is compacted already or in the future.
   */
  compact(revision: bigint): void {
    if (revision <= this.#compactedRevision) throw refusal('compacted');
    if (revision > this.#revision) throw refusal('futureRevision');
    this.#compactedRevision = revision;
    // Only keys that changed since the last compaction can have anything to forget.
    const end = Math.max(0, Number(revision - this.#logStart) + 1);
    this.#outdated = this.#outdated.concat(this.#log.slice(0, end).flat());
    // The revision itself stays watchable.
    const forgotten = Math.max(0, end - 1);
    this.#log.splice(0, forgotten);
    this.#logStart += BigInt(forgotten);
  }

  /** Forgets what compactions have left, of at most so many changes. */
  forget(maxChanges: number = Infinity): void {
    for (let count = 0; count < maxChanges; count++) {
      const key = this.#outdated.pop()?.key;
      if (key === undefined) return;
      if (this.#histories.get(key)?.compact(this.#compactedRevision)) this.#histories.delete(key);
    }
  }
}

/** A transaction under way: it sees its own changes, all of which will have the same revision. */
export class WriteTransaction implements View {
  readonly #changes: KeyChange[] = [];
  readonly #store: Mvcc;
  readonly #record: (change: KeyChange) => void;

  constructor(store: Mvcc, record: (change: KeyChange) => void) {
    this.#store = store;
    this.#record = record;
  }

  get revision(): bigint {
    return this.#changes.length === 0 ? this.#store.revision : this.#nextRevision;
  }

  get compactedRevision(): bigint {
    return this.#store.compactedRevision;
  }

  pairs(range: KeyRange, at: bigint = this.revision): Iterable<KeyValue> {
    return this.#store.pairs(range, at);
  }

  pair(key: Uint8Array, at: bigint = this.revision): KeyValue | undefined {
    return this.#store.pair(key, at);
  }

  put(key: Uint8Array, value: Uint8Array, lease: bigint): void {
    const modRevision = this.#nextRevision;
    const before = this.pair(key);
    this.#add('put', {
      key: new Uint8Array(key), // copies: the caller may reuse its buffers
      value: new Uint8Array(value),
      createRevision: before?.createRevision ?? modRevision,
      modRevision,
      version: (before?.version ?? 0n) + 1n,
      lease,
    });
  }

  /** Deletes a range; returns what was there. */
  remove(range: KeyRange): readonly KeyValue[] {
    const removed = [...this.pairs(range)];
    for (const { key } of removed) this.#add('delete', tombstone(key, this.#nextRevision));
    return removed;
  }

  commit(): void {
    this.#store.append(this.#changes);
  }

  get #nextRevision(): bigint {
    return this.#store.revision + 1n;
  }

  #add(type: KeyChange['type'], kv: KeyValue): void {
    const change: KeyChange = { type, key: keyText(kv.key), kv };
    this.#changes.push(change);
    this.#record(change);
  }
}

function tombstone(key: Uint8Array, modRevision: bigint): KeyValue {
  return { key, value: new Uint8Array(), createRevision: 0n, modRevision, version: 0n, lease: 0n };
}
