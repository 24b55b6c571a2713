/* Lists jobs section by section. A *section* is the prefix of some keys, or of the ranks of offered or running jobs. */
import { toText } from '../../../base/bytes.js';
import { compareStrings } from '../../../base/collections.js';
import { isConclaveError } from '../../../base/errors.js';
import { get, prefix } from '../../../store/model/operations.js';
import { scanSlices, type Slice } from '../../../store/read/read-sliced.js';
import { slicesByDueTime } from '../../model/due-slices.js';
import { slicesById } from '../../model/id-slices.js';
import { ifReadable } from '../../model/if-readable.js';
import { nextRunIn, withBody } from '../../model/location.js';
import { generatedMark } from '../../model/names.js';
import { freshRecord, recordIn } from '../../model/records.js';
import { type Cursor, formatCursor, parseCursor } from '../../read/cursor.js';
import {
  groupIn,
  itemAt,
  type Listing,
  type ListItem,
  type ListScope,
  maxSkipped,
  statesOf,
} from '../../read/listing.js';
import { unfinishedJobOf } from '../../read/stored-job.js';
import type { ListKeys } from '../keys.js';
import { type Entry, locationOf } from '../locate.js';
import { hex, revisionDigits } from '../stretch.js';
import { listedIn, rangeAt, rankIn, rankOf, readInOrder } from './in-order.js';
import { entriesOf, jobsIn, type Part, readSnapshot, type Snapshot, type Source } from './snapshot.js';

/** The most jobs that are ordered at a time. */
const maxBatchSize = 500;
/** The most jobs that are listed only to count them. */
const maxCounted = 1_000;

/** Consecutive jobs of a section. */
interface Batch {
  readonly items: readonly ListItem[];
  /** The number of jobs among them that are stale or outside the scope, and the cursor that follows all of them. */
  readonly skipped?: { readonly count: number; readonly cursor: () => string };
}

type Filter = Pick<ListScope, 'states' | 'group'>;

/** See `QueueReader.list`. */
export async function list(source: Source, scope: ListScope, limit: number): Promise<Listing> {
  const { starts, position } = parseCursor(scope.after, sectionsOf(source.keys, scope), scope.what);
  const [snapshot] = await readSnapshot(source);
  const items: ListItem[] = [];
  let skippedCount = 0;
  for (const [i, section] of starts.entries()) {
    const options = { ...scope, after: i === 0 ? position : undefined, size: limit - items.length };
    for await (const { items: found, skipped } of batchesOf(snapshot, section, options)) {
      items.push(...found.slice(0, limit - items.length));
      if (items.length === limit) return { items };
      skippedCount += skipped?.count ?? 0;
      if (skipped && skippedCount >= maxSkipped) return { items, rest: skipped.cursor() };
    }
  }
  return { items };
}

/** See `QueueReader.countBefore`. The jobs of a list are counted only in its value, so it lists them. */
export function countBefore(source: Source, scope: ListScope): Promise<number | undefined> {
  return countListed(source, scope).catch((error: unknown) => {
    if (!isConclaveError(error, 'COMPACTED', 'CONFLICT')) throw error;
    return undefined;
  });
}

async function countListed(source: Source, scope: ListScope): Promise<number | undefined> {
  const sections = sectionsOf(source.keys, scope);
  const last = rankIn(parseCursor(scope.after, sections, scope.what).position?.key ?? '');
  const [snapshot] = await readSnapshot(source);
  let count = 0;
  for (const section of sections)
    for await (const { items } of batchesOf(snapshot, section, { ...scope, after: undefined, size: 100 })) {
      const before = items.filter(({ key }) => key <= last).length;
      count += before;
      if (before < items.length) return count;
      if (count > maxCounted) return undefined;
    }
  return count;
}

/** See `QueueReader.relist`. */
export async function relist(
  source: Source,
  ranks: readonly string[],
): Promise<readonly (ListItem | undefined)[]> {
  const { keys } = source;
  const listed = ranks.filter((rank) => rank.startsWith(keys.live));
  if (listed.length === 0) return ranks.map((key) => itemAt(keys.layout, key, 0n));
  const reads = listed
    .filter((rank) => !rank.startsWith(keys.assigned))
    .map((rank) => get(rangeAt(rank), { limit: 1 }));
  const [snapshot, results] = await readSnapshot(source, reads);
  const parts = [
    ...snapshot.assigned,
    ...results.flatMap(({ kvs }) => kvs.flatMap((kv) => listedIn(keys, kv))),
  ];
  const entries = new Map(parts.flatMap(entriesOf).map((entry) => [keyOf(snapshot, entry), entry]));
  return ranks.map((key) => {
    const entry = entries.get(key);
    if (entry) return itemOf(snapshot, entry, { revision: 0n });
    return listed.includes(key) ? undefined : itemAt(keys.layout, key, 0n);
  });
}

/** Iterates over the jobs of a section. @param size the number of jobs that the caller expects to use */
export function batchesOf(
  snapshot: Snapshot,
  section: string,
  options: Filter & { readonly after: Cursor['position']; readonly size: number },
): AsyncIterable<Batch> {
  const { assigned, live } = snapshot.keys;
  if (section.startsWith(assigned)) return assignedJobs(snapshot, section, options);
  return section.startsWith(live)
    ? waitingJobs(snapshot, section, options)
    : keyedJobs(snapshot, section, options);
}

type BatchOptions = Parameters<typeof batchesOf>[2];

/** A retry that blocks its group is stored with it, so only a listing of that group has it among the delayed jobs. */
function sectionsOf(keys: ListKeys, scope: Filter): readonly string[] {
  const { group } = scope;
  const sections = statesOf(scope).flatMap((state) => {
    if (state === 'running') return runsOf(keys);
    if (state === 'ready') return group === undefined ? [offersOf(keys), keys.ready] : offersOf(keys);
    if (state === 'grouped') return group === undefined ? keys.grouped : keys.listsOf(group);
    if (state === 'delayed') return group === undefined ? keys.delayed : [keys.delayed, keys.listsOf(group)];
    return keys.layout.prefixesOf(state);
  });
  return [...new Set(sections)];
}

function offersOf({ assigned }: ListKeys): string {
  return `${assigned}offer/`;
}

function runsOf({ assigned }: ListKeys): string {
  return `${assigned}run/`;
}

/** Returns what sorts a job within its section. Running jobs are sorted by id. */
function keyOf(snapshot: Snapshot, entry: Entry): string {
  const { keys } = snapshot;
  if (snapshot.isRun(entry)) return runsOf(keys) + encodedIdOf(entry);
  if (!toText(entry.kv.key).startsWith(keys.assigned)) return rankOf(entry);
  const { priority, rank, order, position } = entry.stretch;
  return `${offersOf(keys)}${9 - priority}/${hex(rank ?? order, revisionDigits)}~${position}`;
}

export function encodedIdOf({ name }: Entry): string {
  return name.replace(generatedMark, '');
}

async function* assignedJobs(
  snapshot: Snapshot,
  section: string,
  options: BatchOptions,
): AsyncGenerator<Batch> {
  const { group, after } = options;
  const isWanted = (part: Part): boolean =>
    snapshot.isRun(part) === (section === runsOf(snapshot.keys)) &&
    (group ?? part.stretch.group) === part.stretch.group;
  const parts = await snapshot.withoutStale(snapshot.assigned.filter(isWanted));
  const items = parts.flatMap(entriesOf).map((entry) => itemOf(snapshot, entry, snapshot.at));
  yield {
    items: items.filter(({ key }) => key > (after?.key ?? '')).sort((a, b) => compareStrings(a.key, b.key)),
  };
}

async function* waitingJobs(
  snapshot: Snapshot,
  section: string,
  options: BatchOptions,
): AsyncGenerator<Batch> {
  const { group } = options;
  const states = statesOf(options);
  const isWanted = ({ stretch }: Part): boolean =>
    group === undefined ||
    (stretch.group === group && states.includes(stretch.dueAt === undefined ? 'grouped' : 'delayed'));
  const slices = slicesOf(snapshot, section);
  for (let { after, size } = options; ; size = Math.min(4 * size, maxBatchSize)) {
    const { parts, cursorAfter } = await readInOrder(snapshot, slices, { after, size });
    const last = parts.at(-1);
    if (!last) return;
    const items = (await snapshot.withoutStale(parts.filter(isWanted))).flatMap(entriesOf).map((entry) => ({
      ...itemOf(snapshot, entry, snapshot.at),
      cursor: () => cursorAfter(rankOf(entry)),
    }));
    const cursor = (): string => cursorAfter(rankOf(last, last.stretch.count - 1));
    yield { items, skipped: { count: jobsIn(parts) - items.length, cursor } };
    if (jobsIn(parts) < size) return;
    after = parseCursor(cursor(), [section], '').position;
  }
}

function slicesOf(snapshot: Snapshot, section: string): readonly Slice[] {
  const { keys, store } = snapshot;
  const now = store.runtime.wallNow();
  if (section === keys.delayed) return slicesByDueTime(section, now, now).map((each) => ({ keys: each }));
  return section === keys.grouped ? [{ keys: prefix(section) }] : snapshot.laneSlices(section);
}

async function* keyedJobs(snapshot: Snapshot, section: string, options: BatchOptions): AsyncGenerator<Batch> {
  const { store, keys, at } = snapshot;
  const { group, after, size } = options;
  const slices = slicesById(section).map((each) => ({ keys: each }));
  // Only the value has the group, and it can be large.
  const paging = group === undefined ? { pageSize: size, keysOnly: true } : { pageSize: 50 };
  for await (const { kvs, next } of scanSlices(store, slices, { ...at, ...paging, start: after })) {
    const cursorAt = (key: Uint8Array) => (): string => formatCursor(toText(key), next?.depth);
    const items = kvs
      .filter((kv) => group === undefined || ifReadable(() => groupIn(keys.layout, kv)) === group)
      .map(({ key }) => ({ ...itemAt(keys.layout, toText(key), at.revision), cursor: cursorAt(key) }));
    const last = kvs.at(-1);
    if (last) yield { items, skipped: { count: kvs.length - items.length, cursor: cursorAt(last.key) } };
  }
}

/** @param revision 0 for the latest */
function itemOf(snapshot: Snapshot, entry: Entry, { revision }: { readonly revision: bigint }): ListItem {
  const { keys } = snapshot;
  const { name, stretch, kv } = entry;
  const key = keyOf(snapshot, entry);
  const progressKey = keys.progressOf(name, kv.createRevision);
  const recordKey = keys.record(name, stretch.born);
  const targets = [keys.body(name), keys.layout.held + encodedIdOf(entry)];
  if (stretch.isMoved) targets.push(recordKey);
  if (snapshot.isRun(entry)) targets.push(progressKey);
  return {
    key,
    cursor: () => key,
    reads: targets.map((each) => get(each, { revision })),
    decode(values) {
      const [body, held] = values;
      if (Number(body?.createRevision) !== stretch.born) return undefined;
      const found = [snapshot.workerOf(entry), ...values].filter((each) => each !== undefined);
      const kvs = new Map(found.map((each) => [toText(each.key), each]));
      const record = kvs.get(recordKey);
      const location = locationOf(keys, entry, { kvs, record: record ? recordIn(record) : freshRecord });
      return unfinishedJobOf({ ...withBody(location, body), nextRun: nextRunIn(held) });
    },
  };
}
