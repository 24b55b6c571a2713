import type { Cluster } from '../../support/rig/cluster.js';

export interface Login {
  readonly username: string;
  readonly password: string;
}

/** The user of the recorder, which reads all keys. */
export const rootUser: Login = { username: 'root', password: 'root' };
/** The user of the clients. */
export const clientUser: Login = { username: 'client', password: 'client' };

/** Creates the clients' user, with a role as docs/operations/security.md recommends it. */
export async function addClientUser(cluster: Cluster, namespace: string): Promise<void> {
  const { username, password } = clientUser;
  await cluster.etcdctl('role', 'add', namespace);
  // The workloads keep the data that their locks protect under app/.
  for (const prefix of [`${namespace}/`, 'app/'])
    await cluster.etcdctl('role', 'grant-permission', namespace, '--prefix=true', 'readwrite', prefix);
  await cluster.etcdctl('user', 'add', `${username}:${password}`);
  await cluster.etcdctl('user', 'grant-role', username, namespace);
}
