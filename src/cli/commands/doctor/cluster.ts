import { counted } from '../../../base/format.js';
import type { ClusterMember } from '../../../index.js';
import { oneLine } from '../../failure.js';
import {
  type ReachableMember,
  type CheckContext,
  type Finding,
  note,
  ok,
  problem,
  warning,
} from './finding.js';

/** The default storage quota of etcd (`--quota-backend-bytes`). */
const defaultQuotaBytes = 2 * 2 ** 30;

/** The result of a status request to one endpoint. */
export type EndpointResult = ReachableMember | { readonly endpoint: string; readonly error: unknown };

/** Checks that every endpoint is reachable and that all endpoints belong to the same cluster. */
export function evaluateEndpoints(results: readonly EndpointResult[]): readonly Finding[] {
  const unreachable = results.flatMap((each) => ('error' in each ? [each] : []));
  const reachable = results.flatMap((each) => ('status' in each ? [each] : []));
  const clusters = new Set(reachable.map(({ status }) => status.header.clusterId));
  const problems = unreachable.map(({ endpoint, error }) =>
    problem(
      'endpoints',
      `${endpoint} is unreachable: ${oneLine(error)}`,
      'start the member, or remove it from the endpoints',
    ),
  );
  if (clusters.size > 1) {
    const ids = reachable.map(
      ({ endpoint, status }) => `${endpoint} (${status.header.clusterId.toString(16)})`,
    );
    return [
      ...problems,
      problem(
        'endpoints',
        `the endpoints belong to ${clusters.size} different clusters: ${ids.join(', ')}. Two processes could hold the same lock`,
        'use the endpoints of a single cluster',
      ),
    ];
  }
  const [only] = reachable;
  const single =
    results.length === 1 && only !== undefined
      ? [
          note(
            'endpoints',
            `only one endpoint is configured (${only.endpoint}), so clients cannot fail over if that member goes down`,
          ),
        ]
      : [];
  return [...problems, ...single, ...(problems.length === 0 ? [ok('endpoints', describe(reachable))] : [])];
}

function describe(reachable: readonly ReachableMember[]): string {
  return reachable.length === 1
    ? 'the endpoint is reachable'
    : `all ${reachable.length} endpoints are reachable and belong to the same cluster`;
}

/** Checks that the cluster has a leader and can tolerate the loss of a member. */
export function evaluateMembers(
  members: readonly ClusterMember[],
  reachable: readonly ReachableMember[],
): readonly Finding[] {
  const voters = members.filter(({ isLearner }) => !isLearner);
  const learners = members.length - voters.length;
  const unstarted = voters.filter(({ name }) => name === '');
  const tolerated = Math.floor((voters.length - 1) / 2);
  const findings: Finding[] = [];
  if (voters.length < 3) {
    const text = `the cluster has ${counted(voters.length, 'voting member')} and becomes unavailable if one fails`;
    findings.push(warning('members', text, 'use 3 or 5 members in production'));
  } else if (voters.length % 2 === 0) {
    const text = `${voters.length} voting members tolerate ${counted(tolerated, 'failure')}, no more than ${voters.length - 1} members would`;
    findings.push(warning('members', text, 'use an odd number of members'));
  }
  if (unstarted.length > 0) {
    const text = `${counted(unstarted.length, 'member')} added but never started; unstarted members count as failed`;
    findings.push(problem('members', text, 'start or remove each unstarted member'));
  }
  const leaderless = reachable.filter(({ status }) => status.leader === 0n);
  for (const { endpoint } of leaderless)
    findings.push(
      problem('members', `${endpoint} has no leader`, 'check that a majority of the members is running'),
    );
  for (const { endpoint, status } of reachable)
    if (status.isLearner)
      findings.push(
        problem(
          'members',
          `${endpoint} is a learner and rejects most requests`,
          'remove it from the endpoints',
        ),
      );
  const also = learners > 0 ? `, ${counted(learners, 'learner')}` : '';
  if (findings.length > 0) return findings;
  return [
    ok(
      'members',
      `${voters.length} voting members${also}; the cluster tolerates ${counted(tolerated, 'failure')}`,
    ),
  ];
}

/** Checks for active alarms and for a database that is close to the quota. */
export function evaluateSpace(reachable: readonly ReachableMember[]): readonly Finding[] {
  const errors = [...new Set(reachable.flatMap(({ status }) => status.errors))];
  const raised = errors.map((error) =>
    problem(
      'space',
      `etcd reports an error: ${error}`,
      error.includes('NOSPACE')
        ? 'compact, defragment, then disarm the alarm. Until then, no locks, sessions or jobs can be created'
        : 'check the etcd logs',
    ),
  );
  const sizes = reachable.map(({ status }) => Number(status.dbSizeBytes));
  const largest = Math.max(0, ...sizes);
  const inUse = Math.max(0, ...reachable.map(({ status }) => Number(status.dbSizeInUseBytes)));
  const text = `the database size is ${mebibytes(largest)}, with ${mebibytes(inUse)} in use`;
  if (largest > defaultQuotaBytes * 0.8) {
    const advice = `compact and defragment, or make sure that --quota-backend-bytes is much larger`;
    return [
      ...raised,
      warning('space', `${text}; the quota cannot be queried (the default is 2 GiB)`, advice),
    ];
  }
  if (largest > 100 * 2 ** 20 && inUse < largest / 2)
    return [...raised, warning('space', text, 'defragment the members one at a time')];
  return [...raised, ok('space', `${text}; the quota cannot be queried (the default is 2 GiB)`)];
}

export async function checkMembers({ conclave, reachable }: CheckContext): Promise<readonly Finding[]> {
  const { members } = await conclave.store.cluster.list();
  return evaluateMembers(members, reachable);
}

function mebibytes(bytes: number): string {
  return `${(bytes / 2 ** 20).toFixed(1)} MiB`;
}
