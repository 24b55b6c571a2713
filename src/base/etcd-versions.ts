/** One etcd release per 3.x series, as minor version and patch: `{ 4: 36, 5: 18 }` means 3.4.36 and 3.5.18. */
export type Releases = Readonly<Record<number, number>>;

/**
 * The first releases that fix each known etcd bug, taken from etcd's changelogs up to 3.4.45, 3.5.37,
 * 3.6.18 and 3.7.5. `Infinity` means that a series never got the fix. `docs/operations/versions.md` describes
 * the effects.
 */
export const fixedIn = {
  missedWatchEvents: { 4: 36, 5: 18 },
  /** Covers only progress responses that overtake events, not those that never arrive. */
  progressOvertakesEvents: { 4: 25, 5: 8 },
  staleReads: { 4: 42, 5: 28, 6: 9 },
  liveLeasesRevoked: { 4: 31, 5: 13 },
  missingLeasesRenewed: { 4: 38, 5: 23, 6: 5 },
  unauthenticatedLeases: { 4: 42, 5: 28, 6: 9 },
  uncheckedNestedTxns: { 4: 42, 5: 28, 6: 9 },
  uncheckedNestedPuts: { 4: 44, 5: 30, 6: 11 },
  uncheckedWatchRanges: { 4: Infinity, 5: 33, 6: 14, 7: 1 } as Releases,
  uncheckedEmptyRangeEnds: { 4: Infinity, 5: 37, 6: 18, 7: 5 } as Releases,
  uncheckedDuringAlarms: { 4: Infinity, 5: 36 } as Releases,
  divergingTxns: { 4: Infinity, 5: Infinity, 6: Infinity, 7: 0 } as Releases,
  /** 3.6 and 3.7 have this bug too, and no release of theirs fixes it yet. */
  staleReadsOfRemovedLeader: { 4: Infinity, 5: 36 } as Releases,
  learnerPromotedByUpdate: { 5: 31, 6: 12 },
} as const;

/**
 * Returns whether an etcd version is at least the release that is listed for its series. For a series that is
 * not listed, returns whether it is newer than all listed series.
 */
export function isAtLeast(version: string, releases: Releases): boolean {
  const [major = 0, minor = 0, patch = 0] = version.split('.').map(Number);
  if (major !== 3) return major > 3;
  const first = releases[minor];
  return first === undefined ? minor > Math.max(...Object.keys(releases).map(Number)) : patch >= first;
}
