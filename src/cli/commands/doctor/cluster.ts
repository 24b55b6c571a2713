import type { ClusterMember } from '../../../index.js';
import { oneLine } from '../../failure.js';
import { type Answered, type CheckContext, type Finding, note, ok, problem, warning } from './finding.js';

/** The default storage quota of etcd (`--quota-backend-bytes`). */
const defaultQuotaBytes = 2 * 2 ** 30;

/** The result of a status request to one endpoint. */
export type EndpointAnswer = Answered | { readonly endpoint: string; readonly error: unknown };

/** Checks that every endpoint is reachable and that all endpoints belong to the same cluster. */
export function judgeEndpoints(answers: readonly EndpointAnswer[]): readonly Finding[] {
  const silent = answers.flatMap((each) => ('error' in each ? [each] : []));
  const answered = answers.flatMap((each) => ('status' in each ? [each] : []));
  const clusters = new Set(answered.map(({ status }) => status.header.clusterId));
  const unwell = silent.map(({ endpoint, error }) =>
    problem('endpoints', `${endpoint} does not answer: ${oneLine(error)}`, 'start it, or do not name it'),
  );
  if (clusters.size > 1) {
    const ids = answered.map(
      ({ endpoint, status }) => `${endpoint} (${status.header.clusterId.toString(16)})`,
    );
    return [
      ...unwell,
      problem(
        'endpoints',
        `these are ${clusters.size} clusters: ${ids.join(', ')}; two programs can hold the same lock`,
        'name the members of one',
      ),
    ];
  }
  const [only] = answered;
  const single =
    answers.length === 1 && only !== undefined
      ? [
          note(
            'endpoints',
            `one address is named: ${only.endpoint}; when that member is down there is no other`,
          ),
        ]
      : [];
  return [...unwell, ...single, ...(unwell.length === 0 ? [ok('endpoints', describe(answered))] : [])];
}

function describe(answered: readonly Answered[]): string {
  return answered.length === 1 ? 'it answers' : `all ${answered.length} answer, and belong to one cluster`;
}

/** Checks that the cluster has a leader and can tolerate the loss of a member. */
export function judgeMembers(
  members: readonly ClusterMember[],
  answered: readonly Answered[],
): readonly Finding[] {
  const voters = members.filter(({ isLearner }) => !isLearner);
  const learners = members.length - voters.length;
  const unstarted = voters.filter(({ name }) => name === '');
  const tolerated = Math.floor((voters.length - 1) / 2);
  const findings: Finding[] = [];
  if (voters.length < 3) {
    const text = `${count(voters.length, 'member')} with a vote: when one is down, everything stands still`;
    findings.push(warning('members', text, 'use 3 or 5 members in production'));
  } else if (voters.length % 2 === 0) {
    const text = `${voters.length} members with a vote: they survive the loss of ${tolerated}, as ${voters.length - 1} would`;
    findings.push(warning('members', text, 'use an odd number'));
  }
  if (unstarted.length > 0) {
    const text = `${count(unstarted.length, 'member')} added but never started, which counts as down`;
    findings.push(problem('members', text, 'start it, or remove it'));
  }
  const leaderless = answered.filter(({ status }) => status.leader === 0n);
  for (const { endpoint } of leaderless)
    findings.push(
      problem('members', `${endpoint} knows no leader`, 'see whether a majority of the members runs'),
    );
  for (const { endpoint, status } of answered)
    if (status.isLearner)
      findings.push(
        problem('members', `${endpoint} is a learner, which serves nearly nothing`, 'do not name it'),
      );
  const also = learners > 0 ? `, ${count(learners, 'learner')}` : '';
  if (findings.length > 0) return findings;
  return [ok('members', `${voters.length} with a vote${also}: they survive the loss of ${tolerated}`)];
}

/** Checks for active alarms and for a database that is close to the quota. */
export function judgeSpace(answered: readonly Answered[]): readonly Finding[] {
  const errors = [...new Set(answered.flatMap(({ status }) => status.errors))];
  const raised = errors.map((error) =>
    problem(
      'space',
      `etcd complains: ${error}`,
      error.includes('NOSPACE')
        ? 'compact, defragment, then disarm the alarm: until then there are no new locks, sessions or jobs'
        : 'see its log',
    ),
  );
  const sizes = answered.map(({ status }) => Number(status.dbSizeBytes));
  const largest = Math.max(0, ...sizes);
  const inUse = Math.max(0, ...answered.map(({ status }) => Number(status.dbSizeInUseBytes)));
  const text = `the database takes ${mebibytes(largest)}, of which ${mebibytes(inUse)} are in use`;
  if (largest > defaultQuotaBytes * 0.8) {
    const advice = `compact and defragment, or see that --quota-backend-bytes is far larger`;
    return [
      ...raised,
      warning('space', `${text}; the limit cannot be read, and is 2 GiB if nobody has set it`, advice),
    ];
  }
  if (largest > 100 * 2 ** 20 && inUse < largest / 2)
    return [...raised, warning('space', text, 'defragment, one member after the other')];
  return [...raised, ok('space', `${text}; the limit cannot be read, and is 2 GiB if nobody has set it`)];
}

export async function checkMembers({ conclave, answered }: CheckContext): Promise<readonly Finding[]> {
  const { members } = await conclave.store.cluster.list();
  return judgeMembers(members, answered);
}

function count(number: number, noun: string): string {
  return `${number} ${noun}${number === 1 ? '' : 's'}`;
}

function mebibytes(bytes: number): string {
  return `${(bytes / 2 ** 20).toFixed(1)} MiB`;
}
