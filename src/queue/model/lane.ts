import { toText } from '../../base/bytes.js';
import { decodeName, encodeName } from '../../base/keys.js';
import { compare, type Compare, get, type GetOp, range } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';

/** A revision as part of a key, so that the keys sort like the revisions. */
export function hex16(revision: bigint): string {
  return revision.toString(16).padStart(16, '0');
}

/**
 * The jobs of one priority, in the order in which they are to be taken. The key of a job begins with a revision of the store
 * that was read before the job was put. So if one enqueue returned before another began, its key comes first. This order
 * needs no clock, and no counter that all processes would have to write.
 *
 * No job is ever put at or below the lane's floor: each transaction that puts one compares that. So a search can begin at
 * the floor, and does not walk over the deleted keys of all jobs that were ever taken.
 */
export class Lane {
  readonly prefix: string;
  /** The key that holds its floor, a revision as 16 hex digits. */
  readonly floorKey: string;
  readonly priority: number;

  /** @param prefixOfLanes of the lanes of a queue or group. @param floors the prefix of the keys with their floors */
  constructor(prefixOfLanes: string, floors: string, priority: number) {
    this.prefix = `${prefixOfLanes}${priority}/`;
    this.floorKey = `${floors}${priority}`;
    this.priority = priority;
  }

  /** @param index the job's place among those that the same transaction puts */
  keyOf(revision: bigint, index: number, id: string): string {
    return `${this.prefix}${hex16(revision)}-${index.toString(16).padStart(4, '0')}/${encodeName(id)}`;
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

  /** Compares that no job waits here whose key has this revision or a later one. */
  endsBefore(revision: bigint): Compare {
    return this.isEmpty(revision, `${this.prefix}g`); // behind all hexadecimal digits
  }

  /** Reads the name of one job from this revision on. */
  readAny(from: bigint): GetOp {
    return get(this.#range(from, `${this.prefix}g`), { limit: 1, keysOnly: true });
  }

  /** Bounded at both ends: the server walks over the whole range, even if `limit` cuts the answer. */
  read(from: bigint, end: bigint, limit: number): GetOp {
    return get(this.#range(from, end), { limit });
  }

  #range(from: bigint, end: bigint | string): ReturnType<typeof range> {
    return range(this.prefix + hex16(from), typeof end === 'string' ? end : this.prefix + hex16(end));
  }
}

/** The id of a job, from a key that ends with it. */
export function idIn(key: string): string {
  return decodeName(key.slice(key.lastIndexOf('/') + 1));
}

/** What the key of a floor says. */
export function floorIn({ value }: KeyValue): bigint {
  return BigInt(`0x${toText(value)}`);
}

/** The revision in a key of this lane. */
export function revisionIn(lane: Lane, key: string): bigint {
  return BigInt(`0x${key.slice(lane.prefix.length, lane.prefix.length + 16)}`);
}
