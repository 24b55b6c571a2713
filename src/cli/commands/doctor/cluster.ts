import { bytesText, counted, durationText } from '../../../base/format.js';
import { lookalikes, shimRejection } from '../../../base/lookalikes.js';
import { type DatabaseUsage, fullest, isNearQuota, quotaAdvice, usageText } from '../../../base/quota.js';
import { type ClusterMember, type Conclave, isConclaveError } from '../../../index.js';
import type { Certificate } from '../../certificates.js';
import { oneLine } from '../../failure.js';
import { divergenceAdvice } from './consistency.js';
import {
  type CheckContext,
  type CheckResult,
  note,
  ok,
  problem,
  type ReachableMember,
  warning,
  withoutStatus,
} from './finding.js';

const expiryNoticeMs = 30 * 86_400_000;
/** Short-lived certificates are renewed automatically, usually when a third of their lifetime remains. */
const expiryNoticeShare = 1 / 4;

/** The result of a status request to one endpoint. */
export type EndpointResult =
  | ReachableMember
  | { readonly endpoint: string; readonly isStatusDenied: true }
  | { readonly endpoint: string; readonly error: unknown };

/** Checks whether the server at an endpoint only looks like etcd. */
export async function checkServer(conclave: Conclave, result: EndpointResult): Promise<CheckResult[]> {
  const { endpoint } = result;
  const { shim, grpcProxy } = lookalikes;
  if (await isShim(conclave, result)) return [problem('server', `${endpoint} ${shim.text}`, shim.advice)];
  if ('error' in result || !(await isGrpcProxy(conclave, endpoint))) return [];
  return [warning('server', `${endpoint} ${grpcProxy.text}`, grpcProxy.advice)];
}

async function isShim({ store }: Conclave, result: EndpointResult): Promise<boolean> {
  if (!('error' in result)) return 'status' in result && result.status.header.clusterId === 0n;
  // KubeBrain has no status, but neither has an etcd behind a proxy that lacks the route.
  const probed =
    isConclaveError(result.error, 'UNSUPPORTED') && (await store.identity.probe(result.endpoint));
  return probed instanceof Error && shimRejection.test(probed.detail);
}

/** The proxy responds to a member list request itself, without a header. */
async function isGrpcProxy({ store }: Conclave, endpoint: string): Promise<boolean> {
  const options = { signal: AbortSignal.timeout(store.timeoutMs), requireLeader: false };
  const list = await store.context.transport.admin
    ?.unary(endpoint, 'cluster.list', { linearizable: false }, options)
    .catch(() => undefined); // another check reports the error
  return list?.header.clusterId === 0n;
}

/** Checks that every endpoint is reachable and that all endpoints belong to the same cluster. */
export function evaluateEndpoints(results: readonly EndpointResult[]): readonly CheckResult[] {
  const unreachable = results.flatMap((each) => ('error' in each ? [each] : []));
  const reachable = results.flatMap((each) => ('status' in each ? [each] : []));
  const clusters = new Set(reachable.map(({ status }) => status.header.clusterId));
  const problems = unreachable.map(({ endpoint, error }) =>
    problem(
      'endpoints',
      `${endpoint} is unreachable: ${oneLine(error)}`,
      oneLine(error).includes('certificate')
        ? 'check the certificate of that member, and the CAs that it trusts'
        : 'start the member, or remove it from the endpoints',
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
  const [only] = results;
  const single =
    results.length === 1 && only !== undefined && unreachable.length === 0
      ? [
          note(
            'endpoints',
            `only one endpoint is configured (${only.endpoint}), so clients cannot fail over if that member goes down`,
          ),
        ]
      : [];
  const denied = results.flatMap((each) => ('isStatusDenied' in each ? [each.endpoint] : []));
  if (denied.length > 0) return [...problems, ...single, aboutDeniedStatus(denied)];
  return [...problems, ...single, ...(problems.length === 0 ? [ok('endpoints', describe(reachable))] : [])];
}

function aboutDeniedStatus(endpoints: readonly string[]): CheckResult {
  return {
    ...note(
      'endpoints',
      `etcd at ${endpoints.join(', ')} is reachable, but reports its status only to root, so its cluster, leader, version and size are unknown`,
    ),
    advice: 'run conclave doctor as root, or upgrade to etcd 3.7',
  };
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
): readonly CheckResult[] {
  const voters = members.filter(({ isLearner }) => !isLearner);
  const learners = members.length - voters.length;
  const unstarted = voters.filter(({ name }) => name === '');
  const tolerated = Math.floor((voters.length - 1) / 2);
  const findings: CheckResult[] = [];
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

export function isShortOfSpace(reachable: readonly ReachableMember[]): boolean {
  return reachable.some(
    (each) => isNearQuota(usageOf(each)) || each.status.errors.some((error) => error.includes('NOSPACE')),
  );
}

function usageOf({ status: { dbSizeBytes, dbSizeQuotaBytes: quota } }: ReachableMember): DatabaseUsage {
  return { sizeBytes: Number(dbSizeBytes), quotaBytes: quota === undefined ? quota : Number(quota) };
}

/** Checks for active alarms and for a database that is close to the quota. @param advice replaces "compact" */
export function evaluateSpace(
  reachable: readonly ReachableMember[],
  advice?: string,
): readonly CheckResult[] {
  const errors = [...new Set(reachable.flatMap(({ status }) => status.errors))];
  const raised = errors.map((error) => {
    const text = `etcd reports an error: ${error}`;
    if (error.includes('CORRUPT')) return problem('consistency', text, divergenceAdvice);
    if (!error.includes('NOSPACE')) return problem('space', text, 'check the etcd logs');
    const remedy = advice ?? 'compact, defragment, then disarm the alarm';
    return problem('space', text, `${remedy}. Until then, no locks, sessions or jobs can be created`);
  });
  const usage = fullest(reachable.map(usageOf));
  if (!usage) return [withoutStatus('space')];
  const inUse = Math.max(...reachable.map(({ status }) => Number(status.dbSizeInUseBytes)));
  const text = `the database size is ${usageText(usage)}; ${bytesText(inUse)} is in use`;
  if (isNearQuota(usage)) return [...raised, warning('space', text, advice ?? quotaAdvice)];
  if (usage.sizeBytes > 100 * 2 ** 20 && inUse < usage.sizeBytes / 2)
    return [...raised, warning('space', text, 'defragment the members one at a time')];
  return [...raised, ok('space', text)];
}

export async function checkMembers({ conclave, reachable }: CheckContext): Promise<readonly CheckResult[]> {
  const { header, members } = await conclave.store.cluster.list();
  if (header.clusterId === 0n) return [note('members', 'skipped: `etcd grpc-proxy` lists only proxies')];
  return evaluateMembers(members, reachable);
}

/** Checks that a certificate is not about to expire. */
export function evaluateCertificate(certificate: Certificate, now: number): CheckResult {
  const { role, endpoint = '', subject, issuedAt, expiresAt } = certificate;
  const owner = { client: 'this client', server: endpoint, authority: 'the CA' }[role];
  const name = `the certificate of ${owner}${subject === '' ? '' : ` (${subject})`}`;
  const time = new Date(expiresAt).toISOString();
  const advice = 'renew it (see "A certificate expires" in docs/operations/runbooks.md)';
  const leftMs = expiresAt - now;
  if (leftMs <= 0) return problem('certificates', `${name} expired at ${time}`, advice);
  const text = `${name} expires in ${durationText(leftMs)}, at ${time}`;
  const isDue = leftMs < Math.min(expiryNoticeMs, expiryNoticeShare * (expiresAt - issuedAt));
  return isDue ? warning('certificates', text, advice) : ok('certificates', text);
}
