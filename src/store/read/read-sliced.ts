import { includesKey } from '../model/key-text.js';
import { get, type GetOp, type KeyRange } from '../model/operations.js';
import type { GetResult } from '../model/results.js';
import type { CallOptions } from '../request/caller.js';
import type { Store } from '../store.js';
import { ReadPacer } from './read-pacer.js';
import { readLeading } from './read-together.js';
import { positionIn, type ScanOptions, type ScanPage, scanPage, type ScanPosition } from './scan.js';

/** Up to this limit, every slice gets all of it, which saves a second request and visit. */
const maxUndividedLimit = 100;

/** A read, and the ascending parts of its range that contain all of its keys. */
export interface SlicedRead {
  readonly read: GetOp;
  readonly slices: readonly KeyRange[];
}

/**
 * Runs reads slice by slice, and returns the results that the whole reads would have at this revision. etcd applies
 * no write while it visits a range, but it does between the ranges of a read-only transaction. A large limit is
 * divided among the slices, and a slice whose share was too small is read again.
 *
 * @throws the same errors as `Store.get`
 */
export async function readSliced(
  store: Store,
  reads: readonly SlicedRead[],
  { revision, ...options }: CallOptions & { readonly revision: bigint },
): Promise<readonly GetResult[]> {
  const readAll = async (ops: readonly GetOp[]): Promise<GetResult[]> => {
    const results: GetResult[] = [];
    while (results.length < ops.length)
      results.push(...(await readLeading(store, ops.slice(results.length), options)).results);
    return results;
  };
  const sliced = reads.map(({ read, slices }) => slices.map((range) => ({ ...read, range, revision })));
  const first = await readAll(sliced.flatMap((ops) => ops.map((op) => withShareOfLimit(op, ops.length))));
  const parts = sliced.map((ops) => first.splice(0, ops.length));
  const repeats = sliced.map((ops, i) => repeatsOf(ops, parts[i] ?? []));
  const second = await readAll(repeats.flatMap((ops) => [...ops.values()]));
  return reads.map(({ read }, i) =>
    merge(read, parts[i]?.map((part, slice) => (repeats[i]?.has(slice) && second.shift()) || part) ?? []),
  );
}

/** A part of a scan. */
export interface Slice {
  readonly keys: KeyRange;
  /** The slice shares a request with the next one, because the scan is not expected to stop in it. */
  readonly isLikelyEmpty?: boolean;
}

/**
 * Scans slices in order, like `scanPage`. It looks for keys in several slices per request: few at first, so that a
 * caller that stops early has not visited the rest.
 *
 * @param start skips the keys before this position, if it is in one of the slices
 */
export async function* scanSlices(
  store: Store,
  slices: readonly Slice[],
  { start, ...options }: ScanOptions & { readonly start?: ScanPosition | undefined },
): AsyncGenerator<ScanPage, void, undefined> {
  const { keysOnly = false, pageSize, revision, signal } = options;
  const paging = { pacer: keysOnly ? undefined : new ReadPacer(store), ...options };
  async function* pagesFrom(keys: KeyRange, from: ScanPosition | undefined): AsyncGenerator<ScanPage> {
    for (let position = from; position;) {
      const page = await scanPage(store, keys, position, paging);
      yield page;
      position = page.next;
    }
  }
  const index = start ? slices.findIndex(({ keys }) => includesKey(keys, start.from)) : -1;
  if (slices[index]) yield* pagesFrom(slices[index].keys, start);
  const rest = slices.slice(index + 1);
  const probe = keysOnly ? { keysOnly, limit: pageSize, revision } : { countOnly: true, revision };
  for (let wanted = 2; rest.length > 0; wanted *= 8) {
    const last = rest.filter(({ isLikelyEmpty }) => !isLikelyEmpty)[wanted - 1];
    const reads = rest.slice(0, last ? rest.indexOf(last) + 1 : Infinity).map(({ keys }) => get(keys, probe));
    const reading = await readLeading(store, reads, { signal });
    for (const [i, { keys }] of rest.splice(0, reading.results.length).entries()) {
      const result = reading.results[i];
      if (!result?.count) continue;
      const next = keysOnly ? positionIn(keys, result) : { from: keys.key };
      if (keysOnly) yield { kvs: result.kvs, revision: revision ?? reading.revision, next };
      yield* pagesFrom(keys, next);
    }
  }
}

function withShareOfLimit(op: GetOp, slices: number): GetOp {
  return op.limit && op.limit > maxUndividedLimit ? { ...op, limit: Math.ceil(op.limit / slices) } : op;
}

/** Returns, by index, the slices whose share of the limit cut off keys that the whole read would return. */
function repeatsOf(ops: readonly GetOp[], parts: readonly GetResult[]): ReadonlyMap<number, GetOp> {
  const repeats = new Map<number, GetOp>();
  let before = 0;
  for (const [i, { count, kvs, more }] of parts.entries()) {
    const op = ops[i];
    if (op?.limit && more && before + kvs.length < op.limit)
      repeats.set(i, { ...op, limit: op.limit - before });
    before += count;
  }
  return repeats;
}

function merge({ limit, countOnly }: GetOp, parts: readonly GetResult[]): GetResult {
  const count = parts.reduce((sum, part) => sum + part.count, 0);
  const kvs = parts.flatMap((part) => part.kvs).slice(0, limit || Infinity);
  return { kind: 'get', kvs, count, more: !countOnly && count > kvs.length };
}
