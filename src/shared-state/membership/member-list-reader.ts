import { toText } from '../../base/bytes.js';
import { ConclaveError, InvalidValueError } from '../../base/errors.js';
import { serializable } from '../../base/serializable.js';
import { compareTickets } from '../../core/wait-queue/wait-queue.js';
import { readContent, readTicket } from '../../core/wait-queue/ticket-value.js';
import type { KeyValue, StoreEvent } from '../../store/model/results.js';
import type { GroupLayout } from './group-layout.js';
import type { GroupChange, Member, UnreadableMember } from './member-list.js';
import type { MemberCodec } from './values.js';

/** The oldest ticket of an id, decoded. It has either `member` or `unreadable`. */
interface Entry<Value> {
  readonly ticket: KeyValue;
  readonly member?: Member<Value>;
  readonly unreadable?: UnreadableMember;
}

/**
 * Maintains the member list of a group from its tickets. A change decodes and compares only the ids that it
 * affects. Calls must not overlap.
 */
export class MemberListReader<Value> {
  readonly #layout: GroupLayout;
  readonly #values: MemberCodec;
  /** The tickets of each id, by key. The oldest is the member, and the others are waiting for that id. */
  readonly #tickets = new Map<string, Map<string, KeyValue>>();
  readonly #entries = new Map<string, Entry<Value>>();
  /** The values of `#entries`, oldest first. */
  #sorted: readonly Entry<Value>[] = [];

  constructor(layout: GroupLayout, values: MemberCodec) {
    this.#layout = layout;
    this.#values = values;
  }

  /** Replaces all tickets with the result of a read. */
  reset(revision: bigint, kvs: Iterable<KeyValue>): Promise<GroupChange<Value>> {
    this.#tickets.clear();
    const ids = [...kvs].map((kv) => this.#record('put', kv));
    return this.#refresh(revision, [...this.#entries.keys(), ...ids]);
  }

  /** Applies the events of one revision. */
  apply(revision: bigint, events: readonly StoreEvent[]): Promise<GroupChange<Value>> {
    const ids = events.map(({ type, kv }) => this.#record(type, kv));
    return this.#refresh(revision, ids);
  }

  /** @returns the id of the ticket, or undefined if the key is not a ticket */
  #record(type: StoreEvent['type'], kv: KeyValue): string | undefined {
    const key = toText(kv.key);
    const id = this.#layout.idIn(key);
    if (id === undefined) return undefined;
    const tickets = this.#tickets.get(id) ?? new Map<string, KeyValue>();
    if (type === 'put') tickets.set(key, kv);
    else tickets.delete(key);
    if (tickets.size > 0) this.#tickets.set(id, tickets);
    else this.#tickets.delete(id);
    return id;
  }

  /** Brings the entries of these ids up to date. */
  async #refresh(revision: bigint, ids: readonly (string | undefined)[]): Promise<GroupChange<Value>> {
    const removed = new Set<Entry<Value>>();
    const reading: Promise<Entry<Value>>[] = [];
    for (const id of new Set(ids.filter((each) => each !== undefined))) {
      const known = this.#entries.get(id);
      const [oldest] = [...(this.#tickets.get(id)?.values() ?? [])].sort(compareTickets);
      if (isSameVersion(known?.ticket, oldest)) continue;
      if (known) removed.add(known);
      this.#entries.delete(id);
      if (oldest) reading.push(this.#add(id, oldest));
    }
    const added = (await Promise.all(reading)).sort(byAge);
    this.#sorted = this.#sorted
      .filter((entry) => !removed.has(entry))
      .concat(added)
      .sort(byAge);
    return serializable({
      revision,
      members: membersIn(this.#sorted),
      unreadable: this.#sorted.map(({ unreadable }) => unreadable).filter((each) => each !== undefined),
      ...difference(membersIn([...removed].sort(byAge)), membersIn(added)),
    });
  }

  async #add(id: string, ticket: KeyValue): Promise<Entry<Value>> {
    const entry = await this.#readEntry(id, ticket);
    this.#entries.set(id, entry);
    return entry;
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
      const member = { ...readTicket(ticket), id, value: (await this.#values.read(text, what)) as Value };
      return { ticket, member: serializable(member) };
    } catch (error) {
      if (!(error instanceof ConclaveError)) throw error;
      return { ticket, unreadable: serializable({ id, key, fencingToken: ticket.createRevision, error }) };
    }
  }
}

function isSameVersion(one: KeyValue | undefined, other: KeyValue | undefined): boolean {
  return one && other
    ? compareTickets(one, other) === 0 && one.modRevision === other.modRevision
    : one === other;
}

function byAge(one: Entry<unknown>, other: Entry<unknown>): number {
  return compareTickets(one.ticket, other.ticket);
}

function membersIn<Value>(entries: readonly Entry<Value>[]): Member<Value>[] {
  return entries.map(({ member }) => member).filter((member) => member !== undefined);
}

/**
 * Compares members by ticket key, which is never reused. If one member replaced another under the same id,
 * that is one join and one leave.
 */
function difference<Value>(
  removed: readonly Member<Value>[],
  added: readonly Member<Value>[],
): Pick<GroupChange<Value>, 'joined' | 'updated' | 'left'> {
  const before = new Set(removed.map(identityOf));
  const after = new Set(added.map(identityOf));
  return {
    joined: added.filter((member) => !before.has(identityOf(member))),
    updated: added.filter((member) => before.has(identityOf(member))),
    left: removed.filter((member) => !after.has(identityOf(member))),
  };
}

function identityOf(member: Member<unknown>): string {
  return member.key;
}
