import { toText } from '../../../base/bytes.js';
import { compareStrings } from '../../../base/collections.js';
import { get, prefix } from '../../../store/model/operations.js';
import { readInBatches } from '../../../store/read/read-together.js';
import type { Store } from '../../../store/store.js';
import { priorities, type QueueLayout } from '../../model/keys.js';
import type { Lane } from '../../model/lane.js';
import { recordIn } from '../../model/records.js';
import { type Front, type GroupSweep, lanesInFirstStep, lanesPerStep, maxGroups } from '../reader.js';
import { tryDecode } from '../try-decode.js';

interface GroupLane {
  readonly group: string;
  readonly lane: Lane;
}

/** The first job in a lane of a group. */
interface LaneFront extends GroupLane {
  readonly key: string;
  /** The part of the key that sorts by arrival. */
  readonly position: string;
}

/**
 * Finds the groups whose jobs arrived first. etcd orders groups only by name, so each step visits the next few
 * lanes, and compares them with the oldest ones so far. The number of reads does not depend on the number of groups.
 */
export class LaneSweep implements GroupSweep {
  readonly #store: Store;
  readonly #layout: QueueLayout;
  #from: Uint8Array | undefined;
  #oldest: readonly LaneFront[] | undefined;

  constructor(store: Store, layout: QueueLayout) {
    this.#store = store;
    this.#layout = layout;
  }

  async advance(signal: AbortSignal): ReturnType<GroupSweep['advance']> {
    const floors = prefix(this.#layout.groups);
    const { kvs, more, header } = await this.#store.get(
      { ...floors, key: this.#from ?? floors.key },
      { limit: this.#oldest ? lanesPerStep : lanesInFirstStep, keysOnly: true, signal },
    );
    const { revision } = header;
    const listed = [...(this.#oldest ?? []), ...kvs.flatMap(({ key }) => this.#laneAt(toText(key)) ?? [])];
    const lanes = [...new Map(listed.map((each) => [each.lane.prefix, each])).values()];
    const reads = lanes.map(({ lane }) => get(prefix(lane.prefix), { limit: 1, keysOnly: true, revision }));
    const results = await readInBatches(this.#store, reads, signal);
    const fronts = lanes.flatMap(({ group, lane }, i) =>
      (results[i]?.kvs ?? [])
        .map(({ key }) => toText(key))
        .map((key) => ({ group, lane, key, position: key.slice(lane.prefix.length) })),
    );
    const oldest = new Map<string, LaneFront>();
    for (const front of fronts.sort((a, b) => compareStrings(a.position, b.position)))
      if (oldest.size < maxGroups && !oldest.has(front.group)) oldest.set(front.group, front);
    this.#oldest = [...oldest.values()];
    this.#from = more ? new Uint8Array([...(kvs.at(-1)?.key ?? []), 0]) : undefined;
    return { fronts: this.#oldest.map((each) => this.#frontOf(each)), revision };
  }

  #frontOf({ group, key, position }: LaneFront): Front & { readonly group: string } {
    const layout = this.#layout;
    const isUnmoved: Front['isUnmoved'] = ({ place }, record) => {
      if (!record) return false;
      // A job that yields its slot is inserted at the front of its lane. See `Lane.keyAtFrontOf`.
      const hasYielded = /-0000-[^/]+\/[^/]+$/.test(key) && recordIn(record).because === undefined;
      const wasDue = place.startsWith(layout.ready.prefix) || place.startsWith(layout.grouped);
      // `place` can name the ready lane although the enqueue found no free slot.
      const isAtFirstPosition = place.endsWith(key.split('/').slice(-2).join('/'));
      return wasDue && (isAtFirstPosition || hasYielded);
    };
    return { group, keys: [layout.relatedTo(key).body, key], position, isUnmoved };
  }

  /** Returns undefined for a key that another application wrote. */
  #laneAt(floorKey: string): GroupLane | undefined {
    return tryDecode(() => {
      const { group, priority } = this.#layout.groupLaneIn(floorKey);
      return priorities.includes(priority)
        ? { group, lane: this.#layout.group(group).lane(priority) }
        : undefined;
    });
  }
}
