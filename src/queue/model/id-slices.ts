import { type KeyRange, prefix, range } from '../../store/model/operations.js';

/** A generated id is a random number of 63 bits, so its first three hex digits are below this number. */
const idSpace = 0x800;

/**
 * Divides a prefix whose keys continue with a job's id into slices with equal shares of the generated ids, because
 * etcd applies no write while it visits one range, deleted keys included. Named ids may all fall in one slice.
 */
export function slicesById(start: string, count = 8): readonly KeyRange[] {
  const digitsOf = (i: number): string => Math.floor((i * idSpace) / count).toString(16);
  const cuts = Array.from({ length: count - 1 }, (_, i) => start + digitsOf(i + 1).padStart(3, '0'));
  const { end = start } = prefix(start);
  return [start, ...cuts].map((from, i) => range(from, cuts[i] ?? end));
}
