import type { Engine } from '../../transport/memory/engine.js';
import type { Header } from '../../store/model/results.js';
import { TransportError, type TransportStatus } from '../../store/transport.js';
import { bool, list, Message, nested, text, uint64 } from '../message.js';
import { type Rpc, unary } from '../rpc.js';
import { EmptyRequest, header, HeaderResponse } from './responses.js';

const Member = new Message({
  ID: uint64(1),
  name: text(2),
  peerURLs: list(text(3)),
  clientURLs: list(text(4)),
  isLearner: bool(5),
});
const MemberListResponse = new Message({ header, members: list(nested(2, () => Member)) });

const AuthStatusResponse = new Message({ header, enabled: bool(2), authRevision: uint64(3) });

/** The name of the only member. Clients use it to recognize the dev server. */
export const memberName = 'conclave-dev';

/**
 * Returns the cluster and auth methods for a server with one member and no users. Queries succeed, and
 * changes are rejected.
 */
export function administrationServices(engine: Engine, address: () => string): readonly Rpc[] {
  const currentHeader = (): Header => engine.execute('status', {}).header;
  return [
    unary(
      {
        path: '/etcdserverpb.Cluster/MemberList',
        httpPaths: ['/v3/cluster/member/list'],
        request: EmptyRequest,
        response: MemberListResponse,
      },
      () => {
        const { memberId: ID } = currentHeader();
        const urls = [address()];
        return {
          header: currentHeader(),
          members: [{ ID, name: memberName, peerURLs: urls, clientURLs: urls }],
        };
      },
    ),
    unary(
      {
        path: '/etcdserverpb.Auth/AuthStatus',
        httpPaths: ['/v3/auth/status'],
        request: EmptyRequest,
        response: AuthStatusResponse,
      },
      () => ({ header: currentHeader(), authRevision: 1n }),
    ),
    ...Object.entries(emptyResponses).map(([path, httpPath]) =>
      unary({ path, httpPaths: [httpPath], request: EmptyRequest, response: HeaderResponse }, () => ({
        header: currentHeader(),
      })),
    ),
    ...rejectedMethods.flatMap(([status, text, paths]) =>
      Object.entries(paths).map(([path, httpPath]) =>
        unary({ path, httpPaths: [httpPath], request: EmptyRequest, response: HeaderResponse }, () => {
          throw new TransportError(status, text);
        }),
      ),
    ),
  ];
}

/** Methods that return an empty list or have nothing to change. */
const emptyResponses = {
  '/etcdserverpb.Auth/UserList': '/v3/auth/user/list',
  '/etcdserverpb.Auth/RoleList': '/v3/auth/role/list',
  '/etcdserverpb.Auth/AuthDisable': '/v3/auth/disable',
};

const rejectedMethods: readonly (readonly [TransportStatus, string, Readonly<Record<string, string>>])[] = [
  [
    'failed-precondition',
    'etcdserver: authentication is not enabled',
    { '/etcdserverpb.Auth/Authenticate': '/v3/auth/authenticate' },
  ],
  [
    'failed-precondition',
    'etcdserver: root user does not exist',
    { '/etcdserverpb.Auth/AuthEnable': '/v3/auth/enable' },
  ],
  [
    'unimplemented',
    'conclave dev does not support users or roles. Use a real etcd server',
    {
      '/etcdserverpb.Auth/UserAdd': '/v3/auth/user/add',
      '/etcdserverpb.Auth/UserGet': '/v3/auth/user/get',
      '/etcdserverpb.Auth/UserDelete': '/v3/auth/user/delete',
      '/etcdserverpb.Auth/UserChangePassword': '/v3/auth/user/changepw',
      '/etcdserverpb.Auth/UserGrantRole': '/v3/auth/user/grant',
      '/etcdserverpb.Auth/UserRevokeRole': '/v3/auth/user/revoke',
      '/etcdserverpb.Auth/RoleAdd': '/v3/auth/role/add',
      '/etcdserverpb.Auth/RoleGet': '/v3/auth/role/get',
      '/etcdserverpb.Auth/RoleDelete': '/v3/auth/role/delete',
      '/etcdserverpb.Auth/RoleGrantPermission': '/v3/auth/role/grant',
      '/etcdserverpb.Auth/RoleRevokePermission': '/v3/auth/role/revoke',
    },
  ],
  [
    'unimplemented',
    'conclave dev is a single process and does not support cluster changes. Use a real etcd cluster',
    {
      '/etcdserverpb.Cluster/MemberAdd': '/v3/cluster/member/add',
      '/etcdserverpb.Cluster/MemberRemove': '/v3/cluster/member/remove',
      '/etcdserverpb.Cluster/MemberUpdate': '/v3/cluster/member/update',
      '/etcdserverpb.Cluster/MemberPromote': '/v3/cluster/member/promote',
      '/etcdserverpb.Maintenance/Downgrade': '/v3/maintenance/downgrade',
    },
  ],
  [
    'unimplemented',
    'conclave dev does not support snapshots. To persist its data, start it with --data FILE',
    { '/etcdserverpb.Maintenance/Snapshot': '/v3/maintenance/snapshot' },
  ],
];
