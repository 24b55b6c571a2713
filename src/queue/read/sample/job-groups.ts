import { kvsOf } from '../../../store/model/results.js';
import { readInBatches, readTogether } from '../../../store/read/read-together.js';
import type { Store } from '../../../store/store.js';
import { type VersionedPause, versionedPauseIn } from '../../limits/pause.js';
import type { QueueLayout } from '../../model/keys.js';
import { openReader } from '../open-reader.js';
import { layoutOf, type QueueId } from '../queue-id.js';
import type { GroupState, GroupSweep, Pending } from '../reader.js';
import { BacklogAges } from './backlog-ages.js';
import type { PausedGroup } from './paused-groups.js';

/** The age of a job is stored with its value, so a queue with large values is refreshed less often. */
const bodyBytesPerMs = 200;

/** A job group at one revision. */
export interface JobGroup extends Omit<GroupState, 'pause'> {
  readonly name: string;
  readonly paused: VersionedPause | undefined;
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
  const { reads, finish } = prepareGroups(store, layoutOf(queue), [name]);
  return finish((await readTogether(store, reads)).results)[0] as JobGroup;
}

function prepareGroups(store: Store, layout: QueueLayout, names: readonly string[]): Pending<JobGroup[]> {
  const { reads, finish } = openReader(store, layout).prepareGroups(names);
  return {
    reads,
    finish: (results) =>
      finish(results).map(({ pause, ...state }, i) => ({
        name: names[i] ?? '',
        ...state,
        paused: pause && versionedPauseIn(pause),
      })),
  };
}

/** Tracks the groups of a queue that have waited longest. A queue without groups costs no reads. */
export class JobGroupIndex {
  current: JobGroups = { longest: [] };
  readonly #store: Store;
  readonly #layout: QueueLayout;
  readonly #sweep: GroupSweep;
  #ages = new Map<string, BacklogAges>();
  #dueAt = -Infinity;

  constructor(store: Store, layout: QueueLayout) {
    this.#store = store;
    this.#layout = layout;
    this.#sweep = openReader(store, layout).openGroupSweep();
  }

  /** @throws the same errors as `Store.txn` */
  async refresh(grouped: number, paused: readonly PausedGroup[], signal: AbortSignal): Promise<void> {
    if (grouped === 0) this.#ages.clear();
    else if (this.#store.runtime.now() < this.#dueAt) return;
    this.current = { longest: grouped > 0 ? await this.#readLongest(paused, signal) : [] };
  }

  async #readLongest(paused: readonly PausedGroup[], signal: AbortSignal): Promise<readonly WaitingGroup[]> {
    const { runtime } = this.#store;
    const { fronts, revision } = await this.#sweep.advance(signal, new Set(paused.map(({ name }) => name)));
    const now = runtime.wallNow();
    this.#ages = new Map(fronts.map(({ group }) => [group, this.#ages.get(group) ?? new BacklogAges()]));
    const ages = fronts.map((front) => this.#ages.get(front.group)?.prepare(front, revision, now));
    const { reads, finish } = prepareGroups(this.#store, this.#layout, [...this.#ages.keys()]);
    const all = [...reads.map((read) => ({ ...read, revision })), ...ages.flatMap((age) => age?.reads ?? [])];
    const responses = await readInBatches(this.#store, all, signal);
    const groups = finish(responses.splice(0, reads.length));
    const bytes = kvsOf(responses).reduce((sum, { value }) => sum + value.length, 0);
    this.#dueAt = runtime.now() + bytes / bodyBytesPerMs;
    return groups
      .map((group, i) => {
        const since = ages[i]?.finish(responses.splice(0, ages[i].reads.length))?.since ?? now;
        return { ...group, since, waitMs: now - since };
      })
      .sort((a, b) => a.since - b.since);
  }
}
