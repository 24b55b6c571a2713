/*
 * Converts the jobs of format 1, in which each has a small record whose key gives its state. No body is rewritten.
 *
 *     if   each record is as read
 *     then delete it, put a list or a run for its job, its history, and a pointer in each format
 */
import { toText } from '../../../base/bytes.js';
import { chunks, without } from '../../../base/collections.js';
import { decodeName, encodeName } from '../../../base/keys.js';
import { messageOf } from '../../../core/hold/request-release.js';
import { compare, get, type KeyRange, prefix, put, range, remove } from '../../../store/model/operations.js';
import type { KeyValue } from '../../../store/model/results.js';
import { ReadPacer } from '../../../store/read/read-pacer.js';
import { scanSlices, type Slice } from '../../../store/read/read-sliced.js';
import { jobsPerTransaction, type Move } from '../../model/batch.js';
import { defaultMaxCrashes } from '../../model/crashes.js';
import { cutAt, distances, slicesByDueTime } from '../../model/due-slices.js';
import { ifReadable } from '../../model/if-readable.js';
import { priorities } from '../../model/keys.js';
import { bodyIn, encode, freshRecord, type JobRecord, type JobRun, recordIn } from '../../model/records.js';
import { transitions } from '../../model/table.js';
import { nextRecord } from '../../model/transition.js';
import { type Destination, ListChange } from '../change.js';
import { hex, revisionDigits, type Stretch } from '../stretch.js';
import { nameIn, type OldKeys } from './old-keys.js';
import { readActive } from './old-workers.js';
import { floorIn } from './seal.js';
import type { ConversionSteps } from './steps.js';

const pageSize = 400;
/** A lane has this many slices from each end, where a burst is most likely. */
const slicesPerEnd = 256;
const revisions = { even: 256, minWidth: 16 };

/** The old record of a job, and what the conversion needs from its other keys. */
interface OldJob {
  readonly kv: KeyValue;
  readonly record: JobRecord & Partial<JobRun>;
  /** Undefined if another application has deleted it. */
  readonly body:
    | (Pick<Stretch, 'born' | 'bytes' | 'priority' | 'group'> & { readonly place: string })
    | undefined;
  /** The cancel marker of an orphan, or the slot that a delayed job may have kept. */
  readonly other: KeyValue | undefined;
}

/**
 * Converts all jobs that are not held. An old producer can still delay a job, and an old claim may be in flight, so
 * this repeats until one revision has no record. No process can create another then.
 *
 * @returns the claim of an old worker, if that is all that is left
 */
export async function convertJobs(steps: ConversionSteps): Promise<KeyValue | undefined> {
  const { client, old, signal } = steps;
  const { store, runtime } = client;
  const pacer = new ReadPacer(store);
  for (;;) {
    const { header, kvs: floors } = await store.get(prefix(old.floors), { signal });
    const { revision } = header;
    const now = runtime.wallNow();
    const ranges = [
      ...floors.flatMap((floor) => laneSlices(old.ready + nameIn(floor), floorIn(floor), Number(revision))),
      prefix(old.grouped),
      ...slicesByDueTime(old.delayed, now, now),
    ];
    let found = 0;
    const convert = async (kvs: readonly KeyValue[]): Promise<void> => {
      found += kvs.length;
      for (const some of chunks(kvs, jobsPerTransaction))
        await steps.commitEach(await readJobs(steps, some, pacer), (jobs) => conversionOf(steps, jobs));
    };
    const slices = ranges.map((keys): Slice => ({ keys, isLikelyEmpty: true }));
    // A slice may have only a few jobs, which share a transaction with those of the next.
    const rest: KeyValue[] = [];
    for await (const { kvs } of scanSlices(store, slices, { pageSize, revision, signal })) {
      rest.push(...kvs);
      await convert(rest.splice(0, rest.length - (rest.length % jobsPerTransaction)));
    }
    await convert(rest);
    const { claims, orphans } = await readActive(steps, revision);
    await convert(orphans);
    if (found === 0) return claims[0];
  }
}

function laneSlices(lane: string, floor: number | undefined, revision: number): readonly KeyRange[] {
  if (floor === undefined) return [];
  const keyAt = (each: number): string => `${lane}/${hex(each, 16)}`;
  const cuts = distances((revision - floor) / 2, slicesPerEnd, revisions).flatMap((distance) => [
    floor + distance,
    revision - distance,
  ]);
  return cutAt(range(keyAt(floor), `${lane}/g`), cuts.map(keyAt));
}

/** Reads the bodies, because etcd reports neither the size nor a field of a value. */
async function readJobs(
  steps: ConversionSteps,
  kvs: readonly KeyValue[],
  pacer: ReadPacer,
): Promise<readonly OldJob[]> {
  const { keys, old, signal } = steps;
  const jobs = kvs.map((kv) => ({ kv, record: ifReadable(() => recordIn(kv)) ?? freshRecord }));
  const reads = jobs.map(({ kv, record: { delay } }) => {
    const body = get(keys.body(nameIn(kv)));
    if (toText(kv.key).startsWith(old.active)) return [body, get(keys.layout.cancels + nameIn(kv))];
    const { group, slot } = delay ?? {};
    const name = group === undefined || slot === undefined ? undefined : ifReadable(() => encodeName(group));
    return name === undefined ? [body] : [body, get(`${old.slots}${name}/${slot}`)];
  });
  const results = await pacer.readAll(reads, { signal });
  return jobs.map((job, i) => {
    const [kv, other] = results[i]?.kvs ?? [];
    const { priority = 0, group, place = '' } = ifReadable(() => bodyIn(kv)) ?? {};
    const body = kv && {
      born: Number(kv.createRevision),
      bytes: kv.value.length,
      priority: priorities.includes(priority) ? priority : 0,
      group: group === undefined ? undefined : ifReadable(() => encodeName(group)) && group,
      place,
    };
    return { ...job, body, other };
  });
}

function conversionOf(steps: ConversionSteps, jobs: readonly OldJob[]): Move {
  const { keys, old, client } = steps;
  const change = new ListChange(keys);
  change.isArrival = true;
  for (const [index, job] of jobs.entries()) {
    const { kv, body, other } = job;
    const name = nameIn(kv);
    change.if.push(compare.modRevision(kv.key, '=', kv.modRevision));
    change.add(
      remove(kv.key),
      body ? put(keys.oldPointer(name), keys.oldTarget) : remove(keys.oldPointer(name)),
    );
    if (!body) continue;
    const [inLane] = positionIn(toText(kv.key));
    if (inLane > 0) steps.since = Math.min(steps.since ?? inLane, inLane);
    const {
      at: [revision, inRevision],
      ...destination
    } = placementOf(old, job, body);
    // Steps follow each other in key order, so their revisions break ties and make the position unique.
    const position =
      hex(revision, revisionDigits) + hex(inRevision, 4) + hex(steps.revision, 10) + hex(index, 2);
    const stretch = {
      position,
      count: 1,
      name,
      ...without(body, 'place'),
      order: revision + 1,
      hasOldPlace: true,
    } as const;
    const history = nextRecord(transitions.becomeDue, job.record, {}); // drops the fields of its state
    const record = history === freshRecord ? undefined : history;
    if (toText(kv.key).startsWith(old.active)) {
      const cancel = other && messageOf(client, 'cancelled');
      change.expect(keys.layout.cancels + name, other?.modRevision ?? 0n);
      addOrphan(change, { ...stretch, cancel }, { record, by: runIn(job.record) });
    } else change.move({ stretch, name }, { ...destination, record });
  }
  return change.toMove();
}

/** Decides where a job waits. `at` is the revision and the index that order it. */
function placementOf(
  old: OldKeys,
  { kv, record, other: slot }: OldJob,
  { place, group }: NonNullable<OldJob['body']>,
): Omit<Destination, 'position'> & { readonly at: readonly [number, number] } {
  const key = toText(kv.key);
  // A job that has lost its worker returns to its first position.
  if (key.startsWith(old.active)) return { at: positionIn(place) };
  if (key.startsWith(old.delayed)) {
    const dueAt = Number.parseInt(key.slice(old.delayed.length), 16) || 0;
    const delay = record.delay?.until === dueAt ? record.delay : undefined;
    const hasSlot = delay && slot && toText(slot.value) === decodeName(nameIn(kv));
    const isFirst = hasSlot && (delay.groupConcurrency ?? 1) === 1;
    if (record.losses?.at !== undefined)
      return { at: positionIn(place), dueAt, isFirst, keepsPosition: true };
    return { at: [Number(kv.createRevision) - 1, Number(delay?.index) || 0], dueAt, isFirst };
  }
  if (group === undefined || key.startsWith(old.grouped)) return { at: positionIn(key) };
  // The job has a slot, so it is at the front of its group. Only one that has started keeps it against a higher priority.
  const isFirst = (record.because ?? 'retried') !== 'retried';
  return { at: positionIn(place), rank: positionIn(key)[0] + 1, isFirst };
}

/** Returns the revision and the index in the key of a lane. A job that was moved to the front has the index 0. */
function positionIn(key: string): readonly [number, number] {
  const [, revision = '0', index = '0'] = /\/0000([\da-f]{12})-([\da-f]{4})[^/]*\/[^/]*$/.exec(key) ?? [];
  return [Number.parseInt(revision, 16), Number.parseInt(index, 16)];
}

/** Stores a job as the run of a worker that is gone, so that recovery counts the crash and decides what follows. */
function addOrphan(
  change: ListChange,
  job: Stretch & { readonly name: string },
  { record, by }: { readonly record: JobRecord | undefined; readonly by: JobRun },
): void {
  const { keys } = change;
  const { name, born, position } = job;
  const attemptsMade = record && record.failures + record.crashes;
  change.rewrite(keys.run(position, 0), { by, stretches: [{ ...job, attemptsMade, isMoved: true }] });
  change.add(
    put(keys.pointer(name, born), ''),
    ...(record ? [put(keys.record(name, born), encode(record))] : []),
  );
}

/** The first release stored fewer of the worker's options, and another application may have overwritten all. */
function runIn(stored: Partial<JobRun>): JobRun {
  const { holder = { name: 'unknown', host: '', pid: 0, ns: '' }, session = '', since = 0 } = stored;
  const {
    maxCrashes = defaultMaxCrashes,
    groupConcurrency = 1,
    workerAttempts,
    strictGroupOrder,
    keepDeadMs,
  } = stored;
  const options = {
    ...(strictGroupOrder && { strictGroupOrder }),
    ...(keepDeadMs !== undefined && { keepDeadMs }),
  };
  return { holder, session, since, maxCrashes, groupConcurrency, workerAttempts, ...options };
}
