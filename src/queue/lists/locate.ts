import { toText } from '../../base/bytes.js';
import { weakMemo } from '../../base/collections.js';
import { raceSignal } from '../../base/wait.js';
import { get, type GetOp, prefix, range } from '../../store/model/operations.js';
import { type GetResult, type KeyValue, kvsOf } from '../../store/model/results.js';
import type { Store } from '../../store/store.js';
import {
  despiteCompaction,
  finishedIn,
  finishedReads,
  type LocateContext,
  readFor,
} from '../model/locate.js';
import {
  type Located,
  type LocateOptions,
  nextRunIn,
  type RunningLocation,
  waitingAt,
  type WaitingLocation,
  withBody,
} from '../model/location.js';
import { firstPositionOf, idOf, namesFor } from '../model/names.js';
import { bodyIn, freshRecord, type JobBody, type JobRecord, recordIn } from '../model/records.js';
import type { WaitingState } from '../model/state.js';
import { byKey } from './bodies.js';
import type { ListedJob } from './change.js';
import { type ListKeys, listKeysOf } from './keys.js';
import { checkConverted, formatKeyIn, formatReads, readFormatKeys } from './stored-format.js';
import { blockIn, entryAmong, type Stretch } from './stretch.js';
import { type List, listIn, type Run } from './values.js';

/** One job, and the list, offer or run that names it. */
export interface Entry extends ListedJob {
  readonly kv: KeyValue;
  readonly content: List;
}

/** A location that `locate` has returned for an unfinished job. */
export type Listed<Location> = Location & { readonly entry: Entry };

/** The revision at which to read the offers and runs, and which of them. */
interface AssignedScope {
  readonly revision: bigint;
  readonly signal: AbortSignal | undefined;
  /** Limits the read to the keys with this prefix that the revision wrote. The keys of the workers are then not read. */
  readonly movedWithin?: string;
}

/** The reads of offers and runs in flight, by their scope. */
const assignedReadsOf = weakMemo<Store, Map<string, Promise<readonly GetResult[]>>>(() => new Map());

/** See `StoredForm.locate`. Costs one read, and for an unfinished job a second one, of its list and all offers and runs. */
export function locate(context: LocateContext, id: string, options: LocateOptions = {}): Promise<Located> {
  return despiteCompaction(() => locateOnce(context, id, options));
}

async function locateOnce(
  context: LocateContext,
  id: string,
  { signal, also = [] }: LocateOptions,
): Promise<Located> {
  const { client, layout } = context;
  const keys = listKeysOf(layout);
  const names = namesFor(id);
  const ofJob = names.flatMap((name) => [keys.body(name), prefix(`${keys.pointers}${name}/`)]);
  const reads = [
    ...ofJob.map((each) => get(each)),
    ...finishedReads(layout, id),
    readFormatKeys(layout),
    ...also,
  ];
  client.closing.throwIfAborted();
  const first = await readFor(context, reads, signal);
  const read = { revision: first.revision, also: kvsOf(first.results.slice(reads.length - also.length))[0] };
  const isConverted = formatKeyIn(layout, first.results.at(-1 - also.length), 2) !== undefined;
  const stored = byKey(first.results.slice(0, reads.length - also.length));
  const name = names.find((each) => stored.has(keys.body(each))) ?? '';
  const body = stored.get(keys.body(name));
  if (!body) return { ...read, location: finishedIn(id, first.results.slice(ofJob.length)) };

  const born = Number(body.createRevision);
  const pointer = stored.get(keys.pointer(name, born));
  const job = { name, born, pointer, body: bodyIn(body) };
  const held = stored.get(layout.heldOf(id));
  const waiting = held?.createRevision === body.createRevision && waitingAt(layout, layout.heldOf(id), held);
  if (waiting) {
    const entry = { ...unlisted(name, body).entry, kv: held };
    return { ...read, location: withBody({ ...waiting, entry }, body) };
  }
  const found = await locateEntry(context, job, { revision: read.revision, signal });
  if (!found && !isConverted) {
    const past = formatReads(layout).map((op) => ({ ...op, revision: read.revision }));
    checkConverted(layout, (await readFor(context, past, signal)).results);
  }
  if (!found) return { ...read, location: withBody(unlisted(name, body), body) };
  return {
    ...read,
    location: { ...withBody(found, body), nextRun: nextRunIn(held) },
  };
}

/** Finds the list, offer or run of an unfinished job. The result lacks the body. */
export async function locateEntry(
  context: LocateContext,
  {
    name,
    born,
    pointer,
    body,
  }: { name: string; born: number; pointer: KeyValue | undefined; body: JobBody | undefined },
  scope: AssignedScope,
): Promise<Listed<WaitingLocation | RunningLocation> | undefined> {
  const keys = listKeysOf(context.layout);
  const reads = [
    ...placeReads(keys, name, pointer ? { place: toText(pointer.value) } : body),
    ...(pointer ? [get(keys.record(name, born))] : []),
    get(prefix(`${keys.progress}${name}/`)),
  ];
  const kvs = await readWithAssigned(context, reads, scope);
  const lists = kvs.entries().filter(([key]) => key.startsWith(keys.live));
  const entry = lists.map(([, kv]) => entryIn(kv, name, born)).find((each) => each !== undefined);
  const record = kvs.get(keys.record(name, born));
  const initial = body?.isRetried ? ({ ...freshRecord, because: 'retried' } as const) : freshRecord;
  return entry && locationOf(keys, entry, { kvs, record: record ? recordIn(record) : initial });
}

/**
 * Runs reads together with those of the offers and runs, and of the keys that show which of their workers are gone.
 * One revision moves many jobs, so the concurrent callers of a client share that part.
 */
export async function readWithAssigned(
  context: LocateContext,
  reads: readonly GetOp[],
  { revision, signal, movedWithin }: AssignedScope,
): Promise<ReadonlyMap<string, KeyValue>> {
  const { client, layout } = context;
  const keys = listKeysOf(layout);
  const read = async (ops: readonly GetOp[], abort?: AbortSignal): Promise<readonly GetResult[]> => {
    const past = ops.map((op) => ({ ...op, revision }));
    return ops.length > 0 ? (await readFor(context, past, abort)).results : [];
  };
  const inFlight = assignedReadsOf(client.store);
  const scope = `${revision} ${movedWithin ?? layout.prefix}`;
  const shared = inFlight.get(scope);
  if (shared) return byKey((await Promise.all([raceSignal(shared, signal), read(reads, signal)])).flat());
  const assigned =
    movedWithin === undefined
      ? [get(prefix(keys.assigned)), get(prefix(keys.workers), { keysOnly: true })]
      : [get(prefix(movedWithin), { minModRevision: revision })];
  const reading = read([...assigned, ...reads]).finally(() => inFlight.delete(scope));
  inFlight.set(scope, reading);
  return byKey(await raceSignal(reading, signal));
}

/** Returns the read of the list in which a job waits unless it is in an offer or a run, if there is one. */
function placeReads(keys: ListKeys, name: string, body: Partial<JobBody> | undefined): readonly GetOp[] {
  const { place, priority = 0 } = body ?? {};
  const position = firstPositionOf(name);
  if (place !== undefined || position === undefined) return place?.startsWith(keys.live) ? [get(place)] : [];
  const lane = keys.lane(priority);
  return [get(range(lane + position, `${lane}${blockIn(position)}g`), { limit: 1 })];
}

/** Describes a job whose list another application has deleted. It is not reported, but can be canceled. */
function unlisted(name: string, body: KeyValue): Listed<WaitingLocation> {
  const born = Number(body.createRevision);
  const stretch = { position: '', count: 1, priority: 0, born, order: 0, bytes: 0, isMoved: true } as const;
  const entry = { name, stretch, kv: body, content: { stretches: [] } };
  return {
    id: idOf(name),
    state: 'ready',
    key: '',
    modRevision: 0n,
    record: freshRecord,
    routing: stretch,
    entry,
  };
}

export function entryIn(kv: KeyValue, name: string, born: number): Entry | undefined {
  const content = listIn(kv);
  const stretch = content && entryAmong(content.stretches, name, born);
  return content && stretch && { name, stretch, kv, content };
}

/** @param kvs the keys of the workers and the progress reports */
export function locationOf(
  keys: ListKeys,
  entry: Entry,
  { kvs, record }: { readonly kvs: ReadonlyMap<string, KeyValue>; readonly record: JobRecord },
): Listed<WaitingLocation | RunningLocation> {
  const { name, stretch, kv, content } = entry;
  const key = toText(kv.key);
  const found = { id: idOf(name), key, modRevision: kv.modRevision, record, routing: { priority: 0 }, entry };
  if (!keys.isRun(key)) return { ...found, state: waitingStateOf(keys, key, stretch), runAt: stretch.dueAt };
  const { createRevision } = kv;
  const progress = kvs.get(keys.progressOf(name, createRevision));
  const isHeld = !stretch.lost && kvs.has(keys.worker(keys.assignmentIn(key).worker));
  return {
    ...found,
    state: 'running',
    modRevision: createRevision, // it must not change when another job of the run is settled
    record: { ...record, workerAttempts: undefined, ...(content as Run).by },
    claim: isHeld ? { key, createRevision, ...(progress && { kv: progress }) } : undefined,
    isCancelled: stretch.cancel !== undefined,
  };
}

function waitingStateOf(keys: ListKeys, key: string, { dueAt }: Stretch): WaitingState {
  if (dueAt !== undefined) return 'delayed';
  return key.startsWith(keys.grouped) ? 'grouped' : 'ready';
}
