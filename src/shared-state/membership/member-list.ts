import type { ConclaveError } from '../../base/errors.js';
import type { TicketInfo } from '../../core/wait-queue/ticket-value.js';

/** A group member, as seen by other processes. */
export interface Member<Value = string> extends TicketInfo {
  readonly id: string;
  readonly value: Value;
}

/**
 * A member whose value cannot be read, because the schema rejects it or because another application or a
 * newer version of Conclave wrote it.
 */
export interface UnreadableMember {
  readonly id: string;
  readonly key: string;
  readonly fencingToken: bigint;
  readonly error: ConclaveError;
}

/** The members of a group at one etcd revision. */
export interface MemberList<Value = string> {
  readonly revision: bigint;
  /** The members, in the order in which they joined. */
  readonly members: readonly Member<Value>[];
  /** The members whose values cannot be read. Usually empty. */
  readonly unreadable: readonly UnreadableMember[];
}

/** The member list, and the changes since the previous list. */
export interface GroupChange<Value = string> extends MemberList<Value> {
  readonly joined: readonly Member<Value>[];
  /** The members whose values changed, with their new values. */
  readonly updated: readonly Member<Value>[];
  /** The members that left, with their last values. */
  readonly left: readonly Member<Value>[];
}
