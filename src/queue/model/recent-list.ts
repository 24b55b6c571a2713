import type { AbortOptions } from '../../base/abort-options.js';
import { toText } from '../../base/bytes.js';
import { stringifyDeep } from '../../base/json.js';
import { encodeName } from '../../base/keys.js';
import {
  compare,
  get,
  type KeyRange,
  type Op,
  put,
  range,
  remove,
  txn,
} from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { readTogether } from '../../store/read/read-together.js';
import type { Store } from '../../store/store.js';
import { combineMoves, type Move } from './batch.js';
import type { QueueLayout } from './keys.js';
import { hex16 } from './lane.js';
import { encode, type RecentRecord } from './records.js';
import { type FinishedState, finishedStates } from './state.js';

/** The largest value or result that a record includes, in bytes of JSON. Vendure's jobs have up to 18 kB. */
const maxJsonBytes = 32_768;
/** What the record of a job without a result adds to a request, apart from its id, group and error. */
export const maxRecordBytes: number = maxJsonBytes + 1_000;

/** What a record needs that a job's keys do not show. */
export interface RecentStamp {
  readonly position: string;
  readonly startedAt: number | undefined;
}

/** Formats a position so that later ones sort first, because etcd loads a whole range to return it in reverse. */
export function positionOf(revision: bigint, index: number): string {
  return `${hex16(BigInt.asUintN(64, ~revision))}-${(~index >>> 0).toString(16).padStart(8, '0')}`;
}

/** Returns the operation that stores a record, unless the floor has passed it, where nothing would delete it. */
export function putRecord(layout: QueueLayout, position: string, id: string, record: RecentRecord): Op {
  const { state, value, result } = record;
  const name = `${position}/${encodeName(id)}`;
  const isLarge = (json: unknown): boolean =>
    json !== undefined && Buffer.byteLength(stringifyDeep(json)) > maxJsonBytes;
  const stored = {
    ...record,
    ...(isLarge(value) && { value: undefined, isValueOmitted: true }),
    ...(isLarge(result) && { result: undefined, isResultOmitted: true }),
  };
  return txn({
    if: [compare.value(layout.recentFloorOf(state), '<', name)], // false while there is no floor
    else: [put(layout.recentOf(state) + name, encode(stored))],
  });
}

/**
 * The records of one outcome, newest first. A record's *name* is its position and its job's id. The *floor* is the
 * name of the newest record that was trimmed. Reads end there, because etcd would visit every deleted key.
 */
export class RecentList {
  readonly #store: Store;
  readonly #prefix: string;
  readonly #floorKey: string;
  /** As it was read, or as this object has moved it. Revision 0 means that nothing was trimmed yet. */
  #floor: { readonly name: string; readonly modRevision: bigint };

  /** Reads the floors of these lists, in one request. */
  static async read(
    store: Store,
    layout: QueueLayout,
    {
      states = finishedStates,
      signal,
    }: AbortOptions & { readonly states?: readonly FinishedState[] | undefined },
  ): Promise<readonly RecentList[]> {
    const reads = states.map((state) => get(layout.recentFloorOf(state)));
    const { results } = await readTogether(store, reads, { signal });
    return states.map((state, i) => new RecentList(store, layout, state, results[i]?.kvs[0]));
  }

  private constructor(store: Store, layout: QueueLayout, state: FinishedState, floor: KeyValue | undefined) {
    this.#store = store;
    this.#prefix = layout.recentOf(state);
    this.#floorKey = layout.recentFloorOf(state);
    // "g" sorts after all hex digits.
    this.#floor = { name: floor ? toText(floor.value) : 'g', modRevision: floor?.modRevision ?? 0n };
  }

  /** Returns the range of the records from a name on. It is empty if the floor has passed that name. */
  from(name = ''): KeyRange {
    return range(
      this.#prefix + name,
      this.#prefix + (this.#floor.name > name ? this.#floor.name : `${name}\0`),
    );
  }

  nameOf({ key }: KeyValue): string {
    return toText(key).slice(this.#prefix.length);
  }

  /** Deletes a record and all older ones. @returns false if another process has moved the floor, or the record is gone */
  trimAt(name: string, signal: AbortSignal): Promise<boolean> {
    // If a restore has erased the record, the older ones may be all that are left.
    const exists = compare.createRevision(this.#prefix + name, '>', 0n);
    return this.#moveFloor(name, { if: [exists], then: [remove(this.from(name))] }, signal);
  }

  /** Moves the floor to a deleted record, unless an older one exists. */
  skipDeleted(name: string, signal: AbortSignal | undefined): Promise<boolean> {
    return this.#moveFloor(
      name,
      { if: [compare.createRevision(this.from(name), '=', 0n)], then: [] },
      signal,
    );
  }

  async #moveFloor(name: string, also: Move, signal: AbortSignal | undefined): Promise<boolean> {
    const isUnmoved = compare.modRevision(this.#floorKey, '=', this.#floor.modRevision);
    const move = combineMoves([{ if: [isUnmoved], then: [put(this.#floorKey, name)] }, also]);
    const { succeeded, header } = await this.#store.commit(txn(move), { signal });
    if (succeeded) this.#floor = { name, modRevision: header.revision };
    return succeeded;
  }

  /**
   * Deletes a floor or records that name a revision that etcd had not reached when they were written, as after a
   * restore or a copy to another cluster. New records would sort behind them, and be trimmed first.
   *
   * @returns whether there were any
   */
  async removeAhead(newest: KeyValue | undefined, signal: AbortSignal): Promise<boolean> {
    const firstNameAt = (modRevision: bigint): string => positionOf(modRevision - 1n, -1);
    const { name, modRevision } = this.#floor;
    const ahead = name < firstNameAt(modRevision || 1n) ? [remove(this.#floorKey)] : [];
    if (newest && this.nameOf(newest) < firstNameAt(newest.modRevision))
      ahead.push(remove(range(this.#prefix, this.#prefix + firstNameAt(newest.modRevision))));
    if (ahead.length === 0) return false;
    const isUnmoved = compare.modRevision(this.#floorKey, '=', modRevision);
    const isThere = newest ? [compare.modRevision(newest.key, '=', newest.modRevision)] : [];
    await this.#store.commit(txn({ if: [isUnmoved, ...isThere], then: ahead }), { signal });
    return true;
  }
}
