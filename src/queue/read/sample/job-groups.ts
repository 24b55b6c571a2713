import { toText } from '../../../base/bytes.js';
import { get, type GetOp, prefix } from '../../../store/model/operations.js';
import type { GetResult, KeyValue } from '../../../store/model/results.js';
import { readInBatches, readTogether } from '../../../store/read/read-together.js';
import type { Store } from '../../../store/store.js';
import { type GroupLimitState, groupLimitStateIn } from '../../limits/group-state.js';
import { type VersionedPause, versionedPauseIn } from '../../limits/pause.js';
import type { QueueLayout } from '../../model/keys.js';
import { bodyIn, recordIn } from '../../model/records.js';
import { layoutOf, type QueueId } from '../queue-id.js';
import { tryDecode } from '../try-decode.js';
import { BacklogAges } from './backlog-ages.js';
import { LaneSweep } from './lane-sweep.js';
import { stored } from './stored.js';

/** A group has one limit key per slot, and three more. */
const maxLimitKeys = 200;
/** The age of a job is stored with its value, so a queue with large values is refreshed less often. */
const bodyBytesPerMs = 200;

/** A job group at one revision. */
export interface JobGroup {
  readonly name: string;
  /** The number of its `grouped` jobs. */
  readonly grouped: number;
  /** The number of its occupied slots. */
  readonly slots: number;
  readonly paused: VersionedPause | undefined;
  readonly [stored]: GroupLimitState;
}

export interface WaitingGroup extends JobGroup {
  /** When its oldest `grouped` job started to wait. */
  readonly since: number;
  /** The length of that wait when the group was read. */
  readonly waitMs: number;
}

export interface JobGroups {
  /** The groups with the longest waits, longest first. */
  readonly longest: readonly WaitingGroup[];
}

/** Reads one group. @throws the same errors as `Store.txn` */
export async function readJobGroup(store: Store, queue: QueueId, name: string): Promise<JobGroup> {
  const layout = layoutOf(queue);
  return groupIn(layout, name, (await readTogether(store, groupReads(layout, name))).results);
}

/** @param revision 0 for the latest */
function groupReads(layout: QueueLayout, name: string, revision: bigint = 0n): readonly GetOp[] {
  return [
    get(prefix(layout.group(name).prefix), { countOnly: true, revision }),
    get(prefix(layout.slotsOf(name)), { countOnly: true, revision }),
    get(prefix(layout.limitsOf(name)), { limit: maxLimitKeys, revision }),
  ];
}

/** Decodes the responses to `groupReads`. */
function groupIn(layout: QueueLayout, name: string, [jobs, slots, limits]: readonly GetResult[]): JobGroup {
  const state = groupLimitStateIn(layout, limits?.kvs ?? []);
  const paused = state.pause && versionedPauseIn(state.pause);
  return { name, grouped: jobs?.count ?? 0, slots: slots?.count ?? 0, paused, [stored]: state };
}

/** The oldest job of a group. */
interface Oldest {
  readonly key: string;
  readonly since: number;
  readonly ages: BacklogAges;
}

/** Tracks the groups of a queue that have waited longest. A queue without groups costs no reads. */
export class JobGroupIndex {
  current: JobGroups = { longest: [] };
  readonly #store: Store;
  readonly #layout: QueueLayout;
  readonly #sweep: LaneSweep;
  #oldest = new Map<string, Oldest>();
  #dueAt = -Infinity;

  constructor(store: Store, layout: QueueLayout) {
    this.#store = store;
    this.#layout = layout;
    this.#sweep = new LaneSweep(store, layout);
  }

  /** @throws the same errors as `Store.txn` */
  async refresh(grouped: number, signal: AbortSignal): Promise<void> {
    if (grouped === 0) this.#oldest.clear();
    else if (this.#store.runtime.now() < this.#dueAt) return;
    this.current = { longest: grouped > 0 ? await this.#readLongest(signal) : [] };
  }

  async #readLongest(signal: AbortSignal): Promise<readonly WaitingGroup[]> {
    const layout = this.#layout;
    const previous = this.#oldest;
    const { runtime } = this.#store;
    const { fronts, revision } = await this.#sweep.advance(signal);
    const now = runtime.wallNow();
    const reads = fronts.map(({ group, key }) => [
      ...[layout.relatedTo(key).body, key].map((each) =>
        get(each, { revision, countOnly: previous.get(group)?.key === key }),
      ),
      ...groupReads(layout, group, revision),
    ]);
    const responses = await readInBatches(this.#store, reads.flat(), signal);
    this.#oldest = new Map();
    this.#dueAt = runtime.now();
    const groups = fronts.map(({ group, key, position }, i) => {
      const [body, record, ...results] = responses.splice(0, reads[i]?.length ?? 0);
      const known = previous.get(group);
      const ages = known?.ages ?? new BacklogAges();
      const seenAt = ages.observe(position, revision, now);
      const since =
        known?.key === key
          ? known.since
          : (tryDecode(() => waitingSince(layout, body?.kvs[0], record?.kvs[0])) ?? seenAt);
      this.#oldest.set(group, { key, since, ages });
      this.#dueAt += (body?.kvs[0]?.value.length ?? 0) / bodyBytesPerMs;
      return { ...groupIn(layout, group, results), since: Math.min(since, now), waitMs: now - since };
    });
    return groups.sort((a, b) => a.since - b.since);
  }
}

/** Returns when a job was enqueued, unless it may have been delayed, held or running since. */
function waitingSince(
  layout: QueueLayout,
  body: KeyValue | undefined,
  record: KeyValue | undefined,
): number | undefined {
  const { place = '', enqueuedAt = NaN } = bodyIn(body) ?? {};
  if (!record || !(enqueuedAt > 0)) return undefined;
  const key = toText(record.key);
  // A job that yields its slot is inserted at the front of its lane. See `Lane.keyAtFrontOf`.
  const hasYielded = /-0000-[^/]+\/[^/]+$/.test(key) && recordIn(record).because === undefined;
  const wasDue = place.startsWith(layout.ready.prefix) || place.startsWith(layout.grouped);
  // `place` can name the ready lane although the enqueue found no free slot.
  const isAtFirstPosition = place.endsWith(key.split('/').slice(-2).join('/'));
  return wasDue && (isAtFirstPosition || hasYielded) ? enqueuedAt : undefined;
}
