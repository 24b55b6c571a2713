/** The ways in which an etcd release responds differently from the engine. */
export interface KnownDifferences {
  /**
   * The release always responds to a progress request, even while a watch on the stream waits for a future
   * revision.
   */
  readonly alwaysReportsProgress: boolean;
  /** The release accepts a watch with a negative start revision instead of rejecting it. */
  readonly watchesFromNegative: boolean;
  /** A watch that starts at the compacted revision misses the deletions in that revision. */
  readonly losesCompactedRevision: boolean;
  /**
   * The release rejects a transaction for its first invalid operation. Other releases check all puts first.
   */
  readonly checksInOrder: boolean;
  /** While the NOSPACE alarm is raised, the release accepts puts in nested transactions. */
  readonly ignoresNestedPuts: boolean;
  /** A read of only the keys omits their leases too, unless it sorts by value. */
  readonly keysOnlyOmitsLease: boolean;
}

/**
 * Returns the known differences of a version. They come from etcd's changelogs and from the differential
 * test.
 */
export function differencesOf(version: string): KnownDifferences {
  return {
    alwaysReportsProgress: isBefore(version, { 3.4: 38, 3.5: 22, 3.6: 2 }),
    watchesFromNegative: isBefore(version, { 3.4: 38, 3.5: 24, 3.6: 6 }),
    losesCompactedRevision: isBefore(version, { 3.4: 36, 3.5: 18 }),
    checksInOrder: !isBefore(version, { 3.4: Infinity, 3.5: Infinity }),
    ignoresNestedPuts: isBefore(version, { 3.4: Infinity, 3.5: 33, 3.6: 14, 3.7: 1 }),
    keysOnlyOmitsLease: !isBefore(version, { 3.4: Infinity, 3.5: Infinity, 3.6: Infinity }),
  };
}

/** @param patches for each minor version, the first patch release for which the result is false */
function isBefore(version: string, patches: Readonly<Record<string, number>>): boolean {
  const [major, minor, patch] = version.split('.');
  return Number(patch) < (patches[`${major}.${minor}`] ?? 0);
}
