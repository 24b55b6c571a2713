import { toText } from '../base/bytes.js';
import { type Place, placeName } from '../base/keys.js';
import { checkNumber } from '../base/numbers.js';
import { checkOptions, type WaitOptions } from '../base/wait.js';
import { get, prefix } from '../store/model/operations.js';
import type { KeyValue } from '../store/model/results.js';
import { Acquirer } from '../hold/acquirer.js';
import type { Connection } from '../hold/client-context.js';
import { handledOnClose } from '../hold/handled-on-close.js';
import { observe } from '../hold/observe.js';
import type { Line } from '../line/line.js';
import { lineOf } from '../line/line-kinds.js';
import { readTicket, type TicketInfo } from '../line/ticket-value.js';
import { type CandidateFormat, candidateSpec, checkValue, namedFormat, pathFormat } from './candidacy.js';
import { lead, type LeadOptions } from './lead.js';
import { Leadership } from './leadership.js';

export interface CampaignOptions extends WaitOptions {
  /**
   * Waiting candidates of lower priority let this one pass; a leader does not. Any number. Not with `{ path }`: other programs
   * would not give way.
   * @default 0
   */
  readonly priority?: number;
}

/** The leader, as others see it. */
export interface Leader {
  /** As given to `campaign`, or last proclaimed. */
  readonly value: string;
  /** Larger than that of every earlier leader. */
  readonly fencingToken: bigint;
  readonly key: string;
}

/** A candidate of an election. The first one is the leader. */
export interface Candidate extends TicketInfo {
  readonly value: string;
  readonly priority?: number;
}

export interface Observation {
  /** undefined: nobody leads. */
  readonly leader: Leader | undefined;
  /** The revision of the store since which this is so. */
  readonly revision: bigint;
}

/**
 * Leader election: processes campaign under the same name, and the oldest candidate leads.
 *
 * Guarantees:
 * - At any revision of the store there is at most one leader, and its lease has not run out. If a candidate loses its session
 *   while it waits, `campaign` rejects, and it never becomes the leader (unlike with Go's `concurrency.Election`).
 * - First come, first served, except for candidates that let others pass (`priority`, `transferTo`).
 * - Every leader's `fencingToken` is larger than that of all before it.
 * - `observe` reports every leader, and every time without one, in order.
 *
 * Not guaranteed: that an old leader has noticed its loss. It may be paused, and wake up when another one leads. Guard writes
 * to the store with `leadership.guard()`, and writes elsewhere with `leadership.fencingToken`. After a crash, the next
 * candidate leads once the lease has run out: after TTL + election of an etcd leader + TTL at the latest.
 *
 * This is the recipe of etcd's Go client (`concurrency.Election`). With `{ path }` it also uses the same keys.
 */
export class Election {
  readonly #connection: Connection;
  readonly #line: Line;
  readonly #format: CandidateFormat;
  readonly #acquirer: Acquirer;

  /** @internal No I/O. @throws TypeError, RangeError for a bad name */
  constructor(connection: Connection, place: Place) {
    this.#connection = connection;
    this.#line = lineOf(connection.namespace, 'election', place);
    this.#format = typeof place === 'string' ? namedFormat : pathFormat;
    this.#acquirer = new Acquirer(connection, {
      lines: [this.#line],
      title: this.#line.title,
      lock: { kind: 'election', name: placeName(place) },
    });
  }

  /**
   * Enters the election and waits until this process leads. One round trip if there is no other candidate. Otherwise one round
   * trip and a watch, and nothing more when its turn comes.
   *
   * When this rejects, the candidate has left the election. If that is in doubt, it is settled in the background, at the
   * latest when the session ends.
   *
   * @param value what observers see
   * @throws WaitTimeoutError naming the leader; the signal's own reason; SessionLostError; ClosedError; AlreadyHeldError in a
   * callback that runs under this leadership; ConflictError if somebody removed the ticket; AuthError; ResourceExhaustedError
   * if the store is over its quota
   */
  async campaign(value: string, options: CampaignOptions = {}): Promise<Leadership> {
    checkOptions(options, ['priority', 'timeoutMs', 'signal'], `${this.#line.title}: campaign`);
    const { priority, ...wait } = options;
    const fields = {
      value: checkValue(value),
      ...(priority !== undefined && { priority: this.#checkPriority(priority) }),
    };
    const spec = candidateSpec(this.#format, fields);
    return this.#acquirer.acquire(spec, wait, (grant) => new Leadership(grant, this.#format, fields));
  }

  /**
   * Runs `work` whenever this process leads, until `signal` aborts. Campaigns again after a loss, and after `work` has
   * returned. Never runs `work` twice at a time, and resigns only when it has ended.
   *
   * When `signal` aborts, `leadership.signal` does, with the same reason, while this process still leads. This resolves when
   * `work` has ended, or after `drainTimeoutMs`. If `work` still runs then, the leadership is released when it ends.
   *
   * @throws the error of `work`, unless there is an `onError`; ClosedError (not an unhandled rejection if the call is not awaited);
   * AuthError; SessionLostError on a Conclave that has only one session
   */
  lead(work: (leadership: Leadership) => unknown, options: LeadOptions = {}): Promise<void> {
    const campaign = (value: string, wait: CampaignOptions): Promise<Leadership> =>
      this.campaign(value, wait);
    const leading = lead(this.#connection, { title: this.#line.title, campaign }, work, options);
    return handledOnClose(this.#connection, leading);
  }

  /**
   * The current leader: the first in line. One read. A crashed leader counts until its lease has run out. With priorities, a
   * candidate may be first for a moment and then let a more urgent one pass; it was never told that it leads.
   */
  async leader(): Promise<Leader | undefined> {
    this.#connection.closing.throwIfAborted();
    const oldest = get(prefix(this.#line.prefix), { sort: ['create', 'ascend'], limit: 1 });
    const { kvs } = await this.#connection.store.do(oldest);
    return kvs[0] && this.#leaderOf(kvs[0]);
  }

  /**
   * The leader, then those who wait, in order. One read.
   *
   * @throws ConflictError if a newer version of this library wrote a ticket
   */
  async candidates(): Promise<readonly Candidate[]> {
    const [state] = await this.#acquirer.read();
    return (state?.tickets ?? []).map((ticket) => this.#candidateOf(ticket));
  }

  /**
   * The current leader, then each change: another leader, none (`undefined`), or a new value. Never goes back, never repeats
   * itself and skips nothing, however slow the reader is; only changes that the store compacts before they are reported may be
   * missing. Sees the same leaders as `leader()`. Sends nothing per change, and nothing before the first `next()`. `break`
   * ends it.
   *
   * @throws the signal's reason; ClosedError; AuthError if a permission was withdrawn. Nothing else ends it: while the store
   * is unreachable, it waits.
   */
  async *observe(
    options: { readonly signal?: AbortSignal | undefined } = {},
  ): AsyncGenerator<Observation, void, undefined> {
    const { range, title } = this.#line;
    let last: Observation | undefined;
    for await (const { kvs, revision } of observe(this.#connection, range, options, `${title}: observe`)) {
      const [ticket] = this.#line.stateOf(revision, kvs).tickets;
      const leader = ticket && this.#leaderOf(ticket);
      // A leader also writes messages to the waiting candidates on its ticket. Those are no news for observers.
      const isNews = leader?.key !== last?.leader?.key || leader?.value !== last?.leader?.value;
      if (!last || isNews) yield (last = { leader, revision });
    }
  }

  #candidateOf(ticket: KeyValue): Candidate {
    const value = this.#format.valueOf(ticket);
    const priority = this.#format.priorityOf(ticket);
    const who = this.#format === namedFormat ? readTicket(ticket) : keyOf(ticket);
    return { ...who, value, ...(priority !== undefined && { priority }) };
  }

  #leaderOf(ticket: KeyValue): Leader {
    return { value: this.#format.valueOf(ticket), ...keyOf(ticket) };
  }

  #checkPriority(priority: number): number {
    if (this.#format !== namedFormat) throw new TypeError(`${this.#line.title}: no priority with { path }`);
    checkNumber(priority, 'priority');
    if (!Number.isFinite(priority)) throw new RangeError('priority must be finite');
    return priority;
  }
}

function keyOf({ key, createRevision }: KeyValue): { readonly key: string; readonly fencingToken: bigint } {
  return { key: toText(key), fencingToken: createRevision };
}
