import type {
  IAlarmMember,
  IAlarmRequest,
  IAlarmResponse,
  IAuthRoleGetResponse,
  IAuthRoleListResponse,
  IAuthStatusResponse,
  IAuthUserAddRequest,
  IAuthUserGetResponse,
  IAuthUserListResponse,
  IHashKVResponse,
  IMember,
  IMemberAddResponse,
  IMemberListResponse,
  IPermission,
  IResponseHeader,
} from 'etcd3';

import type {
  Access,
  AdminCalls,
  AdminMethod,
  Alarm,
  AlarmType,
  ClusterMember,
  MembersResult,
  Permission,
} from '../../../store/admin/admin-calls.js';
import type { KeyRange } from '../../../store/model/operations.js';
import type { Header } from '../../../store/model/results.js';
import { toBuffer } from '../tls.js';
import { readMemberStatus, readResponse } from '../wire/responses.js';
import { unaryRpcs } from '../wire/rpcs.js';
import type { UnaryRpc } from './grpc.js';

/** Maps a request and its response to one of etcd's RPCs. */
export interface RpcCodec<Request, Response> {
  readonly rpc: UnaryRpc;
  readonly encode: (request: Request) => object;
  readonly decode: (response: never) => Response;
}

/**
 * Maps each administration call to its etcd RPC. etcd3 silently replaces an unknown enum name with the first
 * value of the enum, so test/transport/etcd/admin/auth-admin.cluster.test.ts and maintenance.cluster.test.ts
 * verify the names by their effect.
 */
export const adminMethods: {
  readonly [M in AdminMethod]: RpcCodec<AdminCalls[M]['request'], AdminCalls[M]['response']>;
} = {
  'cluster.list': { rpc: ['Cluster', 'memberList'], encode: identity, decode: decodeMembers },
  'cluster.add': {
    rpc: ['Cluster', 'memberAdd'],
    encode: ({ peerUrls, isLearner }) => ({ peerURLs: peerUrls, isLearner }),
    decode: (response: IMemberAddResponse) => ({
      ...decodeMembers(response),
      member: decodeMember(response.member),
    }),
  },
  'cluster.promote': { rpc: ['Cluster', 'memberPromote'], encode: encodeId, decode: decodeMembers },
  'cluster.update': {
    rpc: ['Cluster', 'memberUpdate'],
    encode: ({ id, peerUrls }) => ({ ...encodeId({ id }), peerURLs: peerUrls }),
    decode: decodeMembers,
  },
  'cluster.remove': { rpc: ['Cluster', 'memberRemove'], encode: encodeId, decode: decodeMembers },

  'auth.enable': { rpc: ['Auth', 'authEnable'], encode: identity, decode: withHeader },
  'auth.disable': { rpc: ['Auth', 'authDisable'], encode: identity, decode: withHeader },
  'auth.status': {
    rpc: ['Auth', 'authStatus'],
    encode: identity,
    decode: (response: IAuthStatusResponse) => ({
      ...withHeader(response),
      authRevision: BigInt(response.authRevision),
    }),
  },
  'auth.users.add': {
    rpc: ['Auth', 'userAdd'],
    encode: ({ name, password }): IAuthUserAddRequest =>
      password === undefined ? { name, options: { no_password: true } } : { name, password },
    decode: withHeader,
  },
  'auth.users.remove': { rpc: ['Auth', 'userDelete'], encode: identity, decode: withHeader },
  'auth.users.get': { rpc: ['Auth', 'userGet'], encode: identity, decode: withHeader<IAuthUserGetResponse> },
  'auth.users.list': {
    rpc: ['Auth', 'userList'],
    encode: identity,
    decode: withHeader<IAuthUserListResponse>,
  },
  'auth.users.changePassword': { rpc: ['Auth', 'userChangePassword'], encode: identity, decode: withHeader },
  'auth.users.grantRole': {
    rpc: ['Auth', 'userGrantRole'],
    encode: ({ name, role }) => ({ user: name, role }),
    decode: withHeader,
  },
  'auth.users.revokeRole': { rpc: ['Auth', 'userRevokeRole'], encode: identity, decode: withHeader },
  'auth.roles.add': { rpc: ['Auth', 'roleAdd'], encode: identity, decode: withHeader },
  'auth.roles.remove': { rpc: ['Auth', 'roleDelete'], encode: encodeRole, decode: withHeader },
  'auth.roles.get': {
    rpc: ['Auth', 'roleGet'],
    encode: encodeRole,
    decode: ({ header, perm }: IAuthRoleGetResponse) => ({
      header: decodeHeader(header),
      permissions: perm.map(decodePermission),
    }),
  },
  'auth.roles.list': {
    rpc: ['Auth', 'roleList'],
    encode: identity,
    decode: withHeader<IAuthRoleListResponse>,
  },
  'auth.roles.grantPermission': {
    rpc: ['Auth', 'roleGrantPermission'],
    encode: ({ name, permission }) => ({ name, perm: encodePermission(permission) }),
    decode: withHeader,
  },
  'auth.roles.revokePermission': {
    rpc: ['Auth', 'roleRevokePermission'],
    encode: ({ name, range }) => ({ role: name, ...encodeRange(range) }),
    decode: withHeader,
  },

  // etcd3's protobuf definitions predate the field for the quota.
  'maintenance.status': {
    rpc: ['Maintenance', { path: unaryRpcs.status.path }],
    encode: () => Buffer.alloc(0),
    decode: (message: Uint8Array) => readResponse(message, readMemberStatus),
  },
  'maintenance.alarms': {
    rpc: ['Maintenance', 'alarm'],
    encode: (): IAlarmRequest => ({ action: 'Get', alarm: 'None' }),
    decode: (response: IAlarmResponse) => ({
      ...maybeHeader(response),
      alarms: response.alarms.map(decodeAlarm),
    }),
  },
  'maintenance.disarm': {
    rpc: ['Maintenance', 'alarm'],
    encode: ({ memberId, type }): IAlarmRequest => ({
      action: 'Deactivate',
      memberID: memberId.toString(),
      alarm: type === 'nospace' ? 'Nospace' : 'Corrupt',
    }),
    decode: maybeHeader,
  },
  'maintenance.defragment': { rpc: ['Maintenance', 'defragment'], encode: identity, decode: () => ({}) },
  'maintenance.hash': {
    rpc: ['Maintenance', 'hashKv'],
    encode: ({ revision }) => ({ revision: revision.toString() }),
    decode: ({ header, hash, compact_revision }: IHashKVResponse) => ({
      header: decodeHeader(header),
      hash: Number(hash),
      compactRevision: BigInt(compact_revision),
    }),
  },
  'maintenance.moveLeader': {
    rpc: ['Maintenance', 'moveLeader'],
    encode: ({ targetId }) => ({ targetID: targetId.toString() }),
    decode: () => ({}),
  },
};

function identity<Request>(request: Request): Request {
  return request;
}

function encodeId({ id }: { readonly id: bigint }): { ID: string } {
  return { ID: id.toString() };
}

function encodeRole({ name }: { readonly name: string }): { role: string } {
  return { role: name };
}

/** Decodes a response in which only the header needs conversion. */
function withHeader<Response extends { readonly header: IResponseHeader }>(
  response: Response,
): Omit<Response, 'header'> & { header: Header } {
  return { ...response, header: decodeHeader(response.header) };
}

/**
 * Decodes an optional header. etcd3 types it as required, but etcd before 3.5 omits it from alarm responses.
 */
function maybeHeader({ header }: { readonly header: IResponseHeader | null }): { header?: Header } {
  return header ? { header: decodeHeader(header) } : {};
}

function decodeMembers({ header, members }: IMemberListResponse): MembersResult {
  return { header: decodeHeader(header), members: members.map(decodeMember) };
}

function decodeMember({ ID, name, peerURLs, clientURLs, isLearner }: IMember): ClusterMember {
  return { id: BigInt(ID), name, peerUrls: peerURLs, clientUrls: clientURLs, isLearner };
}

const accesses = {
  Read: 'read',
  Write: 'write',
  Readwrite: 'readwrite',
} as const satisfies Record<IPermission['permType'], Access>;

const permissionTypes = {
  read: 'Read',
  write: 'Write',
  readwrite: 'Readwrite',
} as const satisfies Record<Access, IPermission['permType']>;

function encodePermission({ access, range }: Permission): IPermission {
  const { key, range_end = Buffer.alloc(0) } = encodeRange(range);
  return { permType: permissionTypes[access], key, range_end };
}

function decodePermission({ permType, key, range_end }: IPermission): Permission {
  const range = { key: decodeBytes(key), ...(range_end.length > 0 && { end: decodeBytes(range_end) }) };
  return { access: accesses[permType], range };
}

/** The known alarm types. A newer etcd may add more, which etcd3 returns as numbers. */
const alarmTypes: Readonly<Record<string, AlarmType>> = { Nospace: 'nospace', Corrupt: 'corrupt' };

function decodeAlarm({ memberID, alarm }: IAlarmMember): Alarm {
  return { memberId: BigInt(memberID), type: alarmTypes[alarm] ?? 'unknown' };
}

/** Decodes a missing header as an empty one. `etcd grpc-proxy` omits it from the member list. */
function decodeHeader(header: IResponseHeader | null): Header {
  return {
    clusterId: BigInt(header?.cluster_id ?? 0),
    memberId: BigInt(header?.member_id ?? 0),
    revision: BigInt(header?.revision ?? 0),
    raftTerm: BigInt(header?.raft_term ?? 0),
  };
}

/**
 * Omits `range_end` for a single key, because etcd interprets an empty value as "all keys from this one on".
 */
function encodeRange({ key, end }: KeyRange): { key: Buffer; range_end?: Buffer } {
  return end?.length ? { key: toBuffer(key), range_end: toBuffer(end) } : { key: toBuffer(key) };
}

/**
 * Copies the bytes. etcd3 returns a view of the whole message, so even a small key would keep the message in
 * memory.
 */
function decodeBytes(bytes: Buffer): Uint8Array {
  return new Uint8Array(bytes);
}
