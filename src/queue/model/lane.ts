import { toText } from '../../base/bytes.js';
import { encodeName } from '../../base/keys.js';
import { compare, type Compare, get, type GetOp, range } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { idOf } from './names.js';

/** The length of `<revision>-<index>` in a key. */
const positionLength = 21;

/** Formats a revision so that keys sort in revision order. */
export function hex16(revision: bigint): string {
  return revision.toString(16).padStart(16, '0');
}

/**
 * The jobs of one priority, in the order in which they are claimed. A job's key starts with a revision that
 * was read before the job was written, so if one enqueue resolves before another starts, its key sorts first.
 * This needs neither a clock nor a counter that every process would have to write.
 *
 * Every transaction that writes a job compares that it is above the lane's floor. A search can therefore start
 * at the floor, and skip the deleted keys of all earlier jobs.
 */
export class Lane {
  readonly prefix: string;
  /** The key that stores the floor, as 16 hex digits. */
  readonly floorKey: string;
  readonly priority: number;

  /** Takes the prefixes of the lanes and of the floors of a queue or group. */
  constructor(prefixOfLanes: string, floors: string, priority: number) {
    this.prefix = `${prefixOfLanes}${priority}/`;
    this.floorKey = `${floors}${priority}`;
    this.priority = priority;
  }

  /** @param index the job's position within its transaction */
  keyOf(revision: bigint, index: number, id: string): string {
    return `${this.prefix}${hex16(revision)}-${index.toString(16).padStart(4, '0')}/${encodeName(id)}`;
  }

  /**
   * Moves a key to a later revision, ahead of all jobs that were enqueued there. The new key ends with the
   * job's original position, so jobs that are moved to the same revision keep their order.
   */
  keyAtFrontOf(revision: bigint, key: string): string {
    const original = key.slice(key.lastIndexOf('/') - positionLength);
    return this.prefix + hex16(revision) + `-0000-${original}`; // "-" sorts before "/"
  }

  /** Returns a key directly above the floor, and ahead of all that were inserted there at earlier revisions. */
  keyAheadOfAll(
    floor: bigint,
    { revision, index = 0 }: { readonly revision: bigint; readonly index?: number },
    id: string,
  ): string {
    return this.keyAtFrontOf(floor + 1n, this.keyOf(BigInt.asUintN(64, -revision), index, id));
  }

  /** Compares that this revision is above the floor. False if there is no floor yet. */
  isAbove(revision: bigint): Compare {
    return compare.value(this.floorKey, '<', hex16(revision));
  }

  hasNoFloor(): Compare {
    return compare.createRevision(this.floorKey, '=', 0n);
  }

  /** Compares that there is no job between these revisions, `from` included, `end` excluded. */
  isEmpty(from: bigint, end: bigint | string): Compare {
    return compare.createRevision(this.#range(from, end), '=', 0n);
  }

  /** Compares that no job's key has this revision or a later one. */
  endsBefore(revision: bigint): Compare {
    return this.isEmpty(revision, `${this.prefix}g`); // sorts after all hex digits
  }

  /**
   * Like `endsBefore`, in consecutive ranges that end at these distances from the revision. etcd loads every job in
   * a range that it compares, but stops at the first comparison that fails, so it loads only the start of a backlog.
   */
  endsBeforeInSteps(revision: bigint, steps: readonly bigint[]): readonly Compare[] {
    const bounded = steps.map((step, i) => this.isEmpty(revision + (steps[i - 1] ?? 0n), revision + step));
    return [...bounded, this.endsBefore(revision + (steps.at(-1) ?? 0n))];
  }

  /** Reads the key of the first job at or after this revision. */
  readAny(from: bigint): GetOp {
    return get(this.#range(from, `${this.prefix}g`), { limit: 1, keysOnly: true });
  }

  /** Reads a bounded range, because etcd visits the whole range even if `limit` truncates the response. */
  read(from: bigint, end: bigint, limit: number): GetOp {
    return get(this.#range(from, end), { limit });
  }

  #range(from: bigint, end: bigint | string): ReturnType<typeof range> {
    return range(this.prefix + hex16(from), typeof end === 'string' ? end : this.prefix + hex16(end));
  }
}

/** Returns the job id at the end of a key. */
export function idIn(key: string): string {
  return idOf(key.slice(key.lastIndexOf('/') + 1));
}

/** Returns the key that pins a floor, or the same key if it is not a floor's. */
export function pinOf(floorKey: string): string {
  return floorKey.replace(/\/floor(?=\/(ready|group\/[^/]+)\/\d$)/, '/pin');
}

/** Decodes a floor. */
export function floorIn({ value }: KeyValue): bigint {
  return BigInt(`0x${toText(value)}`);
}

/** Returns the revision in a key of this lane. */
export function revisionIn(lane: Lane, key: string): bigint {
  return BigInt(`0x${key.slice(lane.prefix.length, lane.prefix.length + 16)}`);
}
