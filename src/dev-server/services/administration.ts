/** The cluster and auth services of a server with one member and no users. Queries succeed, and changes are rejected. */
import type { Engine } from '../../transport/memory/engine.js';
import type { Header } from '../../store/model/results.js';
import { TransportError, type TransportStatus } from '../../store/transport.js';
import type { Auth, Cluster } from '../etcd-api.js';
import type { Service } from '../rpc.js';

/** The name of the only member. Clients use it to recognize the dev server. */
export const memberName = 'conclave-dev';

export const noClusterChanges: () => never = rejection(
  'unimplemented',
  'conclave dev is a single process and does not support cluster changes. Use a real etcd cluster',
);
const noUsers = rejection(
  'unimplemented',
  'conclave dev does not support users or roles. Use a real etcd server',
);

export function clusterService(engine: Engine, address: () => string): Service<Cluster> {
  return {
    memberList: () => {
      const { header } = engine.execute('status', {});
      const urls = [address()];
      return {
        header,
        members: [{ ID: header.memberId, name: memberName, peerURLs: urls, clientURLs: urls }],
      };
    },
    memberAdd: noClusterChanges,
    memberRemove: noClusterChanges,
    memberUpdate: noClusterChanges,
    memberPromote: noClusterChanges,
  };
}

export function authService(engine: Engine): Service<Auth> {
  const onlyHeader = (): { header: Header } => ({ header: engine.execute('status', {}).header });
  return {
    authStatus: () => ({ ...onlyHeader(), authRevision: 1n }),
    authDisable: onlyHeader,
    userList: onlyHeader,
    roleList: onlyHeader,
    authenticate: rejection('failed-precondition', 'etcdserver: authentication is not enabled'),
    authEnable: rejection('failed-precondition', 'etcdserver: root user does not exist'),
    userAdd: noUsers,
    userGet: noUsers,
    userDelete: noUsers,
    userChangePassword: noUsers,
    userGrantRole: noUsers,
    userRevokeRole: noUsers,
    roleAdd: noUsers,
    roleGet: noUsers,
    roleDelete: noUsers,
    roleGrantPermission: noUsers,
    roleRevokePermission: noUsers,
  };
}

function rejection(status: TransportStatus, text: string): () => never {
  return () => {
    throw new TransportError(status, text);
  };
}
