import { type Finding, ok, problem, type ReachableMember, warning } from './finding.js';

/** A parsed version number. */
type Version = readonly [major: number, minor: number, patch: number];

/** A known etcd bug that affects coordination. */
interface Bug {
  readonly what: string;
  /** The first fixed release of each release series. Series that are not listed never had the bug. */
  readonly fixedIn: readonly Version[];
  /** The first affected release, if earlier releases did not have the bug. */
  readonly since?: Version;
  /** Whether the bug bypasses permissions, and so matters only if authentication is enabled. */
  readonly onlyWithLogin?: boolean;
}

/** Known bugs, taken from etcd's changelogs up to 3.4.45, 3.5.33 and 3.6.14. */
const bugs: readonly Bug[] = [
  {
    what: 'watches can miss events during compaction, which delays waiters (etcd #17610, #18089, #19179)',
    fixedIn: [
      [3, 4, 36],
      [3, 5, 18],
    ],
  },
  {
    what: 'reads can return stale data after a leader change (etcd #20418)',
    fixedIn: [
      [3, 4, 42],
      [3, 5, 28],
      [3, 6, 9],
    ],
    since: [3, 4, 20],
  },
  {
    what: 'a stalled former leader can revoke live leases, so locks are lost early (etcd #15247)',
    fixedIn: [
      [3, 4, 31],
      [3, 5, 13],
    ],
  },
  {
    what: 'renewing a lease that no longer exists can succeed, so a lost lock is detected late',
    fixedIn: [
      [3, 4, 38],
      [3, 5, 23],
      [3, 6, 5],
    ],
  },
  {
    what: 'unauthenticated clients can list, grant and renew leases (CVE-2026-33413)',
    fixedIn: [
      [3, 4, 42],
      [3, 5, 28],
      [3, 6, 9],
    ],
    onlyWithLogin: true,
  },
  {
    what: 'nested transactions bypass permission checks (CVE-2026-33343)',
    fixedIn: [
      [3, 4, 42],
      [3, 5, 28],
      [3, 6, 9],
    ],
    onlyWithLogin: true,
  },
  {
    what: 'a put in a nested transaction can read data or attach a lease without permission (etcd #21681)',
    fixedIn: [
      [3, 4, 44],
      [3, 5, 30],
      [3, 6, 11],
    ],
    onlyWithLogin: true,
  },
  {
    what: 'a user who can read one key can watch all keys after it (GHSA-xg4h-6gfc-h4m8)',
    fixedIn: [
      [3, 5, 33],
      [3, 6, 14],
    ],
    onlyWithLogin: true,
  },
  {
    what: 'updating the addresses of a learner makes it a voting member (etcd #21736)',
    fixedIn: [
      [3, 5, 31],
      [3, 6, 12],
    ],
  },
];

const oldest: Version = [3, 4, 0];

/** Checks the version of each member against the known bugs. Returns one finding per bug. */
export function evaluateVersions(
  reachable: readonly ReachableMember[],
  hasLogin: boolean,
): readonly Finding[] {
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

export function evaluateVersion(text: string, hasLogin: boolean): readonly Finding[] {
  const version = parseVersion(text);
  if (!version)
    return [
      warning(
        'version',
        `etcd reports an unrecognized version: ${text}`,
        'check this version for known bugs manually',
      ),
    ];
  if (compare(version, oldest) < 0)
    return [problem('version', `etcd ${text} is not supported`, 'upgrade to 3.4 or newer')];
  const found = bugs.filter((bug) => isAffected(version, bug));
  if (found.length === 0) return [ok('version', `etcd ${text} has no known bugs that affect Conclave`)];
  return found.map(({ what, onlyWithLogin = false, fixedIn }) => {
    const isHarmful = onlyWithLogin && hasLogin;
    const make = isHarmful ? problem : warning;
    return make('version', `etcd ${text}: ${what}`, `upgrade to ${fixFor(version, fixedIn)} or newer`);
  });
}

function isAffected(version: Version, { fixedIn, since }: Bug): boolean {
  if (since && compare(version, since) < 0) return false;
  const fix = fixedIn.find(([major, minor]) => major === version[0] && minor === version[1]);
  return fix !== undefined && compare(version, fix) < 0;
}

function fixFor(version: Version, fixedIn: readonly Version[]): string {
  const fix = fixedIn.find(([major, minor]) => major === version[0] && minor === version[1]);
  return (fix ?? version).join('.');
}

function parseVersion(text: string): Version | undefined {
  const [, major, minor, patch] = /^(\d+)\.(\d+)\.(\d+)/.exec(text) ?? [];
  return patch === undefined ? undefined : [Number(major), Number(minor), Number(patch)];
}

function compare(a: Version, b: Version): number {
  return a[0] - b[0] || a[1] - b[1] || a[2] - b[2];
}
