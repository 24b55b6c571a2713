import { type KeyText, type Span, spanOf } from '../model/key-text.js';
import type { KeyRange, Op, TxnOp } from '../model/operations.js';

/** Keys and ranges of keys: in order, and none of them overlaps another. A commit of many is compared with each that may join it. */
class KeySet {
  readonly #spans: Span[] = [];

  get isEmpty(): boolean {
    return this.#spans.length === 0;
  }

  add(range: KeyRange): void {
    this.#add(spanOf(range));
  }

  addAll(other: KeySet): void {
    for (const span of other.#spans) this.#add(span);
  }

  /** Whether a key may be in both. */
  meets(other: KeySet): boolean {
    if (this.#spans.length > other.#spans.length) return other.meets(this);
    return this.#spans.some((span) => {
      const next = other.#spans[other.#placeOf(span.first)];
      return next !== undefined && beginsWithin(next, span);
    });
  }

  #add(span: Span): void {
    const place = this.#placeOf(span.first);
    let { first, end } = span;
    let next = place;
    for (; next < this.#spans.length; next++) {
      const other = this.#spans[next];
      if (!other || !beginsWithin(other, span)) break;
      if (other.first < first) first = other.first;
      if (other.end === undefined || (end !== undefined && other.end > end)) end = other.end;
    }
    this.#spans.splice(place, next - place, next === place ? span : { first, end });
  }

  /** Of the first span that does not end before this key. */
  #placeOf(key: KeyText): number {
    let place = 0;
    for (let after = this.#spans.length; place < after;) {
      const middle = (place + after) >>> 1;
      const end = this.#spans[middle]?.end;
      if (end !== undefined && end <= key) place = middle + 1;
      else after = middle;
    }
    return place;
  }
}

/**
 * What transactions may read and write, whichever of their branches run, and what they take up of a request.
 *
 * Those that do not conflict do the same one after the other, in any order, as all at once.
 */
export class Footprint {
  readonly #reads = new KeySet();
  readonly #writes = new KeySet();
  #bytes = 0;
  #depth = 0;
  #readsPast = false;

  static of(op: TxnOp): Footprint {
    const footprint = new Footprint();
    footprint.#depth = footprint.#visit(op);
    return footprint;
  }

  /** Of keys and values, without the few around them. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The longest list of operations or conditions at each level, added up: what the server limits. */
  get depth(): number {
    return this.#depth;
  }

  get writes(): boolean {
    return !this.#writes.isEmpty;
  }

  /** Whether it reads at a revision that it names, which may be compacted, or still to come. */
  get readsPast(): boolean {
    return this.#readsPast;
  }

  /** Whether the one may write what the other may read or write. */
  conflictsWith(other: Footprint): boolean {
    return (
      this.#writes.meets(other.#writes) ||
      this.#writes.meets(other.#reads) ||
      this.#reads.meets(other.#writes)
    );
  }

  /** Counts a range as written, whatever is done there. */
  claim(range: KeyRange): void {
    this.#writes.add(range);
  }

  /** Becomes that of both, beside each other in one request. */
  add(other: Footprint): void {
    this.#reads.addAll(other.#reads);
    this.#writes.addAll(other.#writes);
    this.#bytes += other.#bytes;
    this.#depth = Math.max(this.#depth, other.#depth);
  }

  /** @returns its depth */
  #visit({ if: compares, then, else: otherwise }: TxnOp): number {
    for (const { range, operand } of compares) {
      this.#note(this.#reads, range);
      if (typeof operand !== 'bigint') this.#bytes += operand.length;
    }
    let below = 0;
    for (const op of then) below = Math.max(below, this.#visitOp(op));
    for (const op of otherwise) below = Math.max(below, this.#visitOp(op));
    return Math.max(compares.length, then.length, otherwise.length) + below;
  }

  /** @returns the depth that it adds */
  #visitOp(op: Op): number {
    if (op.kind === 'txn') return this.#visit(op);
    this.#note(op.kind === 'get' ? this.#reads : this.#writes, op.kind === 'put' ? op : op.range);
    if (op.kind === 'put') this.#bytes += op.value.length;
    if (op.kind === 'get' && op.revision !== 0n) this.#readsPast = true;
    return 0;
  }

  #note(keys: KeySet, range: KeyRange): void {
    keys.add(range);
    this.#bytes += range.key.length + (range.end?.length ?? 0);
  }
}

function beginsWithin({ first }: Span, { end }: Span): boolean {
  return end === undefined || first < end;
}
