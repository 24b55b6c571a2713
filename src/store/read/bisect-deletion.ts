import { isConclaveError } from '../../base/errors.js';

/** The revisions between which something happened: after `from`, and no later than `to`. */
export interface RevisionRange {
  readonly from: bigint;
  readonly to: bigint;
}

/**
 * Narrows the range in which a key was deleted to one revision, in about 20 reads per million revisions. A watch
 * from an old revision would make the server scan every revision since then, and etcd before 3.4.36 can drop the
 * delete event.
 *
 * @param existedAt returns undefined for a compacted revision, at which the key is assumed to have existed. If
 *   that is wrong, the resulting `from` is compacted too, so a read at that revision fails.
 */
export async function bisectDeletion(
  { from, to }: RevisionRange,
  existedAt: (revision: bigint) => Promise<boolean | undefined>,
): Promise<RevisionRange> {
  while (to - from > 1n) {
    const middle = (from + to) / 2n;
    if ((await existedAt(middle)) ?? true) from = middle;
    else to = middle;
  }
  return { from, to };
}

export function ignoreCompacted(error: unknown): undefined {
  if (!isConclaveError(error, 'COMPACTED')) throw error;
}
