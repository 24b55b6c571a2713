import { toBytes, toText } from '../../base/bytes.js';
import { get, type GetOp, type KeyRange, prefix, range } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import type { Slice } from '../../store/read/read-sliced.js';
import type { Store } from '../../store/store.js';
import { type Lanes, priorities, type QueueLayout } from '../model/keys.js';
import { cutAt, distances } from '../model/due-slices.js';
import { slicesById } from '../model/id-slices.js';
import { ifReadable } from '../model/if-readable.js';
import { floorIn, hex16, type Lane, revisionIn } from '../model/lane.js';
import { CountSlicer, type Landmarks, revisions } from './count-slicer.js';

/** Also divides the lanes and the running jobs of format 1. Its landmarks are the floors. */
export class Slicer extends CountSlicer {
  readonly #layout: QueueLayout;
  readonly #lanes: Lanes;

  /** @param lanes the lanes to slice, which are the ready lanes or those of one group */
  constructor(layout: QueueLayout, lanes: Lanes = layout.ready) {
    super(layout, layout.delayed);
    this.#layout = layout;
    this.#lanes = lanes;
  }

  override get landmarksRead(): GetOp {
    return get(prefix(this.#lanes.floors));
  }

  async readLandmarks(store: Store, signal?: AbortSignal): Promise<Landmarks> {
    const { header, kvs } = await store.get(prefix(this.#lanes.floors), { signal });
    return { kvs, revision: header.revision, now: store.runtime.wallNow() };
  }

  override slicesOf(keys: KeyRange, landmarks: Landmarks): readonly KeyRange[] {
    const { kvs: floors, revision } = landmarks;
    const start = toText(keys.key);
    const { isSmall, first } = this.seenAt(start);
    const lane = this.#laneAt(start);
    if (lane) {
      const floor = floorOf(lane, floors);
      if (floor === undefined) return [keys];
      const head = (first && ifReadable(() => revisionIn(lane, first))) || floor;
      const cuts = laneCuts(lane, [head > floor ? head : floor, revision], isSmall ? 3 : 12);
      // No release writes a job at or below a floor, or moves a floor past a job.
      return cutAt({ ...keys, key: toBytes(start + hex16(floor)) }, cuts);
    }
    // Every job leaves two deleted keys here, even if the queue is always short.
    return start === this.#layout.active ? slicesById(start, 16) : super.slicesOf(keys, landmarks);
  }

  /** Like `slicesOf`, but covers the whole range, so that a listing also shows a key that no worker would find. */
  listingOf(keys: KeyRange, landmarks: Landmarks): readonly Slice[] {
    const slices = this.slicesOf(keys, landmarks);
    const lane = this.#laneAt(toText(keys.key));
    if (!lane) return slices.map((each) => ({ keys: each }));
    const floor = floorOf(lane, landmarks.kvs);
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

  #laneAt(start: string): Lane | undefined {
    return priorities.map((priority) => this.#lanes.lane(priority)).find((lane) => lane.prefix === start);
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
