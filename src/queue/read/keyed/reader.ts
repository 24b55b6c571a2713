import { toText } from '../../../base/bytes.js';
import type { Rate } from '../../../core/rate-tokens/rate.js';
import { get, type GetOp, prefix, range } from '../../../store/model/operations.js';
import type { KeyValue } from '../../../store/model/results.js';
import { readInBatches } from '../../../store/read/read-together.js';
import type { Store } from '../../../store/store.js';
import { groupLimitStateIn, isExhausted } from '../../limits/group-state.js';
import { ifReadable } from '../../model/if-readable.js';
import type { QueueLayout } from '../../model/keys.js';
import { idIn } from '../../model/lane.js';
import { locate } from '../../model/locate.js';
import { type Located, nextRunIn, runningAt, waitingAt, withBody } from '../../model/location.js';
import { countReads, countsIn } from '../counts.js';
import { type Cursor, parseCursor } from '../cursor.js';
import { itemAt, type Listing, type ListItem, type ListScope, statesOf } from '../listing.js';
import type {
  Assignment,
  Front,
  GroupState,
  GroupSweep,
  JobSampler,
  Pending,
  QueueReader,
} from '../reader.js';
import { Slicer } from '../slicer.js';
import { unfinishedJobOf } from '../stored-job.js';
import { ActivityReader } from './activity.js';
import { LaneSweep } from './lane-sweep.js';
import { listGroupKeys, listKeys } from './list-keys.js';

/** A group has one limit key per slot, and three more. */
const maxLimitKeys = 200;

/** Reads a queue in format 1, in which each job has keys of its own. */
export class KeyedReader implements QueueReader {
  readonly usedMark: string;
  readonly groups: string;
  readonly formatCheck: QueueReader['formatCheck'] = { reads: [], finish: () => undefined };
  readonly #store: Store;
  readonly #layout: QueueLayout;

  constructor(store: Store, layout: QueueLayout) {
    this.usedMark = layout.ready.floors;
    this.groups = layout.groups;
    this.#store = store;
    this.#layout = layout;
  }

  async list(scope: ListScope, limit: number): Promise<Listing> {
    const { group, states } = scope;
    const cursor = this.#cursorOf(scope);
    const { revision, keys, cursorAfter, rest } = await (group === undefined ||
    states.length > 1 ||
    scope.isSearch
      ? listKeys(this.#store, this.#layout, cursor, limit)
      : listGroupKeys(this.#store, this.#layout, { group, cursor, limit }));
    return {
      items: keys.map((key) => ({ ...this.#itemAt(key, revision), cursor: () => cursorAfter(key) })),
      rest,
    };
  }

  relist(keys: readonly string[]): Promise<readonly ListItem[]> {
    return Promise.resolve(keys.map((key) => this.#itemAt(key, 0n)));
  }

  async countBefore(scope: ListScope): Promise<number> {
    const { starts, position } = this.#cursorOf(scope);
    const earlier = this.#startsOf(scope)
      .slice(0, -starts.length)
      .map((start) => prefix(start));
    const current = starts.slice(0, 1).map((start) => range(start, position?.from ?? start));
    // The claims are stored among the running jobs, and only their keys identify them.
    const options = scope.states.includes('running') ? { keysOnly: true } : { countOnly: true };
    const isClaim = ({ key }: KeyValue): boolean => this.#layout.parse(toText(key))?.role === 'claim';
    const results = await readInBatches(
      this.#store,
      [...earlier, ...current].map((keys) => get(keys, options)),
    );
    return results.reduce((sum, { count, kvs }) => sum + count - kvs.filter(isClaim).length, 0);
  }

  locate(id: string, closing: AbortSignal): Promise<Located> {
    return locate({ layout: this.#layout, client: { store: this.#store, closing } }, id);
  }

  keysOf(id: string): readonly GetOp[] {
    return [this.#layout.placeOf(id), this.#layout.cancelOf(id)].map((key) => get(key, { keysOnly: true }));
  }

  async assignmentsOf(bodies: readonly KeyValue[]): Promise<readonly (Assignment | undefined)[]> {
    const claims = bodies.map(({ key }) => this.#layout.relatedTo(toText(key)).claims);
    const reads = claims.flatMap((start) => [start.slice(0, -1), prefix(start)]);
    const results = await readInBatches(
      this.#store,
      reads.map((keys) => get(keys, { keysOnly: true })),
    );
    return claims.map(() => {
      const [active, claim] = results.splice(0, 2).map(({ kvs }) => kvs[0]);
      const version = `${active?.modRevision} ${claim?.createRevision}`;
      return active && { isRunning: true, version, progress: claim && get(claim.key) };
    });
  }

  prepareGroups(groups: readonly string[]): Pending<readonly GroupState[]> {
    const layout = this.#layout;
    return {
      reads: groups.flatMap((group) => [
        get(prefix(layout.group(group).prefix), { countOnly: true }),
        get(prefix(layout.slotsOf(group)), { countOnly: true }),
        get(prefix(layout.limitsOf(group)), { limit: maxLimitKeys }),
      ]),
      finish: (results) =>
        groups.map((_, i) => {
          const [grouped, slots, limits] = results.slice(3 * i);
          const state = groupLimitStateIn(layout, limits?.kvs ?? []);
          const { overrides, pause, workerRate } = state;
          // A job that the rate allows gets a slot, and is then `ready`.
          const starts = {
            workerRate,
            isExhausted: (rate: Rate) => isExhausted(state, rate),
            startable: () => 0,
          };
          return { grouped: grouped?.count ?? 0, slots: slots?.count ?? 0, overrides, pause, starts };
        }),
    };
  }

  stateBytes(): number {
    return 190;
  }

  openSampler(): JobSampler {
    const layout = this.#layout;
    const activity = new ActivityReader(layout);
    const counted = countReads(layout);
    const frontAt = (key: string): Front => ({
      keys: [layout.relatedTo(key).body],
      position: layout.arrivalIn(key),
      isUnmoved: ({ place }) => place === key,
    });
    return {
      slicer: new Slicer(layout),
      reads: () => [...counted, ...activity.reads()],
      prepare(results, { revision, now }) {
        const { firstReady, ...counts } = countsIn(layout, results.slice(0, counted.length));
        const [oldest] = firstReady.map(frontAt).sort((a, b) => (a.position < b.position ? -1 : 1));
        return {
          ...counts,
          oldest,
          activity: activity.prepare(results.slice(counted.length), revision, now),
        };
      },
    };
  }

  openGroupSweep(): GroupSweep {
    return new LaneSweep(this.#store, this.#layout);
  }

  wasRunning(name: string, deleted: ReadonlySet<string>): boolean {
    return deleted.has(this.#layout.active + name);
  }

  floorsOf(group: string): string {
    return this.#layout.group(group).floors;
  }

  #startsOf(scope: ListScope): readonly string[] {
    return statesOf(scope).flatMap((state) => this.#layout.prefixesOf(state, scope.group));
  }

  #cursorOf(scope: ListScope): Cursor {
    return parseCursor(scope.after, this.#startsOf(scope), scope.what);
  }

  #itemAt(key: string, revision: bigint): ListItem {
    const layout = this.#layout;
    const role = layout.parse(key)?.role;
    if (!['ready', 'grouped', 'delayed', 'running'].includes(role ?? ''))
      return itemAt(layout, key, revision);
    const related = layout.relatedTo(key);
    const ofClaim =
      role === 'running' ? [prefix(related.claims), ifReadable(() => layout.cancelOf(idIn(key))) ?? []] : [];
    return {
      key,
      cursor: () => key,
      reads: [key, related.body, related.held, ...ofClaim.flat()].map((target) => get(target, { revision })),
      decode([kv, body, held, claim, marker]) {
        if (!kv) return undefined;
        const location = waitingAt(layout, key, kv) ?? { ...runningAt(kv, claim), isCancelled: !!marker };
        return unfinishedJobOf({ ...withBody(location, body), nextRun: nextRunIn(held) });
      },
    };
  }
}
