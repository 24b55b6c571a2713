import { countWhile } from '../../base/count-while.js';
import { contains, keyText, type KeySpan, type KeyText, spanOf } from '../model/key-text.js';
import type { KeyRange, Op, TxnOp } from '../model/operations.js';
import { depthOf } from './nesting.js';

/**
 * A set of keys and key ranges. The ranges are kept sorted and disjoint, because a large batch is checked
 * against every transaction that may join it.
 */
class KeySet {
  readonly #keys = new Set<KeyText>();
  readonly #spans: KeySpan[] = [];

  get isEmpty(): boolean {
    return this.#keys.size === 0 && this.#spans.length === 0;
  }

  /** @param first the first key of the range */
  add(range: KeyRange, first: KeyText): void {
    if (range.end === undefined || range.end.length === 0) this.#keys.add(first);
    else this.#addSpan(spanOf(range));
  }

  addAll(other: KeySet): void {
    for (const key of other.#keys) this.#keys.add(key);
    for (const span of other.#spans) this.#addSpan(span);
  }

  /** Returns whether the two sets have a key in common. */
  intersects(other: KeySet): boolean {
    if (this.#keys.size > other.#keys.size) return other.intersects(this);
    for (const key of this.#keys) if (other.#keys.has(key)) return true;
    return (
      this.#spansContainAny(other.#keys) ||
      other.#spansContainAny(this.#keys) ||
      this.#spans.some((span) => {
        const next = other.#spans[other.#indexOf(span.first)];
        return next !== undefined && startsBeforeEndOf(next, span);
      })
    );
  }

  #spansContainAny(keys: ReadonlySet<KeyText>): boolean {
    if (this.#spans.length === 0) return false;
    for (const key of keys) {
      const next = this.#spans[this.#indexOf(key)];
      if (next !== undefined && next.first <= key) return true;
    }
    return false;
  }

  #addSpan(span: KeySpan): void {
    const index = this.#indexOf(span.first);
    let { first, end } = span;
    let next = index;
    for (; next < this.#spans.length; next++) {
      const other = this.#spans[next];
      if (!other || !startsBeforeEndOf(other, span)) break;
      if (other.first < first) first = other.first;
      if (other.end === undefined || (end !== undefined && other.end > end)) end = other.end;
    }
    this.#spans.splice(index, next - index, next === index ? span : { first, end });
  }

  /** Returns the index of the first span that ends after this key. */
  #indexOf(key: KeyText): number {
    return countWhile(this.#spans, ({ end }) => end !== undefined && end <= key);
  }
}

/**
 * The keys that transactions may read or write in any branch, and how much of a request's limits they use.
 *
 * Transactions that do not conflict have the same effect whether they run together or sequentially in any
 * order.
 */
export class Footprint {
  readonly #reads = new KeySet();
  readonly #writes = new KeySet();
  #bytes = 0;
  #depth = 0;
  #readsHistory = false;
  #unordered: KeySpan | undefined;

  /** @param unordered reads that start in this range are left out */
  static of(op: TxnOp, unordered?: KeyRange): Footprint {
    const footprint = new Footprint();
    footprint.#unordered = unordered && spanOf(unordered);
    footprint.#depth = depthOf(op);
    footprint.#visit(op);
    return footprint;
  }

  /** The total size of the keys and values, excluding the small encoding overhead. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The greatest `depthOf` among the transactions. */
  get depth(): number {
    return this.#depth;
  }

  get writes(): boolean {
    return !this.#writes.isEmpty;
  }

  /** Whether a read specifies an explicit revision, which may be compacted or in the future. */
  get readsHistory(): boolean {
    return this.#readsHistory;
  }

  /** Returns whether either footprint may write a key that the other may read or write. */
  conflictsWith(other: Footprint): boolean {
    return (
      this.#writes.intersects(other.#writes) ||
      this.#writes.intersects(other.#reads) ||
      this.#reads.intersects(other.#writes)
    );
  }

  /** Treats a range as written, regardless of the actual operations. */
  claim(range: KeyRange): void {
    this.#writes.add(range, keyText(range.key));
  }

  /** Merges another footprint into this one, as if both transactions were siblings in one request. */
  add(other: Footprint): void {
    this.#reads.addAll(other.#reads);
    this.#writes.addAll(other.#writes);
    this.#bytes += other.#bytes;
    this.#depth = Math.max(this.#depth, other.#depth);
  }

  #visit({ if: compares, then, else: otherwise }: TxnOp): void {
    for (const { range, operand } of compares) {
      this.#note(this.#reads, range);
      if (typeof operand !== 'bigint') this.#bytes += operand.length;
    }
    for (const op of then) this.#visitOp(op);
    for (const op of otherwise) this.#visitOp(op);
  }

  #visitOp(op: Op): void {
    if (op.kind === 'txn') return this.#visit(op);
    this.#note(op.kind === 'get' ? this.#reads : this.#writes, op.kind === 'put' ? op : op.range);
    if (op.kind === 'put') this.#bytes += op.value.length;
    if (op.kind === 'get' && op.revision !== 0n) this.#readsHistory = true;
  }

  #note(keys: KeySet, range: KeyRange): void {
    const first = keyText(range.key);
    const isUnordered = keys === this.#reads && this.#unordered && contains(this.#unordered, first);
    if (!isUnordered) keys.add(range, first);
    this.#bytes += range.key.length + (range.end?.length ?? 0);
  }
}

function startsBeforeEndOf({ first }: KeySpan, { end }: KeySpan): boolean {
  return end === undefined || first < end;
}
