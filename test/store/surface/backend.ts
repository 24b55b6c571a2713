import { type Header } from '../../../src/index.js';
import { Cluster } from '../../support/rig/cluster.js';
import type { EtcdVersion } from '../../support/rig/etcd-version.js';

/** A running etcd or engine, as an application connects to it. */
export interface Backend extends AsyncDisposable {
  /** The endpoints to pass to `connect`. */
  readonly endpoints: readonly string[];
  /** Returns the expected header fields other than the revision, from an independent source. */
  identity(): Promise<Omit<Header, 'revision'>>;
  /** Set for a real etcd, but not for the in-memory engine. */
  readonly cluster?: Cluster;
}

/** Uses the in-memory engine in real time. The engine exists as long as any client is connected. */
export async function memoryBackend(): Promise<Backend> {
  return {
    endpoints: ['memory:surface'],
    identity: async () => ({ clusterId: 1n, memberId: 1n, raftTerm: 2n }),
    [Symbol.asyncDispose]: async () => {},
  };
}

/** Starts a single-member etcd. */
export async function etcdBackend(version: EtcdVersion): Promise<Backend> {
  const cluster = await Cluster.start({ version });
  return {
    endpoints: cluster.endpoints,
    identity: async () => {
      const fields = await cluster.etcdctl('endpoint', 'status', '-w', 'fields');
      const field = (name: string): bigint =>
        BigInt(new RegExp(`^"${name}" : (\\d+)$`, 'm').exec(fields)?.[1] ?? -1);
      return { clusterId: field('ClusterID'), memberId: field('MemberID'), raftTerm: field('RaftTerm') };
    },
    cluster,
    [Symbol.asyncDispose]: () => cluster.dispose(),
  };
}
