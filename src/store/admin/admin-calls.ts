import type { KeyRange } from '../model/operations.js';
import type { Header } from '../model/results.js';

/** A member of an etcd cluster. */
export interface ClusterMember {
  readonly id: bigint;
  /** The name of the member. Empty until the member has started for the first time. */
  readonly name: string;
  /** The URLs at which other members reach this member. */
  readonly peerUrls: readonly string[];
  /** The URLs that the member advertises to clients. Empty until the member has started. */
  readonly clientUrls: readonly string[];
  /** Whether the member is a learner, which replicates data but does not vote. */
  readonly isLearner: boolean;
}

/** The status that a member reports about itself. */
export interface MemberStatus {
  /** The response header. Its `memberId` identifies the member that responded. */
  readonly header: Header;
  /** The etcd version of the member, for example `3.5.12`. */
  readonly version: string;
  /** The size of the member's database on disk, in bytes. */
  readonly dbSizeBytes: bigint;
  /** The size of the part of the database that is in use, in bytes. `defragment` frees the rest. */
  readonly dbSizeInUseBytes: bigint;
  /**
   * The limit on `dbSizeBytes` (`--quota-backend-bytes`), which is negative if it is disabled. Omitted before
   * etcd 3.6.
   */
  readonly dbSizeQuotaBytes?: bigint;
  /** The member id of the leader, or 0n if this member does not know of a leader. */
  readonly leader: bigint;
  readonly raftTerm: bigint;
  /** The index of the latest Raft entry that a majority has committed. */
  readonly raftIndex: bigint;
  /** The index of the latest Raft entry that this member has applied. */
  readonly raftAppliedIndex: bigint;
  readonly isLearner: boolean;
  /** The problems that etcd reports, including alarms. Empty if there are none. */
  readonly errors: readonly string[];
}

/**
 * The type of an etcd alarm.
 *
 * - `nospace`: a member is over its storage quota. The cluster rejects puts until space is freed and the
 *   alarm is disarmed.
 * - `corrupt`: the members have inconsistent data.
 * - `unknown`: an alarm type that this version of the library does not recognize.
 */
export type AlarmType = 'nospace' | 'corrupt' | 'unknown';

export interface Alarm {
  readonly memberId: bigint;
  readonly type: AlarmType;
}

export type Access = 'read' | 'write' | 'readwrite';

/** A permission that a role grants on a key range. */
export interface Permission {
  readonly access: Access;
  readonly range: KeyRange;
}

export interface StoreHash {
  /** The response header, which identifies the member that responded. */
  readonly header: Header;
  /** The hash of all keys and their history, from `compactRevision` to the requested revision. */
  readonly hash: number;
  readonly compactRevision: bigint;
}

/** The response to a change that returns only a header. */
export interface AdminResult {
  readonly header: Header;
}

/** The members of the cluster. In all membership responses, etcd sets the revision in the header to 0n. */
export interface MembersResult {
  readonly header: Header;
  readonly members: readonly ClusterMember[];
}

/** etcd before 3.5 omits the header from alarm responses. */
type MaybeHeader = Partial<AdminResult>;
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
 * The request and response types of each administration call, keyed by its public method. A response type has
 * no header if etcd does not send one.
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

  'auth.enable': { request: Nothing; response: AdminResult };
  'auth.disable': { request: Nothing; response: AdminResult };
  'auth.status': {
    request: Nothing;
    response: AdminResult & { readonly enabled: boolean; readonly authRevision: bigint };
  };
  /** A user without a password can authenticate only with a client certificate issued for that name. */
  'auth.users.add': { request: Named & { readonly password: string | undefined }; response: AdminResult };
  'auth.users.remove': { request: Named; response: AdminResult };
  'auth.users.get': { request: Named; response: AdminResult & { readonly roles: readonly string[] } };
  'auth.users.list': { request: Nothing; response: AdminResult & { readonly users: readonly string[] } };
  'auth.users.changePassword': { request: Named & { readonly password: string }; response: AdminResult };
  'auth.users.grantRole': { request: UserAndRole; response: AdminResult };
  'auth.users.revokeRole': { request: UserAndRole; response: AdminResult };
  'auth.roles.add': { request: Named; response: AdminResult };
  'auth.roles.remove': { request: Named; response: AdminResult };
  'auth.roles.get': {
    request: Named;
    response: AdminResult & { readonly permissions: readonly Permission[] };
  };
  'auth.roles.list': { request: Nothing; response: AdminResult & { readonly roles: readonly string[] } };
  'auth.roles.grantPermission': {
    request: Named & { readonly permission: Permission };
    response: AdminResult;
  };
  'auth.roles.revokePermission': { request: Named & { readonly range: KeyRange }; response: AdminResult };

  'maintenance.status': { request: Nothing; response: MemberStatus };
  'maintenance.alarms': { request: Nothing; response: MaybeHeader & { readonly alarms: readonly Alarm[] } };
  'maintenance.disarm': {
    request: { readonly memberId: bigint; readonly type: Exclude<AlarmType, 'unknown'> };
    response: MaybeHeader;
  };
  'maintenance.defragment': { request: Nothing; response: object };
  /** Revision 0n means the latest revision. */
  'maintenance.hash': { request: { readonly revision: bigint }; response: StoreHash };
  'maintenance.moveLeader': { request: { readonly targetId: bigint }; response: object };
}

export type AdminMethod = keyof AdminCalls;

/** A chunk of a snapshot. */
export interface SnapshotPiece {
  readonly bytes: Uint8Array;
  /** The number of database bytes that follow this chunk, excluding the trailing checksum. */
  readonly remainingBytes: bigint;
}
