import { type KeyRange, prefix, range } from '../../store/model/operations.js';
import { maxBatchOps } from '../../store/request/txn-limit.js';
import type { Store } from '../../store/store.js';

/** The first hex digits of a generated id are evenly spread below `idSpace`, like those of a random number of 63 bits. */
export const idPrefixDigits = 3;
const idSpace = 0x800;
/** The golden section of `idSpace`, whose multiples are evenly spread. */
const stride = 1_265;

/** Returns the first digits for the ids that follow from a hex number. Consecutive numbers fall into different slices. */
export function idPrefixOf(number: string): string {
  return digitsOf((Number.parseInt(number.slice(-idPrefixDigits), 16) * stride) % idSpace);
}

function digitsOf(idPrefix: number): string {
  return idPrefix.toString(16).padStart(idPrefixDigits, '0');
}

/**
 * Divides a prefix whose keys continue with a job's id into slices with equal shares of the generated ids, because
 * etcd applies no write while it visits one range, deleted keys included. Named ids may all fall in one slice.
 */
export function slicesById(start: string, count = 8): readonly KeyRange[] {
  const cuts = Array.from(
    { length: count - 1 },
    (_, i) => start + digitsOf(Math.floor(((i + 1) * idSpace) / count)),
  );
  const { end = start } = prefix(start);
  return [start, ...cuts].map((from, i) => range(from, cuts[i] ?? end));
}

/**
 * Returns as many slices of a prefix of job ids as one read can have. A longer list would be nested, and etcd runs a
 * nested transaction like a write, which blocks all others.
 *
 * @param sharedBy the number of prefixes whose slices are in the same read
 */
export function finestSlices({ txnLimit }: Store, start: string, sharedBy: number): readonly KeyRange[] {
  return slicesById(start, txnLimit.scale(maxBatchOps / sharedBy));
}
