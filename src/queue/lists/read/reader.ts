import { toText } from '../../../base/bytes.js';
import { get, type GetOp, prefix } from '../../../store/model/operations.js';
import type { KeyValue } from '../../../store/model/results.js';
import { readTogether } from '../../../store/read/read-together.js';
import type { Store } from '../../../store/store.js';
import type { QueueLayout } from '../../model/keys.js';
import type { Located } from '../../model/location.js';
import { namesFor } from '../../model/names.js';
import { bodyIn } from '../../model/records.js';
import type { Listing, ListItem, ListScope } from '../../read/listing.js';
import type {
  Assignment,
  GroupState,
  GroupSweep,
  JobSampler,
  Pending,
  QueueReader,
} from '../../read/reader.js';
import { tryDecode } from '../../read/try-decode.js';
import { type ListKeys, listKeysOf } from '../keys.js';
import { locate } from '../locate.js';
import { formatIn, formatReads } from '../stored-format.js';
import { offsetOf } from '../stretch.js';
import { ListSweep, prepareGroups } from './groups.js';
import { countBefore, list, relist } from './listing.js';
import { ListSampler } from './sampler.js';
import { Snapshot, snapshotReads } from './snapshot.js';

/** The key and value of a list of one job, and what etcd stores with them. */
const listBytes = 290;

export class ListReader implements QueueReader {
  readonly store: Store;
  readonly keys: ListKeys;
  readonly usedMark: string;
  readonly groups: string;
  readonly formatCheck: QueueReader['formatCheck'];

  constructor(store: Store, layout: QueueLayout) {
    this.store = store;
    this.keys = listKeysOf(layout);
    this.usedMark = this.keys.arrivals;
    this.groups = this.keys.grouped;
    this.formatCheck = {
      reads: formatReads(layout),
      finish(results) {
        const format = tryDecode(() => formatIn(layout, results));
        if (format === undefined) return 'newer';
        return format === 'old' ? 'older' : undefined;
      },
    };
  }

  list(scope: ListScope, limit: number): Promise<Listing> {
    return list(this, scope, limit);
  }

  relist(keys: readonly string[]): Promise<readonly (ListItem | undefined)[]> {
    return relist(this, keys);
  }

  countBefore(scope: ListScope): Promise<number | undefined> {
    return countBefore(this, scope);
  }

  locate(id: string, closing: AbortSignal): Promise<Located> {
    return locate({ client: { store: this.store, closing }, layout: this.keys.layout }, id);
  }

  keysOf(id: string): readonly GetOp[] {
    return namesFor(id).map((name) => get(prefix(`${this.keys.pointers}${name}/`), { keysOnly: true }));
  }

  async assignmentsOf(bodies: readonly KeyValue[]): Promise<readonly (Assignment | undefined)[]> {
    if (bodies.length === 0) return [];
    const { keys } = this;
    const snapshot = new Snapshot(this, await readTogether(this.store, snapshotReads(keys)));
    return bodies.map(({ key, createRevision }) => {
      const name = toText(key).slice(keys.layout.jobs.length);
      const part = snapshot.assigned.find(
        ({ stretch }) => offsetOf(stretch, name, Number(createRevision)) >= 0,
      );
      if (!part || !snapshot.isRun(part))
        return part && { isRunning: false, version: 'offered', progress: undefined };
      const token = part.kv.createRevision;
      const isHeld = !part.stretch.lost && snapshot.workerOf(part) !== undefined;
      const version = [token, isHeld, part.stretch.cancel !== undefined].join();
      return { isRunning: true, version, progress: isHeld ? get(keys.progressOf(name, token)) : undefined };
    });
  }

  prepareGroups(groups: readonly string[]): Pending<readonly GroupState[]> {
    return prepareGroups(this.keys, groups, this.store.runtime.wallNow());
  }

  /** A body without a `place` shares its list with the jobs that were enqueued with it. */
  stateBytes(body: KeyValue): number {
    return tryDecode(() => bodyIn(body))?.place === undefined ? 0 : listBytes;
  }

  openSampler(): JobSampler {
    return new ListSampler(this.store, this.keys);
  }

  openGroupSweep(): GroupSweep {
    return new ListSweep(this.store, this.keys);
  }
}
