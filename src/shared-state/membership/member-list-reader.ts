import { equalBytes, toText } from '../../base/bytes.js';
import { countWhile } from '../../base/collections.js';
import { ConclaveError, InvalidValueError } from '../../base/errors.js';
import { allInTurns, mapInTurns } from '../../base/in-turns.js';
import type { Runtime } from '../../base/runtime.js';
import { serializable } from '../../base/serializable.js';
import { readContent, readTicket } from '../../core/wait-queue/ticket-value.js';
import { compareTickets } from '../../core/wait-queue/wait-queue.js';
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

type Difference<Value> = Record<'joined' | 'updated' | 'left', Member<Value>[]>;

/**
 * Maintains the member list of a group from its tickets. A change decodes and compares only the ids that it
 * affects. Calls must not overlap.
 */
export class MemberListReader<Value> {
  readonly #runtime: Runtime;
  readonly #layout: GroupLayout;
  readonly #values: MemberCodec;
  /** The tickets of each id, by key. The oldest is the member, and the others are waiting for that id. */
  readonly #tickets = new Map<string, Map<string, KeyValue>>();
  readonly #entries = new Map<string, Entry<Value>>();
  readonly #members: Member<Value>[] = [];
  readonly #unreadable: UnreadableMember[] = [];

  constructor(runtime: Runtime, layout: GroupLayout, values: MemberCodec) {
    this.#runtime = runtime;
    this.#layout = layout;
    this.#values = values;
  }

  /** Replaces all tickets with the result of a read. */
  async reset(revision: bigint, kvs: Iterable<KeyValue>): Promise<GroupChange<Value>> {
    this.#tickets.clear();
    const ids = await mapInTurns(this.#runtime, kvs, (kv) => this.#record('put', kv));
    return this.#refresh(revision, ids.concat([...this.#entries.keys()]));
  }

  /** Applies the events of one revision. */
  async apply(revision: bigint, events: readonly StoreEvent[]): Promise<GroupChange<Value>> {
    const ids = await mapInTurns(this.#runtime, events, ({ type, kv }) => this.#record(type, kv));
    return this.#refresh(revision, ids);
  }

  /** @returns the id of the ticket, or undefined if the key is not a ticket */
  #record(type: StoreEvent['type'], kv: KeyValue): string | undefined {
    const key = toText(kv.key);
    const id = this.#layout.idIn(key);
    if (id === undefined) return undefined;
    const tickets = this.#tickets.getOrInsertComputed(id, () => new Map());
    if (type === 'put') tickets.set(key, kv);
    else tickets.delete(key);
    if (tickets.size === 0) this.#tickets.delete(id);
    return id;
  }

  /** Brings the entries of these ids up to date. */
  async #refresh(revision: bigint, ids: readonly (string | undefined)[]): Promise<GroupChange<Value>> {
    const difference: Difference<Value> = { joined: [], updated: [], left: [] };
    await allInTurns(this.#runtime, new Set(ids), async (id) => {
      if (id !== undefined) await this.#refreshEntry(id, difference);
    });
    return serializable({
      revision,
      members: this.#members.slice(),
      unreadable: this.#unreadable.slice(),
      ...difference,
    });
  }

  async #refreshEntry(id: string, { joined, updated, left }: Difference<Value>): Promise<void> {
    const before = this.#entries.get(id);
    const [oldest] = [...(this.#tickets.get(id)?.values() ?? [])].sort(compareTickets);
    if (isSameVersion(before?.ticket, oldest)) return;
    const after = oldest && (await this.#readEntry(id, oldest));
    if (after) this.#entries.set(id, after);
    else this.#entries.delete(id);
    remove(this.#members, before?.member);
    insert(this.#members, after?.member);
    remove(this.#unreadable, before?.unreadable);
    insert(this.#unreadable, after?.unreadable);
    // A ticket key is never reused. If one member replaced another under the same id, one left and one joined.
    if (before?.member?.key === after?.member?.key) insert(updated, after?.member);
    else {
      insert(left, before?.member);
      insert(joined, after?.member);
    }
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
    ? compareTickets(one, other) === 0 &&
        one.modRevision === other.modRevision &&
        equalBytes(one.value, other.value)
    : one === other;
}

/** An item of a list that is sorted oldest first. */
type Listed = Pick<Member, 'fencingToken' | 'key'>;

function insert<T extends Listed>(list: T[], item: T | undefined): void {
  if (item) list.splice(countOlder(list, item), 0, item);
}

function remove(list: Listed[], item: Listed | undefined): void {
  if (item) list.splice(countOlder(list, item), 1);
}

function countOlder(list: readonly Listed[], { fencingToken, key }: Listed): number {
  return countWhile(list, (other) =>
    other.fencingToken === fencingToken ? other.key < key : other.fencingToken < fencingToken,
  );
}
