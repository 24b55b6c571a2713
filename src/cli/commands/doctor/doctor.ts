import { type Conclave, isConclaveError, UnavailableError } from '../../../index.js';
import { isSpaceExceeded } from '../../../store/request/outcome.js';
import { parseDuration } from '../../args/option-values.js';
import { certificateReader } from '../../certificates.js';
import { type Command, command } from '../../command.js';
import { exitStatus, oneLine, withAdvice } from '../../failure.js';
import {
  checkMembers,
  checkServer,
  type EndpointResult,
  evaluateCertificate,
  evaluateEndpoints,
} from './cluster.js';
import { checkConsistency } from './consistency.js';
import { type CheckContext, type CheckResult, note, problem, type CheckStatus } from './finding.js';
import { checkSpace } from './space.js';
import {
  aboutClocks,
  checkDelays,
  checkHistory,
  checkNames,
  checkPermissions,
  checkSessionTtl,
  checkTransactions,
} from './store.js';
import { evaluateVersions } from './versions.js';

/** The name of the only member that `conclave dev` reports. */
const devMember = 'conclave-dev';

/** The timeout of a status request. */
const statusTimeoutMs = 3_000;

type Check = (context: CheckContext) => readonly CheckResult[] | Promise<readonly CheckResult[]>;

const checks: Readonly<Record<string, Check>> = {
  versions: ({ reachable, hasLogin }) => evaluateVersions(reachable, hasLogin),
  members: checkMembers,
  consistency: checkConsistency,
  space: checkSpace,
  permissions: checkPermissions,
  transactions: checkTransactions,
  delays: checkDelays,
  ttl: checkSessionTtl,
  history: checkHistory,
  names: checkNames,
  clocks: () => [aboutClocks()],
};

/** The checks that apply only to a real etcd cluster, and are skipped for `conclave dev`. */
const clusterOnlyChecks: readonly string[] = ['versions', 'members', 'consistency', 'space', 'history'];

export const doctor: Command = command({
  name: 'doctor',
  description: `Check that an etcd cluster is ready for Conclave.

Checks certificate expiry, versions, members, database size, the user's permissions, latency from this machine, the
session TTL, history compaction, the size limit of transactions and lock names. Prints one line per finding, with its
severity (ok, note, warning or problem), an explanation and a recommended action.

As root, it also compares the data of the members in --endpoints. Each member pauses its writes to compute a hash.

If space is short, it also estimates what the queues of the namespace use, from a sample of their values.

The checks write a temporary key, NAMESPACE/doctor/probe-PID, and then delete it.`,
  examples: ['conclave doctor --ttl 10s'],
  operands: [],
  options: {
    ttl: {
      value: 'DURATION',
      description: 'session TTL that your applications use (sessionTtlMs)',
      parse: parseDuration,
      default: '15s',
    },
  },
  statuses: { 1: 'a problem was found (warnings and notes exit with 0)' },
  allowsConflictingClusters: true,
  async run(conclave, { options: { ttl: sessionTtlMs } }, { print, username, tls }) {
    const verdicts = new Set<CheckStatus>();
    const report = (findings: readonly CheckResult[]): void => {
      for (const finding of findings) {
        verdicts.add(finding.verdict);
        print(finding, lineOf(finding));
      }
    };
    const results = await Promise.all(
      conclave.store.endpoints.map((endpoint) => requestStatus(conclave, endpoint)),
    );
    report((await Promise.all(results.map((each) => checkServer(conclave, each)))).flat());
    if (verdicts.has('problem')) return exitStatus.problemFound; // the other checks need etcd
    const responded = results.flatMap((each) => ('status' in each ? [each] : []));
    if (results.every((each) => 'error' in each)) throw reasonOf(results);
    const { identity } = conclave.store;
    const failure = !identity.isChosen && (await identity.choose(conclave.store.endpoint));
    if (failure) {
      report(evaluateEndpoints(results)); // the other checks need a cluster
      if (!verdicts.has('problem'))
        report([problem('endpoints', failure.detail, 'use the endpoints of a single cluster')]);
      return exitStatus.problemFound;
    }
    const reachable = responded.filter(({ status }) => !identity.isOther(status.header.clusterId));
    const isDev = await isDevServer(conclave);
    if (isDev) report([aboutDevServer()]);
    if (!isDev || reachable.length < responded.length) report(evaluateEndpoints(results));
    const certificates = await certificateReader(conclave.store.endpoints, tls)();
    report(certificates.map((each) => evaluateCertificate(each, Date.now())));
    const context = { conclave, reachable, hasLogin: username !== undefined, sessionTtlMs };
    for (const [name, check] of Object.entries(checks))
      if (!isDev || !clusterOnlyChecks.includes(name)) report(await runCheck(name, check, context));
    return verdicts.has('problem') ? exitStatus.problemFound : exitStatus.ok;
  },
});

async function requestStatus({ store }: Conclave, endpoint: string): Promise<EndpointResult> {
  try {
    return { endpoint, status: await store.maintenance.status({ endpoint, timeoutMs: statusTimeoutMs }) };
  } catch (error) {
    const isStatusDenied = isConclaveError(error, 'AUTH') && error.message.includes('permission denied');
    return isStatusDenied ? { endpoint, isStatusDenied } : { endpoint, error };
  }
}

async function isDevServer({ store }: Conclave): Promise<boolean> {
  try {
    const { members } = await store.cluster.list({ timeoutMs: statusTimeoutMs });
    return members.some(({ name }) => name === devMember);
  } catch (error) {
    if (isConclaveError(error)) return false; // another check will report the error
    throw error;
  }
}

function aboutDevServer(): CheckResult {
  return {
    ...note(
      'server',
      'this is `conclave dev`, a development and test server with one process and no replication',
    ),
    advice: 'in production, use an etcd cluster with 3 or 5 members and run conclave doctor against it',
  };
}

/** Returns the error to report when no endpoint responded: the error of the first endpoint. */
function reasonOf(results: readonly EndpointResult[]): unknown {
  const [first] = results;
  return first && 'error' in first ? first.error : new UnavailableError('no endpoints are configured');
}

/** Runs a check and turns a library error into a finding, so that the remaining checks still run. */
async function runCheck(name: string, check: Check, context: CheckContext): Promise<readonly CheckResult[]> {
  try {
    return await check(context);
  } catch (error) {
    if (isConclaveError(error, 'AUTH')) return [note(name, `skipped: ${oneLine(error)}`)];
    if (!isConclaveError(error)) throw error;
    // The error itself advises a compaction, which may not help.
    const reason = isSpaceExceeded(error) ? 'etcd is over quota' : oneLine(error);
    return [problem(name, `the check could not run: ${reason}`, 'see the other findings')];
  }
}

function lineOf({ verdict, check, text, advice }: CheckResult): string {
  return `${verdict.padEnd(9)}${check.padEnd(13)}${withAdvice(text, advice)}`;
}
