/*
 * Reads waiting jobs in the order in which they are offered, which is not the order of their keys. A list is ordered by
 * the revision that wrote it, and its key has an earlier revision, which can be much earlier if its producer was idle.
 *
 * The *rank* of a job is a string that sorts like the job within its lane, and after the key of its list. A scan has
 * therefore seen all jobs up to a rank once it has passed that rank as a key. The lists that it has passed but not used
 * are *stragglers*. A cursor names their blocks, or one idle producer would make every page scan all earlier ones:
 *
 *     <rank>,<block to read again>,…,<position at which the scan continues>
 */
import { toBytes, toText } from '../../../base/bytes.js';
import { compareStrings } from '../../../base/collections.js';
import { includesKey } from '../../../store/model/key-text.js';
import { get, type KeyRange, range } from '../../../store/model/operations.js';
import { type KeyValue, kvsOf } from '../../../store/model/results.js';
import { readSliced, type Slice } from '../../../store/read/read-sliced.js';
import { readInBatches, readLeading } from '../../../store/read/read-together.js';
import { positionIn, type ScanPage, scanPage, type ScanPosition } from '../../../store/read/scan.js';
import { positionDigits } from '../../model/names.js';
import { type Cursor, formatCursor } from '../../read/cursor.js';
import type { ListKeys } from '../keys.js';
import { blockIn, blockSize, hex, positionAt, revisionDigits, slice } from '../stretch.js';
import { waitingIn } from '../view.js';
import { jobsIn, type Part, type Snapshot } from './snapshot.js';

/** The most blocks that a cursor names. The scan then continues at the next straggler. */
const maxBlocks = 8;
const maxPageSize = 1_000;
/** The most lists that a request reads beyond those that are needed, to pass the rank of the last one. */
const lookahead = 100;
/** A straggler this close to the end of the scan is cheaper to scan again than to name. */
const maxRescanned = 300;
/** The lists that a request reads of each slice, even if it covers many. */
const minProbed = 4;
/** The number of first jobs that `readLanes` reads of a lane, and then if all of those are stale. */
const headSizes = [20, 1_000];

export interface Ordered {
  /** The first jobs. There are fewer than were requested only if they are the last. */
  readonly parts: readonly Part[];
  /** Returns the cursor that follows the rank of one of them. */
  readonly cursorAfter: (rank: string) => string;
}

/** A list that has jobs after the cursor, and its index in the scan. */
type Seen = Part & { readonly index: number };

/** @param slices the prefix to read, in order */
export async function readInOrder(
  snapshot: Snapshot,
  slices: readonly Slice[],
  { after, size }: { readonly after: Cursor['position']; readonly size: number },
): Promise<Ordered> {
  const { store, keys, at } = snapshot;
  const lane = laneOf(after?.key ?? '');
  const [tail = '', ...starts] = after?.key.slice(lane.length).split(',', maxBlocks + 2) ?? [];
  const start = after && { from: toBytes(lane + (starts.pop() ?? '')), depth: after.depth };
  let parts: Part[] = [];
  /** The first lists in key order. It has more than `parts` can use up. */
  const seen: Seen[] = [];
  const maxSeen = size + maxRescanned;
  const add = (kvs: readonly KeyValue[], first: number): void => {
    const lists = kvs.flatMap((kv, i) =>
      listedIn(keys, kv).flatMap((part) => partAfter({ ...part, index: first + i }, lane + tail)),
    );
    seen.push(...lists.slice(0, maxSeen - seen.length));
    parts = firstJobs([...parts, ...lists], size);
  };
  // A cursor can come from a URL, and a shorter position would make this read a whole lane.
  const named = new Map(
    starts.filter((each) => each.length === positionDigits).map((each) => [blockIn(each), each]),
  );
  const blocks = [...named.values()].map((position) =>
    get(blockFrom(lane, position), { ...at, limit: blockSize }),
  );
  add(kvsOf(await readInBatches(store, blocks, at.signal)), -Infinity);

  const pageSize = size + Math.min(size, lookahead);
  let scanned = 0;
  let depth: number | undefined;
  for await (const { kvs, next } of scanLists(snapshot, slices, { start, pageSize })) {
    add(kvs, scanned);
    scanned += kvs.length;
    depth = next?.depth;
    const last = parts.at(-1);
    const reached = next?.from ?? kvs.at(-1)?.key;
    if (last && reached && jobsIn(parts) === size && toText(reached) >= lastRankOf(last)) break;
  }

  const startsAfter = (rank: string): readonly string[] => {
    const positions: string[] = [];
    const own = rank.slice(laneOf(rank).length);
    for (const list of seen) {
      if (lastRankOf(list) <= rank) continue;
      const { position } = list.stretch;
      if (laneOf(toText(list.kv.key)) + position >= rank) return [...positions, own];
      if (blockIn(positions.at(-1) ?? '') !== blockIn(position)) positions.push(position);
      if (list.index >= scanned - maxRescanned || positions.length > maxBlocks) return positions;
    }
    return seen.length < maxSeen ? [...positions, own] : positions;
  };
  return { parts, cursorAfter: (rank) => formatCursor([rank, ...startsAfter(rank)].join(), depth) };
}

/** Like `scanSlices`. Lists are small, so the request that finds keys in some slices also reads the first values. */
async function* scanLists(
  { store, at }: Snapshot,
  slices: readonly Slice[],
  { start, pageSize }: { readonly start: ScanPosition | undefined; readonly pageSize: number },
): AsyncGenerator<Pick<ScanPage, 'kvs' | 'next'>> {
  const index = slices.findIndex(({ keys }) => !start || includesKey(keys, start.from));
  const rest = slices.slice(Math.max(0, index));
  let size = pageSize;
  /** The lists of a burst have the same revision, so a listing has to pass all of them. Its pages therefore grow. */
  async function* scanFrom(keys: KeyRange, from: ScanPosition): AsyncGenerator<ScanPage> {
    for (let next: ScanPosition | undefined = from; next;) {
      const page: ScanPage = await scanPage(store, keys, next, { ...at, pageSize: size });
      yield page;
      if (page.kvs.length === size) size = Math.max(size, Math.min(2 * size, maxPageSize));
      next = page.next;
    }
  }
  // A depth shows that the slice is large.
  if (start?.depth !== undefined && rest[0]) yield* scanFrom((rest.shift() as Slice).keys, start);
  else if (start && rest[0]) rest[0] = { keys: { ...rest[0].keys, key: start.from } };
  for (let wanted = 2; rest.length > 0;) {
    const last = rest.filter(({ isLikelyEmpty }) => !isLikelyEmpty)[wanted - 1];
    const reads = rest.slice(0, last ? rest.indexOf(last) + 1 : Infinity).map(({ keys, isLikelyEmpty }) => {
      const share = isLikelyEmpty ? 0 : Math.ceil((2 * pageSize) / wanted);
      return get(keys, { revision: at.revision, limit: Math.max(share, minProbed) });
    });
    const { results } = await readLeading(store, reads, { signal: at.signal });
    if (results.length === reads.length) wanted *= 8;
    for (const result of results) {
      const [current] = rest.splice(0, 1) as [Slice];
      const next = positionIn(current.keys, result);
      if (result.count > 0) yield { kvs: result.kvs, next };
      if (next) yield* scanFrom(current.keys, next);
    }
  }
}

/** Counts the lists in the slices of some lanes, and reads the first jobs of each lane and the first list of each slice. */
export async function readLanes(
  snapshot: Snapshot,
  slices: readonly Slice[],
): Promise<{ readonly count: number; readonly parts: readonly Part[]; readonly samples: readonly Part[] }> {
  const reads = slices.map(({ keys }) => ({ read: get(keys, { limit: 1 }), slices: [keys] }));
  const results = await readSliced(snapshot.store, reads, snapshot.at);
  const used = slices.filter((_, i) => results[i]?.count).map(({ keys }) => ({ keys }));
  const parts: Part[] = [];
  for (const own of Map.groupBy(used, ({ keys }) => laneOf(toText(keys.key))).values())
    parts.push(...(await headOf(snapshot, own)));
  const samples = kvsOf(results).flatMap((kv) => listedIn(snapshot.keys, kv));
  return { count: results.reduce((sum, { count }) => sum + count, 0), parts, samples };
}

/** Returns the first valid jobs of a lane. If there are too many stale entries, those still show how old it is. */
async function headOf(snapshot: Snapshot, slices: readonly Slice[]): Promise<readonly Part[]> {
  let parts: readonly Part[] = [];
  for (const size of headSizes) {
    ({ parts } = await readInOrder(snapshot, slices, { after: undefined, size }));
    const valid = await snapshot.withoutStale(parts);
    if (valid.length > 0 || jobsIn(parts) < size) return valid;
  }
  return parts;
}

/** Decodes a list of waiting jobs. @returns nothing for the value of another application */
export function listedIn(keys: ListKeys, kv: KeyValue): readonly Part[] {
  const stretch = waitingIn(keys, toText(kv.key), kv)?.content;
  return stretch ? [{ kv, content: { stretches: [stretch] }, stretch }] : [];
}

/** Returns the rank of one of the jobs of a list. */
export function rankOf({ kv, stretch }: Part, offset = 0): string {
  const before = hex(stretch.order - 1, revisionDigits);
  const inKey = stretch.position.slice(0, revisionDigits); // it can be later after a restore
  return `${laneOf(toText(kv.key))}${before > inKey ? before : inKey}~${positionAt(stretch, offset)}`;
}

/** Returns the rank in the key of a cursor. */
export function rankIn(key: string): string {
  return key.replace(/,[^/]*$/, '');
}

/** Returns a range whose first list has the job of this rank, if that is still waiting. */
export function rangeAt(rank: string): ReturnType<typeof range> {
  return blockFrom(laneOf(rank), rank.slice(rank.lastIndexOf('~') + 1));
}

/** Returns the prefix that a key shares with the other lists of its priority, or of its due time. */
export function laneOf(key: string): string {
  return key.slice(0, key.lastIndexOf('/') + 1);
}

function blockFrom(lane: string, position: string): ReturnType<typeof range> {
  return range(lane + position, `${lane}${blockIn(position)}g`); // sorts after all hex digits
}

function lastRankOf(part: Part): string {
  return rankOf(part, part.stretch.count - 1);
}

function partAfter(part: Seen, rank: string): readonly Seen[] {
  if (lastRankOf(part) <= rank) return [];
  let offset = 0;
  while (rankOf(part, offset) <= rank) offset++;
  return [{ ...part, stretch: slice(part.stretch, offset) }];
}

function firstJobs(parts: readonly Part[], size: number): Part[] {
  const ranked = parts.map((part) => ({ part, rank: rankOf(part) }));
  let left = size;
  return ranked
    .sort((a, b) => compareStrings(a.rank, b.rank))
    .flatMap(({ part }) => {
      const count = Math.min(left, part.stretch.count);
      left -= count;
      return count > 0 ? { ...part, stretch: slice(part.stretch, 0, count) } : [];
    });
}
