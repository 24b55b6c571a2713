import { checkWholeNumber } from '../base/numbers.js';
import { checkSchema, type InputOf, type OutputOf, type StandardSchema } from '../base/schema.js';
import { checkOptions, Wait, type WaitOptions } from '../base/wait.js';
import { Acquirer } from '../hold/acquirer.js';
import type { Connection } from '../hold/client-context.js';
import { mirror } from '../store/read/mirror.js';
import { MemberTicketValue } from './member-ticket-value.js';
import { GroupLayout } from './group-layout.js';
import { Membership } from './membership.js';
import { Registration } from './registration.js';
import { changeOf, type GroupChange, type MemberList, MemberListReader } from './member-list.js';
import { Shards } from './shards.js';
import { ShardsLayout } from './shards-layout.js';
import { Values } from './values.js';

const maxShards = 100_000;

export interface GroupOptions<Schema extends StandardSchema = StandardSchema> {
  /**
   * Checks the values of the members, which are then stored as JSON: any Standard Schema (zod, valibot, arktype...).
   * @default none: values are text
   */
  readonly schema?: Schema;
}

export interface JoinOptions extends WaitOptions {
  /** The id of the member. Only one member has it at a time. @default a new, unique one */
  readonly id?: string;
}

/**
 * Group membership: processes join with a value (their address, what they can do), and others read and watch the list of
 * members.
 *
 * Guarantees:
 * - At any revision of the store, an id belongs to one member at most.
 * - A crashed member is gone once its lease has run out. A live member that loses its session registers again by itself.
 * - `watch` reports every change, in order, one whole revision at a time. After a compaction it may skip changes and go on
 *   with the current members. It never makes one up: the changes always add up to the list of members.
 *
 * Not guaranteed: that a listed member is alive at this moment. It may have crashed up to a TTL ago; if etcd has elected a
 * new leader since, up to TTL + election + TTL ago.
 *
 * This is Curator's `GroupMember`, built on tickets: each id has a line, and the oldest ticket in it is the member.
 *
 * @typeParam T what the values are, as in `Group<Address>`; or the schema that checks them
 */
export class Group<T = StandardSchema<string>> {
  readonly #connection: Connection;
  readonly #layout: GroupLayout;
  readonly #values: Values;

  /** @internal No I/O. @throws TypeError, RangeError for a bad name or option */
  constructor(connection: Connection, name: string, options: GroupOptions) {
    this.#connection = connection;
    this.#layout = new GroupLayout(connection.namespace, name);
    checkOptions(options, ['schema'], this.#layout.title);
    const { schema } = options;
    this.#values = new Values(schema && checkSchema(schema, `${this.#layout.title}: schema`));
  }

  /**
   * Becomes a member until it leaves. One round trip. If the id is taken, waits until that member is gone. After a crash and
   * a restart, that is when the old lease has run out.
   *
   * @throws InvalidValueError if the schema refuses the value; TypeError, RangeError for bad arguments: nothing was sent
   * @throws WaitTimeoutError naming the member that has the id; the signal's reason; SessionLostError; ClosedError; AuthError;
   * ResourceExhaustedError if the store is over its quota
   */
  async join(value: InputOf<T>, options: JoinOptions = {}): Promise<Membership<T>> {
    const { title } = this.#layout;
    checkOptions(options, ['id', 'timeoutMs', 'signal'], `${title}: join`);
    const connection = this.#connection;
    const { id = connection.runtime.id().toString(16), ...wait } = options;
    const line = this.#layout.lineOf(id);
    const checking = Wait.start(connection.runtime, wait, `${line.title}: join`);
    checking.endsWith(connection.closing);
    // A schema may take long, or never settle.
    const text = await checking
      .race(this.#values.write(value, `the value of ${line.title}`))
      .finally(() => checking.end());
    const ticketValue = new MemberTicketValue(connection, text);
    const acquirer = new Acquirer(connection, { lines: [line], title: line.title });
    const acquire = (until: WaitOptions): Promise<Registration> =>
      acquirer.acquire(ticketValue.spec, until, (grant) => new Registration(grant, ticketValue));
    const parts = { connection, id, title: line.title, values: this.#values, ticketValue, acquire };
    const { timeoutMs } = wait;
    const left = timeoutMs === undefined ? {} : { timeoutMs: Math.max(0, timeoutMs - checking.waitedMs()) };
    return new Membership(parts, await acquire({ ...wait, ...left }));
  }

  /** The current members. One read. @throws ClosedError; UnavailableError; AuthError */
  async members(): Promise<MemberList<OutputOf<T>>> {
    this.#connection.closing.throwIfAborted();
    const line = this.#layout.all();
    const { header, kvs } = await this.#connection.store.get(line.range);
    return this.#reader().read(line.stateOf(header.revision, kvs));
  }

  /**
   * The current members, all of them as `joined`, and then each change. Never goes back and never repeats a change, however
   * slow the reader is. Sends one read and one watch, nothing per change, and nothing before the first `next()`. `break`
   * ends it.
   *
   * @throws the signal's reason; ClosedError; AuthError if a permission was withdrawn. Nothing else ends it: while the store
   * is unreachable, it waits.
   */
  async *watch(
    options: { readonly signal?: AbortSignal | undefined } = {},
  ): AsyncGenerator<GroupChange<OutputOf<T>>, void, undefined> {
    checkOptions(options, ['signal'], `${this.#layout.title}: watch`);
    const reader = this.#reader();
    const line = this.#layout.all();
    let last: MemberList<OutputOf<T>> | undefined;
    const wait = Wait.start(this.#connection.runtime, options, `${this.#layout.title}: watch`);
    wait.endsWith(this.#connection.closing);
    try {
      const { signal } = wait;
      for await (const { revision, kvs } of mirror(this.#connection.store, line.range, { signal })) {
        const now = await wait.race(reader.read(line.stateOf(revision, kvs))); // a schema may never settle
        const change = changeOf(last, now);
        const isFirst = last === undefined;
        last = now;
        if (isFirst || change.joined.length + change.updated.length + change.left.length > 0) yield change;
      }
    } finally {
      wait.end();
    }
  }

  /**
   * Divides work among the members. All that take part must name the same number of shards. No I/O.
   *
   * @param count the number of shards, up to 100,000
   * @throws TypeError, RangeError for a bad number
   */
  shards(count: number): Shards<Membership<T>> {
    const { title } = this.#layout;
    const connection = this.#connection;
    checkWholeNumber(count, `${title}: the number of shards`, { max: maxShards });
    const layout = new ShardsLayout(connection.namespace, this.#layout, count);
    return new Shards(connection, layout, async (signal) => {
      if (!this.#values.areText)
        throw new TypeError(`${title}: the group has a schema, so run needs { member }: join first`);
      return this.join('', { signal });
    });
  }

  #reader(): MemberListReader<OutputOf<T>> {
    return new MemberListReader(this.#layout, this.#values);
  }
}
