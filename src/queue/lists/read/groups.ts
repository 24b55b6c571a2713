import { toText } from '../../../base/bytes.js';
import type { Rate } from '../../../core/rate-tokens/rate.js';
import { get, prefix } from '../../../store/model/operations.js';
import { kvsOf } from '../../../store/model/results.js';
import { readInBatches } from '../../../store/read/read-together.js';
import { type PageHandler, SkipScan } from '../../../store/read/skip-scan.js';
import type { Store } from '../../../store/store.js';
import { overridesIn } from '../../limits/limits.js';
import { hex16 } from '../../model/lane.js';
import {
  type Front,
  type GroupState,
  type GroupSweep,
  lanesInFirstStep,
  lanesPerStep,
  maxGroups,
  type Pending,
} from '../../read/reader.js';
import { tryDecode } from '../../read/try-decode.js';
import type { ListKeys } from '../keys.js';
import { namesOf, slice, type Stretch } from '../stretch.js';
import { listIn } from '../values.js';
import { waitingIn } from '../view.js';
import { laneOf } from './in-order.js';
import { prepareStarts } from './rates.js';

/** The first key of a lane is not its oldest job if its producer was idle, or if it blocks the group. */
const listsPerLane = 3;
/** A step sends at most one request for every this many lanes that it may find. */
const lanesPerRequest = 100;

/** See `QueueReader.prepareGroups`. @param now the wall-clock time */
export function prepareGroups(
  keys: ListKeys,
  groups: readonly string[],
  now: number,
): Pending<readonly GroupState[]> {
  const { layout } = keys;
  const starts = prepareStarts(keys, groups, now);
  const own = groups.flatMap((group) => [
    get(prefix(keys.listsOf(group)), { countOnly: true }),
    get(layout.overridesOf(group)),
    get(layout.pauseOf(group)),
  ]);
  return {
    reads: [get(prefix(keys.assigned)), ...own, ...starts.reads],
    finish([assigned, ...results]) {
      const countStarts = starts.finish(results.slice(own.length));
      const jobs = (assigned?.kvs ?? []).flatMap((kv) => {
        const isOffered = !keys.isRun(toText(kv.key));
        return tryDecode(() => listIn(kv))?.stretches.map(({ group }) => ({ group, isOffered })) ?? [];
      });
      const byGroup = Map.groupBy(jobs, ({ group }) => group);
      return groups.map((group, i) => {
        const [lists, overrides, pause] = results.slice(3 * i);
        const slots = byGroup.get(group) ?? [];
        const offered = slots.filter(({ isOffered }) => isOffered).length;
        const startable = (rate: Rate): number => Math.max(0, rate.max - countStarts(group, rate) - offered);
        return {
          grouped: lists?.count ?? 0,
          slots: slots.length,
          overrides: overridesIn(overrides?.kvs[0]),
          pause: pause?.kvs[0],
          starts: { startable, isExhausted: (rate) => startable(rate) === 0 },
        };
      });
    },
  };
}

/** etcd orders groups only by name, so each step visits the next few lanes, and compares them with the oldest so far. */
export class ListSweep implements GroupSweep {
  readonly #store: Store;
  readonly #keys: ListKeys;
  #scan: SkipScan | undefined;
  /** The prefixes of the lanes that the scan has found, and no step has visited yet. */
  readonly #found: string[] = [];
  #kept: readonly string[] | undefined;

  constructor(store: Store, keys: ListKeys) {
    this.#store = store;
    this.#keys = keys;
  }

  async advance(signal: AbortSignal, paused: ReadonlySet<string>): ReturnType<GroupSweep['advance']> {
    const store = this.#store;
    const keys = this.#keys;
    const next = await this.#nextLanes(this.#kept ? lanesPerStep : lanesInFirstStep, signal);
    const { revision } = (await store.get(keys.moves, { countOnly: true, signal })).header;
    const lanes = [...new Set([...(this.#kept ?? []), ...next])];
    const reads = lanes.map((lane) => get(prefix(lane), { limit: listsPerLane, revision }));
    const lists = kvsOf(await readInBatches(store, reads, signal))
      .flatMap((kv) => tryDecode(() => waitingIn(keys, toText(kv.key), kv)) ?? [])
      .filter(({ content }) => (content.dueAt ?? 0) <= store.runtime.wallNow())
      .sort((a, b) => a.content.order - b.content.order);
    const fronts = [...Map.groupBy(lists, ({ content }) => content.group ?? '')].flatMap(([group, [first]]) =>
      first ? { group, ...first } : [],
    );
    // Only the other groups show that the workers are missing or too slow.
    const unpaused = fronts.filter(({ group }) => !paused.has(group)).slice(0, maxGroups / 2);
    const oldest = [...new Set([...unpaused, ...fronts])].slice(0, maxGroups);
    this.#kept = oldest.map(({ key }) => laneOf(key));
    return {
      revision,
      fronts: oldest.map(({ group, content }) => ({ group, ...frontOf(keys, content, content.order) })),
    };
  }

  async #nextLanes(count: number, signal: AbortSignal): Promise<readonly string[]> {
    const { grouped } = this.#keys;
    const found = this.#found;
    if (!this.#scan || (this.#scan.isDone && found.length === 0))
      this.#scan = new SkipScan(this.#store, grouped, { pageSize: 50, isRepeated: true });
    const onPage: PageHandler = (keys) => {
      // Skipping the prefix of another application's key could skip groups.
      const lanes = keys.map(laneOf).filter((lane) => /^[^/]+\/\d\/$/.test(lane.slice(grouped.length)));
      found.push(...new Set(lanes));
      return lanes.slice(-1).map((lane) => prefix(lane));
    };
    for (let left = count; left > 0 && found.length < count && !this.#scan.isDone; left -= lanesPerRequest)
      await this.#scan.step(onPage, signal);
    return found.splice(0, count);
  }
}

/** Describes the first job of a stretch. @param arrival the revision at which it entered its state */
export function frontOf(keys: ListKeys, stretch: Stretch, arrival: number): Front {
  const [name = ''] = namesOf(slice(stretch, 0, 1));
  return {
    keys: [keys.body(name)],
    position: hex16(BigInt(Math.trunc(arrival - 1) || 0)),
    isUnmoved: ({ isRetried }) => !isRetried && !stretch.isMoved && arrival === stretch.born,
  };
}
