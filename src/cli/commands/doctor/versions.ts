import { fixedIn, isAtLeast, type Releases } from '../../../base/etcd-versions.js';
import { type CheckResult, ok, problem, type ReachableMember, warning, withoutStatus } from './finding.js';

/** A known etcd bug that affects coordination. */
interface Bug {
  readonly what: string;
  /** The first fixed release of each release series. The bug is not reported for other series. */
  readonly fixes: Releases;
  /** The first affected release, if earlier releases did not have the bug. */
  readonly since?: Releases;
  /** Whether the bug bypasses permissions, and so matters only if authentication is enabled. */
  readonly onlyWithLogin?: boolean;
}

const bugs: readonly Bug[] = [
  {
    what: 'watches can miss events during compaction, which delays waiters (etcd #17610, #18089, #19179)',
    fixes: fixedIn.missedWatchEvents,
  },
  {
    what: 'reads can return stale data after a leader change (etcd #20418)',
    fixes: fixedIn.staleReads,
    since: { 4: 20 },
  },
  {
    what: 'a stalled former leader can revoke live leases, so locks are lost early (etcd #15247)',
    fixes: fixedIn.liveLeasesRevoked,
  },
  {
    what: 'renewing a lease that no longer exists can succeed, so a lost lock is detected late',
    fixes: fixedIn.missingLeasesRenewed,
  },
  {
    what: 'unauthenticated clients can list, grant and renew leases (CVE-2026-33413)',
    fixes: fixedIn.unauthenticatedLeases,
    onlyWithLogin: true,
  },
  {
    what: 'nested transactions bypass permission checks (CVE-2026-33343)',
    fixes: fixedIn.uncheckedNestedTxns,
    onlyWithLogin: true,
  },
  {
    what: 'a put in a nested transaction can read data or attach a lease without permission (etcd #21681)',
    fixes: fixedIn.uncheckedNestedPuts,
    onlyWithLogin: true,
  },
  {
    what: 'a user who can read one key can watch all keys after it (GHSA-xg4h-6gfc-h4m8)',
    fixes: fixedIn.uncheckedWatchRanges,
    onlyWithLogin: true,
  },
  {
    what: 'a user who can access one key can read or delete all keys after it (etcd #22867)',
    fixes: fixedIn.uncheckedEmptyRangeEnds,
    onlyWithLogin: true,
  },
  {
    what: 'writes bypass permission checks while an alarm is active (etcd #22386)',
    fixes: fixedIn.uncheckedDuringAlarms,
    onlyWithLogin: true,
  },
  {
    what: 'a rejected transaction from another client, or from Conclave before 0.6, can make the members diverge (etcd #21432)',
    fixes: fixedIn.divergingTxns,
  },
  {
    what: 'a leader that is removed from a cluster of two members can serve stale reads (etcd #22652)',
    fixes: fixedIn.staleReadsOfRemovedLeader,
  },
  {
    what: 'updating the addresses of a learner makes it a voting member (etcd #21736)',
    fixes: fixedIn.learnerPromotedByUpdate,
  },
];

const oldest: Releases = { 4: 0 };

/** Checks the version of each member against the known bugs. Returns one finding per bug. */
export function evaluateVersions(
  reachable: readonly ReachableMember[],
  hasLogin: boolean,
): readonly CheckResult[] {
  if (reachable.length === 0) return [withoutStatus('version')];
  const versions = [...new Set(reachable.map(({ status }) => status.version))].sort();
  const differing =
    versions.length > 1
      ? [
          warning(
            'versions',
            `the members run different versions: ${versions.join(' and ')}`,
            'finish the upgrade',
          ),
        ]
      : [];
  return [...differing, ...versions.flatMap((version) => evaluateVersion(version, hasLogin))];
}

export function evaluateVersion(text: string, hasLogin: boolean): readonly CheckResult[] {
  // A pre-release such as 3.6.0-rc.1 counts as its release.
  const [version, minor] = /^\d+\.(\d+)\.\d+/.exec(text) ?? [];
  if (version === undefined)
    return [
      warning(
        'version',
        `etcd reports an unrecognized version: ${text}`,
        'check this version for known bugs manually',
      ),
    ];
  if (!isAtLeast(version, oldest))
    return [problem('version', `etcd ${text} is not supported`, 'upgrade to 3.4 or newer')];
  const found = bugs.flatMap(({ what, fixes, since = oldest, onlyWithLogin = false }) => {
    const patch = fixes[Number(minor)];
    if (patch === undefined || isAtLeast(version, fixes) || !isAtLeast(version, since)) return [];
    const make = onlyWithLogin && hasLogin ? problem : warning;
    return [
      make('version', `etcd ${text}: ${what}`, `upgrade to ${firstFix(fixes, Number(minor))} or newer`),
    ];
  });
  return found.length > 0
    ? found
    : [ok('version', `etcd ${text} has all released fixes for the bugs that affect Conclave`)];
}

/** Returns the first release with the fix, which is in a later series if this one never got it. */
function firstFix(fixes: Releases, minor: number): string {
  const patch = fixes[minor] ?? 0;
  return patch === Infinity ? firstFix(fixes, minor + 1) : `3.${minor}.${patch}`;
}
