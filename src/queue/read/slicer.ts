import { toBytes, toText } from '../../base/bytes.js';
import { isConclaveError } from '../../base/errors.js';
import { get, type GetOp, type KeyRange, prefix, range } from '../../store/model/operations.js';
import type { GetResult, KeyValue } from '../../store/model/results.js';
import { readSliced, type Slice } from '../../store/read/read-sliced.js';
import { readTogether } from '../../store/read/read-together.js';
import type { Store } from '../../store/store.js';
import { type Lanes, priorities, type QueueLayout } from '../model/keys.js';
import { cutAt, distances, type Scale, slicesByDueTime } from '../model/due-slices.js';
import { slicesById } from '../model/id-slices.js';
import { ifReadable } from '../model/if-readable.js';
import { floorIn, hex16, type Lane, revisionIn } from '../model/lane.js';

/** A range that never had more keys than this is small: etcd visits them in about 0.2 ms. */
const maxSmall = 1_000;

const revisions: Scale = { even: 64, minWidth: 4 };

/** The floors of a queue or group, and the moment at which they were read. */
export interface Landmarks {
  readonly floors: readonly KeyValue[];
  readonly revision: bigint;
  readonly now: number;
}

/**
 * Divides the ranges that grow with a queue's jobs, so that etcd applies other clients' writes in between. etcd
 * cannot tell where keys are without visiting them, so the cuts are guesses, which affect no result. A slicer that is
 * reused guesses better, and spends fewer slices on small ranges.
 */
export class Slicer {
  readonly #layout: QueueLayout;
  readonly #lanes: Lanes;
  /** The highest count and the latest first key of each range. Deleted keys cost as much, but are not counted. */
  readonly #seen = new Map<string, { readonly peak: number; readonly first: string | undefined }>();

  /** @param lanes the lanes to slice, which are the ready lanes or those of one group */
  constructor(layout: QueueLayout, lanes: Lanes = layout.ready) {
    this.#layout = layout;
    this.#lanes = lanes;
  }

  get floorsRead(): GetOp {
    return get(prefix(this.#lanes.floors));
  }

  async readLandmarks(store: Store, signal?: AbortSignal): Promise<Landmarks> {
    const { header, kvs } = await store.get(prefix(this.#lanes.floors), { signal });
    return { floors: kvs, revision: header.revision, now: store.runtime.wallNow() };
  }

  /** Returns slices that contain all keys of a range at the revision of the landmarks. */
  slicesOf(keys: KeyRange, { floors, revision, now }: Landmarks): readonly KeyRange[] {
    const layout = this.#layout;
    const start = toText(keys.key);
    const { peak = Infinity, first } = this.#seen.get(start) ?? {};
    const isSmall = peak <= maxSmall;
    const lane = this.#laneAt(start);
    if (lane) {
      const floor = floorOf(lane, floors);
      if (floor === undefined) return [keys];
      const head = (first && ifReadable(() => revisionIn(lane, first))) || floor;
      const cuts = laneCuts(lane, [head > floor ? head : floor, revision], isSmall ? 3 : 12);
      // No release writes a job at or below a floor, or moves a floor past a job.
      return cutAt({ ...keys, key: toBytes(start + hex16(floor)) }, cuts);
    }
    if (start === layout.delayed) {
      const next = Math.max(now, (first && layout.dueIn(first)) || now);
      return slicesByDueTime(start, now, isSmall ? undefined : next);
    }
    // Every job leaves deleted keys here, even if the queue is always short: two in `active`, and one in `jobs`.
    if (start === layout.active) return slicesById(start, 16);
    if (start === layout.jobs) return slicesById(start);
    const isById = [layout.held, layout.dead, layout.results, layout.cancelled].includes(start);
    return isById && !isSmall ? slicesById(start) : [keys];
  }

  /** Like `slicesOf`, but covers the whole range, so that a listing also shows a key that no worker would find. */
  listingOf(keys: KeyRange, landmarks: Landmarks): readonly Slice[] {
    const slices = this.slicesOf(keys, landmarks);
    const lane = this.#laneAt(toText(keys.key));
    if (!lane) return slices.map((each) => ({ keys: each }));
    const floor = floorOf(lane, landmarks.floors);
    if (floor === undefined) return [{ keys, isLikelyEmpty: true }];
    const cuts = distances(Number(floor), 24, revisions).map((back) => floor - BigInt(back));
    const below = cutAt(
      range(lane.prefix, lane.prefix + hex16(floor)),
      cuts.filter((revision) => revision > 0n).map((revision) => lane.prefix + hex16(revision)),
    );
    return [
      ...below.map((each) => ({ keys: each, isLikelyEmpty: true })),
      ...slices.map((each) => ({ keys: each })),
    ];
  }

  /** Records the result of a read, for later slices. */
  learn({ range: keys, countOnly }: GetOp, { count, kvs: [kv] }: GetResult): void {
    const start = toText(keys.key);
    const { peak = 0, first } = this.#seen.get(start) ?? {};
    this.#seen.set(start, { peak: Math.max(peak, count), first: countOnly ? first : kv && toText(kv.key) });
  }

  #laneAt(start: string): Lane | undefined {
    return priorities.map((priority) => this.#lanes.lane(priority)).find((lane) => lane.prefix === start);
  }
}

/**
 * Runs reads of whole prefixes or single keys of several queues, in slices and at one revision. Costs one read for
 * the floors, and one per 128 slices.
 *
 * @returns the results of each queue's reads
 */
export async function readQueues(
  store: Store,
  queues: readonly { readonly slicer: Slicer; readonly reads: readonly GetOp[] }[],
  signal?: AbortSignal,
): Promise<{ readonly revision: bigint; readonly results: readonly (readonly GetResult[])[] }> {
  const floorReads = queues.map(({ slicer }) => slicer.floorsRead);
  for (;;) {
    const { revision, results: floors } = await readTogether(store, floorReads, { signal });
    const { generation } = store;
    const now = store.runtime.wallNow();
    const sliced = queues.flatMap(({ slicer, reads }, i) => {
      const landmarks = { floors: floors[i]?.kvs ?? [], revision, now };
      return reads.map((read) => ({ read, slicer, slices: slicer.slicesOf(read.range, landmarks) }));
    });
    try {
      const all = [...(await readSliced(store, sliced, { revision, signal }))];
      // After a restore, the same revision can have other floors.
      if (store.generation !== generation) continue;
      for (const [i, result] of all.entries()) sliced[i]?.slicer.learn(sliced[i].read, result);
      return { revision, results: queues.map(({ reads }) => all.splice(0, reads.length)) };
    } catch (error) {
      if (!isConclaveError(error, 'COMPACTED', 'FUTURE_REVISION')) throw error;
    }
  }
}

function floorOf({ floorKey }: Lane, floors: readonly KeyValue[]): bigint | undefined {
  const kv = floors.find(({ key }) => toText(key) === floorKey);
  return kv && ifReadable(() => floorIn(kv));
}

/** A burst is most likely at either end of a lane, so the slices are narrowest there. */
function laneCuts(lane: Lane, [from, to]: readonly [bigint, bigint], perEnd: number): readonly string[] {
  return distances(Number(to - from) / 2, perEnd, revisions)
    .flatMap((distance) => [from + BigInt(distance), to - BigInt(distance)])
    .map((revision) => lane.prefix + hex16(revision));
}
