import { lookalikes, shimRejection } from '../../../base/lookalikes.js';
import { type Conclave, isConclaveError } from '../../../index.js';
import type { EndpointResult } from './cluster.js';
import { type CheckResult, problem, warning } from './finding.js';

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
