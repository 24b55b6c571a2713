import { toText } from '../base/bytes.js';
import { ConclaveError, InvalidValueError } from '../base/errors.js';
import type { LineState } from '../line/line.js';
import { readContent, readTicket, type TicketInfo } from '../line/ticket-value.js';
import type { KeyValue } from '../store/model/results.js';
import type { GroupLayout } from './group-layout.js';
import type { Values } from './values.js';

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

type Entry<Value> = { readonly member: Member<Value> } | { readonly unreadable: UnreadableMember };

interface CachedEntry<Value> {
  readonly key: string;
  readonly modRevision: bigint;
  readonly entry: Promise<Entry<Value>>;
}

/** Converts the tickets of a group to member lists. Decodes only the tickets that changed. */
export class MemberListReader<Value> {
  readonly #layout: GroupLayout;
  readonly #values: Values;
  /** The entries of the previous list, by key. */
  #entries = new Map<string, CachedEntry<Value>>();

  constructor(layout: GroupLayout, values: Values) {
    this.#layout = layout;
    this.#values = values;
  }

  async read({ revision, tickets }: LineState): Promise<MemberList<Value>> {
    const known = [...this.#oldest(tickets)].map(([id, ticket]) => this.#entryOf(id, ticket));
    this.#entries = new Map(known.map((each) => [each.key, each]));
    const entries = await Promise.all(known.map(({ entry }) => entry));
    return {
      revision,
      members: entries.flatMap((entry) => ('member' in entry ? [entry.member] : [])),
      unreadable: entries.flatMap((entry) => ('unreadable' in entry ? [entry.unreadable] : [])),
    };
  }

  /** Returns the oldest ticket of each id, which is the member. The other tickets are waiting for that id. */
  #oldest(tickets: readonly KeyValue[]): Map<string, KeyValue> {
    const oldest = new Map<string, KeyValue>();
    for (const ticket of tickets) {
      const id = this.#layout.idIn(toText(ticket.key));
      if (id !== undefined && !oldest.has(id)) oldest.set(id, ticket);
    }
    return oldest;
  }

  /** Returns the cached entry for an unchanged ticket, even if the whole group was re-read. */
  #entryOf(id: string, ticket: KeyValue): CachedEntry<Value> {
    const { modRevision } = ticket;
    const key = toText(ticket.key);
    const known = this.#entries.get(key);
    if (known?.modRevision === modRevision) return known;
    return { key, modRevision, entry: this.#readEntry(id, ticket) };
  }

  async #readEntry(id: string, ticket: KeyValue): Promise<Entry<Value>> {
    const key = toText(ticket.key);
    try {
      const text = readContent(ticket)?.value;
      const what = `the value of ${key}`;
      if (text === undefined) {
        const issue = { message: 'written by another application' };
        throw new InvalidValueError(`${what} is not valid: ${issue.message}`, [issue]);
      }
      return { member: { ...readTicket(ticket), id, value: (await this.#values.read(text, what)) as Value } };
    } catch (error) {
      if (!(error instanceof ConclaveError)) throw error;
      return { unreadable: { id, key, fencingToken: ticket.createRevision, error } };
    }
  }
}

/**
 * Computes the changes between two lists. If one member replaced another under the same id, it reports one
 * join and one leave.
 */
export function changeOf<Value>(
  before: MemberList<Value> | undefined,
  now: MemberList<Value>,
): GroupChange<Value> {
  const old = byKey(before?.members ?? []);
  const present = byKey(now.members);
  return {
    ...now,
    joined: now.members.filter(({ key }) => !old.has(key)),
    updated: now.members.filter((member) => {
      const last = old.get(member.key);
      return last !== undefined && last !== member;
    }),
    left: [...old.values()].filter(({ key }) => !present.has(key)),
  };
}

/** Indexes members by ticket key, which is never reused. */
function byKey<Value>(members: readonly Member<Value>[]): Map<string, Member<Value>> {
  return new Map(members.map((member) => [member.key, member]));
}
