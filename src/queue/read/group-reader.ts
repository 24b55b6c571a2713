import { toText } from '../../base/bytes.js';
import { chunks } from '../../base/collections.js';
import { get, prefix } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { ReadPacer } from '../../store/read/read-pacer.js';
import { readInBatches } from '../../store/read/read-together.js';
import type { Store } from '../../store/store.js';
import { jobsPerTransaction } from '../model/batch.js';
import { ifReadable } from '../model/if-readable.js';
import type { QueueLayout } from '../model/keys.js';
import { waitingAt } from '../model/location.js';
import { bodyIn } from '../model/records.js';
import { groupIn } from './listing.js';

/** The ready and running jobs of a group. */
export interface SlotHolders {
  readonly revision: bigint;
  /** The keys of the ready jobs. */
  readonly ready: readonly string[];
  /** The records of the running jobs, in key order. */
  readonly running: readonly KeyValue[];
}

/** Finds the jobs of one group in the states whose keys do not name the group, which is all but `grouped`. */
export class GroupReader {
  readonly group: string;
  readonly #store: Store;
  readonly #layout: QueueLayout;
  readonly #bodies: ReadPacer;

  constructor(store: Store, layout: QueueLayout, group: string) {
    this.group = group;
    this.#store = store;
    this.#layout = layout;
    this.#bodies = new ReadPacer(store);
  }

  /** Returns the ids of the jobs that occupy the group's slots. @param at 0 for the latest revision */
  async slots(at = 0n): Promise<{ readonly revision: bigint; readonly ids: readonly string[] }> {
    const layout = this.#layout;
    const { header, kvs } = await this.#store.get(prefix(layout.slotsOf(this.group)), { revision: at });
    const ids = kvs.map(({ value }) => toText(value)).filter((id) => ifReadable(() => layout.job(id)));
    return { revision: at || header.revision, ids: [...new Set(ids)] };
  }

  /** Every version writes a job's pointer when it gives the job a slot. @param at 0 for the latest revision */
  async slotHolders(at: bigint): Promise<SlotHolders> {
    const layout = this.#layout;
    const { revision, ids } = await this.slots(at);
    const read = async (keys: readonly string[]): Promise<readonly KeyValue[]> => {
      const reads = keys.toSorted(byBytes).map((key) => get(key, { revision }));
      return (await readInBatches(this.#store, reads)).flatMap(({ kvs }) => kvs);
    };
    const [running, pointers] = await Promise.all([
      read(ids.map((id) => layout.activeOf(id))),
      read(ids.map((id) => layout.placeOf(id))),
    ]);
    const places = pointers.map(({ value }) => toText(value));
    const ready = await read(places.filter((key) => key.startsWith(layout.ready.prefix)));
    return { revision, ready: ready.map(({ key }) => toText(key)), running };
  }

  /** Returns how many keys to read at a time for `filter`. Only a delayed job's key never has a large value. */
  pageSizeAt(start: string): number {
    return start === this.#layout.delayed ? 500 : 50;
  }

  /** Returns the keys of the group's jobs among the keys of grouped, delayed, held or finished jobs. */
  async filter(kvs: readonly KeyValue[], revision = 0n): Promise<readonly KeyValue[]> {
    const groups = new Map(kvs.map((kv) => [kv, ifReadable(() => this.#groupIn(kv))]));
    const unknown = kvs.filter((kv) => groups.get(kv) === null);
    for (const some of chunks(unknown, jobsPerTransaction)) {
      const reads = some.map(({ key }) => [get(this.#layout.relatedTo(toText(key)).body, { revision })]);
      const bodies = await this.#bodies.readAll(reads);
      for (const [i, kv] of some.entries())
        groups.set(kv, ifReadable(() => bodyIn(bodies[i]?.kvs[0]))?.group);
    }
    return kvs.filter((kv) => groups.get(kv) === this.group);
  }

  /** @returns null if only the body has the group, because the record of the delayed job lacks it */
  #groupIn(kv: KeyValue): string | undefined | null {
    const waiting = waitingAt(this.#layout, toText(kv.key), kv);
    return waiting?.state === 'delayed' && waiting.record.delay?.priority === undefined
      ? null
      : groupIn(this.#layout, kv);
  }
}

function byBytes(a: string, b: string): number {
  return Buffer.compare(Buffer.from(a), Buffer.from(b));
}
