import { toBytes, toText } from '../../base/bytes.js';
import { includesKey } from '../../store/model/key-text.js';
import { prefix } from '../../store/model/operations.js';
import type { ScanPosition } from '../../store/read/scan.js';

/** The prefixes that a listing has yet to read, and its position in the first one. */
export interface Cursor {
  readonly starts: readonly string[];
  readonly position?: (ScanPosition & { readonly key: string }) | undefined;
}

/**
 * Parses a cursor: the last key of a page, followed in a long listing by a space and the depth of the scan.
 *
 * @throws TypeError or RangeError if the cursor does not belong to these prefixes
 */
export function parseCursor(after: string | undefined, starts: readonly string[], what: string): Cursor {
  if (after === undefined) return { starts };
  const [, key = after, depth] = /^(.*) (\d{1,4})$/s.exec(toText(toBytes(after, `${what}: after`))) ?? [];
  const from = toBytes(`${key}\0`);
  const index = starts.findIndex((start) => includesKey(prefix(start), from));
  if (index < 0)
    throw new RangeError(`${what}: after must be a cursor from a listing of the same queue, state and group`);
  return {
    starts: starts.slice(index),
    position: { key, from, depth: depth === undefined ? depth : Number(depth) },
  };
}

export function formatCursor(key: string, depth: number | undefined): string {
  return depth === undefined ? key : `${key} ${depth}`;
}
