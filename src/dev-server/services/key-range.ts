import type { KeyRange } from '../../store/model/operations.js';

/** Returns the keys that a request selects. An empty `rangeEnd` selects a single key. */
export function keyRange({ key, rangeEnd: end }: { key: Uint8Array; rangeEnd: Uint8Array }): KeyRange {
  return end.length > 0 ? { key, end } : { key };
}
