import { type EtcdVersion, etcdVersions } from '../../../support/rig/etcd-version.js';

/** The etcd of every cluster in a chaos run. It comes from `CHAOS_ETCD`, which child processes inherit. */
export const chaosVersion: EtcdVersion = versionNamed(process.env['CHAOS_ETCD'] ?? '3.6');

function versionNamed(name: string): EtcdVersion {
  const version = etcdVersions.find((each) => each === name);
  if (version !== undefined) return version;
  throw new RangeError(`CHAOS_ETCD must be one of ${etcdVersions.join(', ')}, got ${JSON.stringify(name)}`);
}
