import { pathOf } from '../../scripts/etcd-versions.js';
import { services } from '../deploy/compose.js';
import { deployedSeries } from '../deploy/deployed-series.js';
import { Member } from '../support/rig/member.js';
import { reservePorts } from '../support/rig/ports.js';
import type { Operator, Variables } from './operator.js';

export const quotaBytes = 32_000_000;

export interface EtcdHost {
  /** The name of the member, and of the folder that holds its certificates. */
  readonly name: string;
  readonly member: Member;
  readonly endpoint: string;
  readonly metricsUrl: string;
  /** The values that the runbooks ask an operator to set for this member. */
  readonly variables: Variables;
}

/** Configures the members of deploy/compose.yaml for loopback ports, a small quota and frequent checks, without starting them. */
export async function etcdHosts(operator: Operator): Promise<EtcdHost[]> {
  const names = Object.keys(services);
  const ports = await reservePorts(names.length * 4);
  const nextUrl = (scheme = 'https'): string => `${scheme}://127.0.0.1:${ports.pop()!}`;
  const peers = names.map((name) => ({ name, peerUrl: nextUrl() }));
  const initialCluster = peers.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(',');

  return peers.map(({ name, peerUrl }) => {
    const [endpoint, metricsUrl, dataDir] = [nextUrl(), nextUrl('http'), operator.path(`${name}/data`)];
    const environment = Object.entries({
      ...services[name]!.environment,
      ETCD_INITIAL_CLUSTER: initialCluster,
      ETCD_LISTEN_PEER_URLS: peerUrl,
      ETCD_INITIAL_ADVERTISE_PEER_URLS: peerUrl,
      ETCD_LISTEN_CLIENT_URLS: endpoint,
      ETCD_ADVERTISE_CLIENT_URLS: endpoint,
      ETCD_LISTEN_CLIENT_HTTP_URLS: nextUrl(),
      ETCD_LISTEN_METRICS_URLS: metricsUrl,
      ETCD_QUOTA_BACKEND_BYTES: String(quotaBytes),
      ETCD_COMPACT_HASH_CHECK_TIME: '1s',
    })
      .filter(([key]) => key !== 'ETCD_DATA_DIR' && key !== 'ETCD_INITIAL_CLUSTER_STATE') // Passed as flags.
      .map(([key, value]) => `${key}=${value.replace('/certificates', operator.path(name))}`);
    const flags = ['--unsafe-no-fsync', '--bcrypt-cost=4', '--log-level=error'];
    return {
      name,
      member: new Member(pathOf(deployedSeries, 'etcd'), dataDir, flags, ['env', ...environment]),
      endpoint,
      metricsUrl,
      variables: { NAME: name, PEER_URL: peerUrl, DATA_DIR: dataDir, INITIAL_CLUSTER: initialCluster },
    };
  });
}
