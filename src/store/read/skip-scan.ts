import { toText } from '../../base/bytes.js';
import { contains, type KeySpan, type KeyText, keyText, sharedLength, spanOf } from '../model/key-text.js';
import { get, type KeyRange, prefix } from '../model/operations.js';
import type { Store } from '../store.js';
import { readLeading } from './read-together.js';

/** A response is decoded within one turn of the event loop. */
const maxKeysPerResponse = 6_400;
const digits = '0123456789';
/** Names that differ in one character usually have characters of the same alphabet there. */
const alphabets = [digits, 'ABCDEFGHIJKLMNOPQRSTUVWXYZ', 'abcdefghijklmnopqrstuvwxyz'];

/** Receives the first keys of a range, and returns the parts of its rest that need not be read. */
export type PageHandler = (keys: readonly string[], page: { readonly more: boolean }) => readonly KeyRange[];

export interface SkipScanOptions {
  /** The number of keys that are read from the start of each range. etcd loads their values. */
  readonly pageSize: number;
  /** The ranges that are not read. */
  readonly known?: readonly KeyRange[];
  /** Whether an earlier scan has covered the prefix, so that few keys are left outside `known`. @default false */
  readonly isRepeated?: boolean;
}

/**
 * Finds the names under a prefix without reading all keys of each name.
 *
 * etcd visits a whole range whatever the limit, and applies no write in the meantime. Finding a name therefore
 * visits all of its keys, and a read to the end of the prefix would also visit those of all later names. The
 * ranges are cut where names are likely to differ, so a name is visited again only where it branches off an
 * earlier one that fills a page.
 */
export class SkipScan {
  readonly #store: Store;
  readonly #pageSize: number;
  readonly #pending: KeySpan[];

  /** @param start the prefix, or an empty string for all keys */
  constructor(store: Store, start: string, { pageSize, known = [], isRepeated = false }: SkipScanOptions) {
    this.#store = store;
    this.#pageSize = pageSize;
    const all = start === '' ? { first: '\0', end: undefined } : spanOf(prefix(start));
    const stem = start === '' ? '' : all.first;
    const cuts = isRepeated ? [] : Array.from(alphabets.join(''), (initial) => stem + initial);
    this.#pending = divide(all, known, cuts);
  }

  get isDone(): boolean {
    return this.#pending.length === 0;
  }

  /**
   * Sends one request. The pages are not in key order.
   *
   * @returns the number of keys that it read
   * @throws the same errors as `Store.txn`. The step can then be repeated
   */
  async step(onPage: PageHandler, signal?: AbortSignal): Promise<number> {
    const limit = this.#pageSize;
    const spans = this.#pending.slice(0, maxKeysPerResponse / limit);
    const reads = spans.map((span) => get(rangeOf(span), { limit, keysOnly: true }));
    const { results } = await readLeading(this.#store, reads, { signal });
    signal?.throwIfAborted();
    this.#pending.splice(0, results.length);
    for (const [i, { kvs, more }] of results.entries()) {
      const [first] = kvs;
      const last = kvs.at(-1);
      const span = spans[i];
      if (!span || !first || !last) continue;
      const keys = kvs.map(({ key }) => toText(key));
      const skipped = onPage(keys, { more });
      if (!more) continue;
      const rest = { first: `${keyText(last.key)}\0`, end: span.end };
      const cuts = branchesOf(divide(rest, skipped, [])[0]?.first ?? '', span.first, keyText(first.key));
      this.#pending.push(...divide(rest, skipped, cuts));
    }
    return results.reduce((sum, { kvs }) => sum + kvs.length, 0);
  }
}

export interface NameScanOptions extends Omit<SkipScanOptions, 'pageSize'> {
  /** Finds only the names that start with this. */
  readonly namePrefix?: string;
  /** Stops early once it has read this many keys. @default Infinity */
  readonly maxKeys?: number;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Finds the keys `<start><name>` and `<start><name>/...`.
 *
 * @returns each `<name>` or `<name>/` once, in key order
 * @throws the same errors as `Store.txn`
 */
export async function scanNames(
  store: Store,
  start: string,
  { namePrefix = '', maxKeys = Infinity, signal, ...options }: NameScanOptions = {},
): Promise<readonly string[]> {
  const names = new Set<string>();
  const onPage: PageHandler = (keys) => {
    const page = keys.map((key) => /^[^/]*\/?/.exec(key.slice(start.length))?.[0] ?? '');
    for (const name of page) names.add(name);
    const last = page.at(-1) ?? '';
    return last.endsWith('/') ? [prefix(start + last)] : [];
  };
  const scan = new SkipScan(store, start + namePrefix, { ...options, pageSize: 50 });
  for (let keys = 0; keys < maxKeys && !scan.isDone;) keys += await scan.step(onPage, signal);
  return [...names].sort();
}

/**
 * Returns prefixes that branch off `next`, in key order. Each costs a range, so an alphabet is spent only where
 * names are known or likely to differ: where `next` differs from the start of its span and from the first key of
 * its page, and in a number just before that.
 */
function branchesOf(next: KeyText, spanStart: KeyText, pageStart: KeyText): readonly KeyText[] {
  const shallow = sharedLength(spanStart, next);
  const deep = sharedLength(pageStart, next);
  const branches: KeyText[] = [];
  for (let depth = Math.min(deep, next.length - 1); depth >= 0; depth--) {
    const char = next.charAt(depth);
    const isLikely = depth === shallow || depth === deep || (depth >= deep - 2 && digits.includes(char));
    if (!isLikely && depth > shallow) continue;
    const alphabet = (isLikely && alphabets.find((each) => each.includes(char))) || char;
    const later = Array.from(alphabet.slice(alphabet.indexOf(char)), (each) => each.charCodeAt(0) + 1);
    const stem = next.slice(0, depth);
    branches.push(...later.filter((code) => code <= 0xff).map((code) => stem + String.fromCharCode(code)));
  }
  return branches;
}

/** Returns the parts of a span that are outside `skipped`, split at each of the ordered `cuts`. */
function divide(span: KeySpan, skipped: readonly KeyRange[], cuts: readonly KeyText[]): KeySpan[] {
  const gaps: KeySpan[] = [];
  let from: KeyText | undefined = span.first;
  for (const { first, end } of skipped.map(spanOf).sort((a, b) => (a.first < b.first ? -1 : 1))) {
    if (from === undefined || (span.end !== undefined && first >= span.end)) break;
    if (first > from) gaps.push({ first: from, end: first });
    if (end === undefined || end > from) from = end;
  }
  if (from !== undefined && contains(span, from)) gaps.push({ first: from, end: span.end });
  return gaps.flatMap((gap) => {
    const starts = [gap.first, ...cuts.filter((cut) => cut !== gap.first && contains(gap, cut))];
    return starts.map((first, i) => ({ first, end: starts[i + 1] ?? gap.end }));
  });
}

function rangeOf({ first, end = '\0' }: KeySpan): KeyRange {
  const bytesOf = (text: KeyText): Uint8Array => Uint8Array.from(text, (char) => char.charCodeAt(0));
  return { key: bytesOf(first), end: bytesOf(end) };
}
