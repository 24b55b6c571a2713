import type { KeyRange } from '../model/operations.js';
import type { Header } from '../model/results.js';

/** A member of the cluster. */
export interface ClusterMember {
  readonly id: bigint;
  /** Empty until the member has started for the first time. */
  readonly name: string;
  /** Where the other members reach it. */
  readonly peerUrls: readonly string[];
  /** Where clients reach it, as it advertises itself; empty until it has started. */
  readonly clientUrls: readonly string[];
  /** It copies the data of the others, and has no vote. */
  readonly isLearner: boolean;
}

/** What one member knows of itself. */
export interface MemberStatus {
  /** Of the member that has answered: `memberId` names it. */
  readonly header: Header;
  /** Of the server, for example `3.5.12`. */
  readonly version: string;
  /** Size of its database on disk, bytes. */
  readonly dbSizeBytes: bigint;
  /** How much of that is in use, bytes: `defragment` frees the rest. */
  readonly dbSizeInUseBytes: bigint;
  /** Member id of the leader; 0n if this member knows none. */
  readonly leader: bigint;
  readonly raftTerm: bigint;
  /** The newest entry that a majority has. */
  readonly raftIndex: bigint;
  /** The newest entry that this member has carried out. */
  readonly raftAppliedIndex: bigint;
  readonly isLearner: boolean;
  /** Problems in etcd's own words, alarms among them; empty if there are none. */
  readonly errors: readonly string[];
}

/**
 * - `nospace`: a member is over its space quota; the cluster takes no puts until there is space and this is disarmed
 * - `corrupt`: the members do not have the same data
 * - `unknown`: one that this version of the library has no word for
 */
export type AlarmType = 'nospace' | 'corrupt' | 'unknown';

export interface Alarm {
  readonly memberId: bigint;
  readonly type: AlarmType;
}

export type Access = 'read' | 'write' | 'readwrite';

/** What a role allows. */
export interface Permission {
  readonly access: Access;
  readonly range: KeyRange;
}

export interface StoreHash {
  /** Of the member that has answered. */
  readonly header: Header;
  /** Of all keys and their history from `compactRevision` to the revision that was asked for. */
  readonly hash: number;
  readonly compactRevision: bigint;
}

/** The answer of a change that has nothing to tell but that it is done. @inline */
export interface Done {
  readonly header: Header;
}

/** All members. In all answers about members etcd leaves the header's revision 0n. */
export interface MembersResult {
  readonly header: Header;
  readonly members: readonly ClusterMember[];
}

/** Before 3.5 etcd leaves out the header of what it answers about alarms. */
type MaybeHeader = Partial<Done>;
type Nothing = Readonly<Record<string, never>>;
interface OfMember {
  readonly id: bigint;
}
interface Named {
  readonly name: string;
}
interface UserAndRole extends Named {
  readonly role: string;
}

/**
 * Every call that administers a cluster, by the public method that makes it: what is sent, and what is answered. Where etcd
 * answers without a header, there is none.
 */
export interface AdminCalls {
  'cluster.list': { request: { readonly linearizable: boolean }; response: MembersResult };
  'cluster.add': {
    request: { readonly peerUrls: readonly string[]; readonly isLearner: boolean };
    response: MembersResult & { readonly member: ClusterMember };
  };
  'cluster.promote': { request: OfMember; response: MembersResult };
  'cluster.update': { request: OfMember & { readonly peerUrls: readonly string[] }; response: MembersResult };
  'cluster.remove': { request: OfMember; response: MembersResult };

  'auth.enable': { request: Nothing; response: Done };
  'auth.disable': { request: Nothing; response: Done };
  'auth.status': {
    request: Nothing;
    response: Done & { readonly enabled: boolean; readonly authRevision: bigint };
  };
  /** A user without a password can only log in with a certificate of that name. */
  'auth.users.add': { request: Named & { readonly password: string | undefined }; response: Done };
  'auth.users.remove': { request: Named; response: Done };
  'auth.users.get': { request: Named; response: Done & { readonly roles: readonly string[] } };
  'auth.users.list': { request: Nothing; response: Done & { readonly users: readonly string[] } };
  'auth.users.changePassword': { request: Named & { readonly password: string }; response: Done };
  'auth.users.grantRole': { request: UserAndRole; response: Done };
  'auth.users.revokeRole': { request: UserAndRole; response: Done };
  'auth.roles.add': { request: Named; response: Done };
  'auth.roles.remove': { request: Named; response: Done };
  'auth.roles.get': { request: Named; response: Done & { readonly permissions: readonly Permission[] } };
  'auth.roles.list': { request: Nothing; response: Done & { readonly roles: readonly string[] } };
  'auth.roles.grantPermission': { request: Named & { readonly permission: Permission }; response: Done };
  'auth.roles.revokePermission': { request: Named & { readonly range: KeyRange }; response: Done };

  'maintenance.status': { request: Nothing; response: MemberStatus };
  'maintenance.alarms': { request: Nothing; response: MaybeHeader & { readonly alarms: readonly Alarm[] } };
  'maintenance.disarm': {
    request: { readonly memberId: bigint; readonly type: Exclude<AlarmType, 'unknown'> };
    response: MaybeHeader;
  };
  'maintenance.defragment': { request: Nothing; response: object };
  /** Revision 0n means the latest one. */
  'maintenance.hash': { request: { readonly revision: bigint }; response: StoreHash };
  'maintenance.moveLeader': { request: { readonly targetId: bigint }; response: object };
}

export type AdminMethod = keyof AdminCalls;

/** A piece of a snapshot. */
export interface SnapshotPiece {
  readonly bytes: Uint8Array;
  /** How many bytes of the database follow; the checksum that comes after them is not counted. */
  readonly remainingBytes: bigint;
}
