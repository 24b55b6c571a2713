import { countWhile } from '../../base/collections.js';
import type { KeyRange } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { type KeyChange, KeyHistory } from './key-history.js';
import { keyText, type KeySpan, spanOf } from '../../store/model/key-text.js';
import { etcdError } from './etcd-error.js';
import { SortedMap } from './sorted-map.js';

/** A readable view of the keyspace: either the committed state or the state seen by a running transaction. */
export interface KeyspaceView {
  /** The newest revision that can be read. */
  readonly revision: bigint;
  /** Reads at an older revision are rejected. */
  readonly compactedRevision: bigint;
  /**
   * Returns the pairs in a range in key order, at the current revision or at an uncompacted past revision.
   */
  pairs(range: KeyRange, at?: bigint): Iterable<KeyValue>;
  pair(key: Uint8Array, at?: bigint): KeyValue | undefined;
}

/** Receives a range that was read, compared or deleted, and its share of `keysWalked`. */
export type VisitListener = (range: KeyRange, keys: number) => void;

/** The starting point of a keyspace whose earlier history is compacted. */
export interface Base {
  /** The next change gets this revision plus one. */
  readonly revision: bigint;
  readonly compactedRevision: bigint;
}

/** The approximate memory of a pair apart from its key and value: 620 bytes, or 1,270 with its deletion. */
const pairOverheadBytes = 1_000;

/**
 * Stores every key at every revision since the last compaction. Each transaction that changes anything
 * creates one revision.
 */
export class Mvcc implements KeyspaceView {
  /**
   * The number of keys that etcd would have visited for all reads so far, including deleted keys that are not
   * yet compacted.
   */
  keysWalked = 0;
  onVisit: VisitListener | undefined;
  /** The current pairs. Reads at the current revision use this map, so they skip deleted keys. */
  readonly #current = new SortedMap<KeyValue>();
  readonly #histories = new SortedMap<KeyHistory>();
  /** The revision of the latest change, including changes by a running transaction. */
  #changedAt = 1n;
  /** The changes of each revision from `#logStart` onward, without gaps. */
  readonly #log: (readonly KeyChange[])[] = [];
  #logStart = 2n;
  /** The total size of all pairs that were ever overwritten or deleted. */
  #replacedBytes = 0;
  /** The value of `#replacedBytes` after each revision of the log. */
  readonly #replacedBytesAt: number[] = [];
  /** Changes from compacted revisions whose keys may have history to purge. */
  #outdated: KeyChange[] = [];
  #revision = 1n;
  #compactedRevision = -1n;
  readonly #committed: (changes: readonly KeyChange[]) => void;

  /** @param committed called with the changes of each new revision, once they are readable */
  constructor(committed: (changes: readonly KeyChange[]) => void) {
    this.#committed = committed;
  }

  get revision(): bigint {
    return this.#revision;
  }

  get compactedRevision(): bigint {
    return this.#compactedRevision;
  }

  /** The size of the overwritten and deleted pairs that a compaction would free. Live data does not count. */
  get historyBytes(): number {
    return this.#replacedBytes - (this.#replacedBytesAt[0] ?? this.#replacedBytes);
  }

  /** Returns the oldest revision at which a compaction reduces `historyBytes` to at most `bytes`. */
  revisionRetaining(bytes: number): bigint {
    const dropped = countWhile(this.#replacedBytesAt, (before) => this.#replacedBytes - before > bytes);
    return this.#logStart + BigInt(dropped);
  }

  pairs(range: KeyRange, at: bigint = this.#revision): Iterable<KeyValue> {
    const span = spanOf(range);
    const visited = this.#histories.count(span.first, span.end);
    this.keysWalked += visited;
    this.onVisit?.(range, visited);
    return at >= this.#changedAt ? this.#current.walk(span.first, span.end) : this.#pastPairs(span, at);
  }

  *#pastPairs({ first, end }: KeySpan, at: bigint): Generator<KeyValue> {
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
   * Starts a transaction. There is no rollback, so validate before writing. Nothing else may access the
   * keyspace until `commit`.
   */
  beginTransaction(): WriteTransaction {
    return new WriteTransaction(this, (change) => this.#record(change));
  }

  #record(change: KeyChange): void {
    const { type, key, kv } = change;
    let history = this.#histories.get(key);
    if (history === undefined) {
      history = new KeyHistory();
      this.#histories.set(key, history);
    }
    const replaced = history.at(kv.modRevision);
    if (replaced) this.#replacedBytes += replaced.key.length + replaced.value.length + pairOverheadBytes;
    history.add(change);
    if (type === 'put') this.#current.set(key, kv);
    else this.#current.delete(key);
    this.#changedAt = kv.modRevision;
  }

  /** Commits the changes of a transaction as a new revision. An empty transaction creates no revision. */
  append(changes: readonly KeyChange[]): void {
    if (changes.length === 0) return;
    this.#log.push(changes);
    this.#replacedBytesAt.push(this.#replacedBytes);
    this.#revision += 1n;
    this.#committed(changes);
  }

  /** Replays journaled changes as the next revision. */
  replay(changes: readonly KeyChange[]): void {
    for (const change of changes) this.#record(change);
    this.append(changes);
  }

  /** Sets the starting point of an empty keyspace that is being restored from an image. */
  startAt({ revision, compactedRevision }: Base): void {
    this.#revision = revision;
    this.#compactedRevision = compactedRevision;
    this.#logStart = revision + 1n;
  }

  /** Restores a pair that predates the starting point. */
  restore(kv: KeyValue): KeyChange {
    const change: KeyChange = { type: 'put', key: keyText(kv.key), kv };
    this.#record(change);
    return change;
  }

  /**
   * Returns all uncompacted data: the revisions that can be watched, and the pairs that existed before them.
   */
  image(): { base: Base; pairs: readonly KeyValue[]; revisions: readonly (readonly KeyChange[])[] } {
    const base = { revision: this.#logStart - 1n, compactedRevision: this.#compactedRevision };
    const pairs = [...this.#pastPairs({ first: '', end: undefined }, this.#compactedRevision)];
    return {
      base,
      pairs: pairs.filter(({ modRevision }) => modRevision <= base.revision),
      revisions: [...this.#log],
    };
  }

  /** Returns the changes of each revision from `start` onward. */
  changesSince(start: bigint): readonly (readonly KeyChange[])[] {
    return this.#log.slice(Math.max(0, Number(start - this.#logStart)));
  }

  /**
   * Rejects further reads before this revision. The data that only those reads need stays in memory until
   * `purge`.
   *
   * @throws TransportError if the revision is already compacted or in the future
   */
  compact(revision: bigint): void {
    if (revision <= this.#compactedRevision) throw etcdError('compacted');
    if (revision > this.#revision) throw etcdError('futureRevision');
    this.#compactedRevision = revision;
    // Only keys that changed since the last compaction can have history to purge.
    const end = Math.max(0, Number(revision - this.#logStart) + 1);
    this.#outdated = this.#outdated.concat(this.#log.slice(0, end).flat());
    // The compacted revision itself can still be watched.
    const dropped = Math.max(0, end - 1);
    this.#log.splice(0, dropped);
    this.#replacedBytesAt.splice(0, dropped);
    this.#logStart += BigInt(dropped);
  }

  /** Frees compacted history, processing at most `maxChanges` changes. */
  purge(maxChanges: number = Infinity): void {
    for (let count = 0; count < maxChanges; count++) {
      const key = this.#outdated.pop()?.key;
      if (key === undefined) return;
      if (this.#histories.get(key)?.compact(this.#compactedRevision)) this.#histories.delete(key);
    }
  }
}

/** A running transaction. It sees its own changes, which all get the same revision. */
export class WriteTransaction implements KeyspaceView {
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
      key: new Uint8Array(key), // copy, because the caller may reuse its buffers
      value: new Uint8Array(value),
      createRevision: before?.createRevision ?? modRevision,
      modRevision,
      version: (before?.version ?? 0n) + 1n,
      lease,
    });
  }

  /** Deletes a range and returns the deleted pairs. */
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
