import { describe, expect, it } from 'vitest';
import {
  evaluateCertificate,
  evaluateEndpoints,
  evaluateMembers,
  evaluateSpace,
} from '../../../../src/cli/commands/doctor/cluster.js';

import type { CheckResult, ReachableMember } from '../../../../src/cli/commands/doctor/finding.js';
import {
  checkTransactions,
  evaluateDelays,
  evaluateHistory,
  evaluateTtl,
} from '../../../../src/cli/commands/doctor/store.js';
import { evaluateVersion, evaluateVersions } from '../../../../src/cli/commands/doctor/versions.js';
import type { ClusterMember, MemberStatus } from '../../../../src/index.js';
import { World } from '../../../../src/testing/index.js';
import { mentioning } from '../../../support/mentioning.js';

function reachable(endpoint: string, status: Partial<MemberStatus> = {}, clusterId = 1n): ReachableMember {
  return {
    endpoint,
    status: {
      header: { clusterId, memberId: 1n, revision: 1n, raftTerm: 1n },
      version: '3.7.6',
      dbSizeBytes: 1n,
      dbSizeInUseBytes: 1n,
      leader: 1n,
      raftTerm: 1n,
      raftIndex: 1n,
      raftAppliedIndex: 1n,
      isLearner: false,
      errors: [],
      ...status,
    },
  };
}

function members(count: number, more: Partial<ClusterMember> = {}): ClusterMember[] {
  return Array.from({ length: count }, (_, i) => ({
    id: BigInt(i + 1),
    name: `m${i}`,
    peerUrls: [],
    clientUrls: [],
    isLearner: false,
    ...more,
  }));
}

const verdicts = (findings: readonly CheckResult[]): string[] => findings.map(({ verdict }) => verdict);
const texts = (findings: readonly CheckResult[]): string =>
  findings.map(({ text, advice = '' }) => `${text}; ${advice}`).join('\n');

describe('versions', () => {
  it.each(['3.7.5', '3.8.0'])('%s has no known bug', (version) => {
    expect(verdicts(evaluateVersion(version, true))).toEqual(['ok']);
  });

  const common = ['33413', '33343', '21681', 'xg4h', '22867', '22386', '21432', '22652'];

  // The empty string represents the bug that has no issue number.
  it.each([
    ['3.4.23', ['#17610', '#20418', '#15247', '', ...common]],
    ['3.4.19', ['#17610', '#15247', '', ...common]],
    ['3.4.35', ['#17610', '#20418', '', ...common]],
    ['3.4.36', ['#20418', '', ...common]],
    ['3.5.12', ['#17610', '#20418', '#15247', '', ...common, '21736']],
    ['3.5.27', ['#20418', ...common, '21736']],
    ['3.6.4', ['#20418', '', '33413', '33343', '21681', 'xg4h', '22867', '21432', '21736']],
    ['3.4.43', ['21681', 'xg4h', '22867', '22386', '21432', '22652']],
    ['3.5.30', ['xg4h', '22867', '22386', '21432', '22652', '21736']],
    ['3.4.45', ['xg4h', '22867', '22386', '21432', '22652']],
    ['3.6.13', ['xg4h', '22867', '21432']],
    ['3.7.0', ['xg4h', '22867']],
    ['3.6.8', ['#20418', '33413', '33343', '21681', 'xg4h', '22867', '21432', '21736']],
    ['3.5.35', ['22867', '22386', '21432', '22652']],
    ['3.5.36', ['22867', '21432']],
    ['3.5.37', ['21432']],
    ['3.6.17', ['22867', '21432']],
    ['3.6.18', ['21432']],
    ['3.7.4', ['22867']],
  ])('%s is affected by %j', (version, expected) => {
    const found = evaluateVersion(version, false);
    expect(found).toHaveLength(expected.length);
    for (const [i, part] of expected.entries()) expect(found[i]?.text).toContain(part);
    expect(new Set(verdicts(found))).toEqual(new Set(['warning']));
  });

  it('get advice that names the fix for each bug in the same release series', () => {
    expect(evaluateVersion('3.5.12', false).map(({ advice }) => advice?.match(/3\.\d+\.\d+/)?.[0])).toEqual([
      '3.5.18',
      '3.5.28',
      '3.5.13',
      '3.5.23',
      '3.5.28',
      '3.5.28',
      '3.5.30',
      '3.5.33',
      '3.5.37',
      '3.5.36',
      '3.7.0',
      '3.5.36',
      '3.5.31',
    ]);
  });

  it('get advice that names a later series if their own never got the fix', () => {
    expect(evaluateVersion('3.4.45', false)[0]?.advice).toContain('3.5.33');
  });

  it('with authorization vulnerabilities are a problem if authentication is used', () => {
    expect(verdicts(evaluateVersion('3.6.8', true))).toEqual([
      ...['warning', 'problem', 'problem', 'problem', 'problem', 'problem', 'warning', 'warning'],
    ]);
  });

  it('are a problem if too old and a warning if unparsable', () => {
    expect(verdicts(evaluateVersion('3.3.27', false))).toEqual(['problem']);
    expect(verdicts(evaluateVersion('gold', false))).toEqual(['warning']);
  });

  it('produce a warning if they differ, and each is reported once', () => {
    const mixed = [reachable('a'), reachable('b', { version: '3.7.5' }), reachable('c')];
    expect(verdicts(evaluateVersions(mixed, false))).toEqual(['warning', 'ok', 'ok']);
  });
});

describe('endpoints', () => {
  it('are ok if all are reachable', () => {
    expect(verdicts(evaluateEndpoints([reachable('a'), reachable('b')]))).toEqual(['ok']);
  });

  it('produce a note if there is only one', () => {
    expect(verdicts(evaluateEndpoints([reachable('a')]))).toEqual(['note', 'ok']);
  });

  it('produce a problem for each one that is unreachable', () => {
    const found = evaluateEndpoints([reachable('a'), { endpoint: 'b', error: new Error('refused') }]);
    expect(verdicts(found)).toEqual(['problem']);
    expect(texts(found)).toMatch(mentioning('b', 'refused'));
  });

  it('produce only notes if etcd reports its status only to root', () => {
    const endpoints = evaluateEndpoints(['a', 'b'].map((endpoint) => ({ endpoint, isStatusDenied: true })));
    const found = [...endpoints, ...evaluateVersions([], true), ...evaluateSpace([])];
    expect(verdicts(found)).toEqual(['note', 'note', 'note']);
  });

  it('are a problem if they belong to two clusters, which would both grant the same lock', () => {
    expect(verdicts(evaluateEndpoints([reachable('a'), reachable('b', {}, 2n)]))).toEqual(['problem']);
  });
});

describe('members', () => {
  it.each([
    [1, 'warning'],
    [2, 'warning'],
    [3, 'ok'],
    [4, 'warning'],
    [5, 'ok'],
  ] as const)('a count of %i is rated %s', (count, verdict) => {
    expect(verdicts(evaluateMembers(members(count), [reachable('a')]))).toEqual([verdict]);
  });

  it('are not counted if they cannot vote', () => {
    const found = evaluateMembers(
      [...members(3), ...members(1, { isLearner: true, name: '' })],
      [reachable('a')],
    );
    expect(found).toEqual([
      expect.objectContaining({
        verdict: 'ok',
        text: expect.stringMatching(mentioning(3, 1, 'learner')) as string,
      }),
    ]);
  });

  it('are a problem if they never started, have no leader or are a learner used as an endpoint', () => {
    const unstarted = [...members(2), ...members(1, { name: '' })];
    expect(verdicts(evaluateMembers(unstarted, [reachable('a')]))).toEqual(['problem']);
    expect(verdicts(evaluateMembers(members(3), [reachable('a', { leader: 0n })]))).toEqual(['problem']);
    expect(verdicts(evaluateMembers(members(3), [reachable('a', { isLearner: true })]))).toEqual(['problem']);
  });
});

describe('space', () => {
  const gibibyte = 2n ** 30n;

  it('is ok if the database is small', () =>
    expect(verdicts(evaluateSpace([reachable('a')]))).toEqual(['ok']));

  it('is a problem if etcd is over quota', () => {
    const [alarm] = evaluateSpace([
      reachable('a', { errors: ['memberID:1 alarm:NOSPACE '] }),
      reachable('b'),
    ]);
    expect(alarm).toMatchObject({ verdict: 'problem', advice: expect.stringContaining('disarm') as string });
  });

  it('is a warning if the database is close to the default quota', () => {
    const full = { dbSizeBytes: (gibibyte * 17n) / 10n, dbSizeInUseBytes: (gibibyte * 17n) / 10n };
    expect(verdicts(evaluateSpace([reachable('a', full)]))).toEqual(['warning']);
  });

  it.each([
    { size: 15n * 2n ** 20n, quota: 16n * 2n ** 20n, verdict: 'warning' },
    { size: 3n * gibibyte, quota: 8n * gibibyte, verdict: 'ok' },
    { size: 3n * gibibyte, quota: -1n, verdict: 'ok' },
  ])('of $size bytes is rated $verdict if a member reports a quota of $quota', ({ size, quota, verdict }) => {
    const status = { dbSizeBytes: size, dbSizeInUseBytes: size, dbSizeQuotaBytes: quota };
    const largeQuota = { ...status, dbSizeQuotaBytes: 100n * gibibyte };
    expect(verdicts(evaluateSpace([reachable('a', largeQuota), reachable('b', status)]))).toEqual([verdict]);
  });

  it('is a warning if most of the database file is unused', () => {
    const found = evaluateSpace([reachable('a', { dbSizeBytes: gibibyte, dbSizeInUseBytes: 1_000n })]);
    expect(verdicts(found)).toEqual(['warning']);
    expect(texts(found)).toContain('defragment');
  });
});

describe('transactions', () => {
  it.each([
    [1_000, 'ok', 128],
    [128, 'ok', 128],
    [127, 'warning', 127],
    [32, 'warning', 32],
    [31, 'problem', 31],
  ])('with a limit of %i are rated %s', async (limit, verdict, reported) => {
    await using world = await World.open();
    world.engine.maxTxnOps = limit;
    const found = await checkTransactions({ conclave: await world.client() });
    expect(verdicts(found)).toEqual([verdict]);
    expect(found[0]?.text).toMatch(mentioning('--max-txn-ops', reported));
  });
});

describe('delays', () => {
  it.each([
    [100, 'ok'],
    [1_200, 'warning'],
    [2_500, 'problem'],
  ] as const)('of up to %i ms with a session TTL of 3 s are rated %s', (worst, verdict) => {
    expect(verdicts(evaluateDelays({ reads: [1, 2, 3], writes: [1, worst, 2] }, 3_000))).toEqual([verdict]);
  });

  it('are reported as median and maximum', () => {
    expect(texts(evaluateDelays({ reads: [3, 1, 40], writes: [5, 5, 5] }, 15_000))).toMatch(
      /3\.0 ms\D+40\D+5\.0 ms\D+5\.0\D+3\b/,
    );
  });
});

describe('ttl', () => {
  it.each([
    [15_000, 2, 5, 'ok'],
    [3_000, 2, 5, 'warning'],
    [1_000, 2, 5, 'warning'],
    [15_000, 15, 5, 'warning'],
  ] as const)(
    'of %i ms is evaluated against a minimum lease of %i s and a delay of %s ms',
    (ttlMs, shortest, delay, _verdict) => {
      expect(verdicts(evaluateTtl(ttlMs, shortest, delay))).toEqual([_verdict]);
    },
  );

  it('gets advice that names a sufficient value', () => {
    expect(texts(evaluateTtl(3_000, 2, 0))).toMatch(mentioning('sessionTtlMs', 4000));
  });
});

describe('history', () => {
  it('is a note if it was never compacted and a warning if it is long', () => {
    expect(verdicts(evaluateHistory(1_000n, 0n))).toEqual(['note']);
    expect(verdicts(evaluateHistory(2_000_000n, 0n))).toEqual(['warning']);
    expect(verdicts(evaluateHistory(2_000_000n, 10n))).toEqual(['warning']);
  });

  it.each([
    [0.8, 'note'],
    [2, 'warning'],
  ])('with two hours of 50 jobs per second and %d of 4 GB in use is a %s', (gigabytes, verdict) => {
    const inUse = { sizeBytes: gigabytes * 1e9, quotaBytes: 4e9 };

    expect(verdicts(evaluateHistory(11_440_000n, 10_000_000n, inUse))).toEqual([verdict]);
  });

  it('is ok if it was compacted recently', () =>
    expect(verdicts(evaluateHistory(2_000_000n, 1_990_000n))).toEqual(['ok']));
});

it.each([
  [31, 365, 'ok'],
  [29, 365, 'warning'],
  [1, 3, 'ok'],
  [0.5, 3, 'warning'],
  [0, 365, 'problem'],
])('rates a certificate with %d of %d days left as %s', (left, lifetime, verdict) => {
  const dayMs = 86_400_000;
  const certificate = { role: 'client', subject: '', issuedAt: 0, expiresAt: lifetime * dayMs } as const;
  expect(evaluateCertificate(certificate, (lifetime - left) * dayMs)).toMatchObject({ verdict });
});
