import type { Wait } from '../base/wait.js';
import type { ClientContext } from '../hold/client-context.js';
import { Line, type LineSpec } from '../line/line.js';
import { noOlderTicket } from '../line/rules.js';
import type { Ticket, TicketRequest } from '../line/ticket.js';
import { ticketSpec } from '../line/ticket-spec.js';
import type { TicketFields } from '../line/ticket-value.js';
import type { Session } from '../session/session.js';
import type { Op } from '../store/model/operations.js';
import type { BarrierKeys } from './barrier-keys.js';
import { type BarrierState, barrierStateOf } from './barrier-state.js';
import { type Decision, untilDecided } from './decision.js';
import { unneededKeys } from './unneeded-keys.js';

export interface BarrierLineSpec extends Pick<LineSpec, 'opsToEnter'> {
  /** The key prefix of the tickets in this wait queue. */
  readonly ticketPrefix: string;
  /**
   * Returns the operations to commit together with the deletion of a ticket.
   *
   * @param barrier the last observed state
   */
  readonly opsToLeave: (ticketKey: string, line: Line, barrier: BarrierState | undefined) => readonly Op[];
}

/**
 * Tracks which party reads all of a barrier's keys on arrival. There is one such party per connection and
 * barrier. Parties that arrive while it waits get the state from its `LineView`. If each party did its own
 * read, 1,000 parties in one process would read 1,000 tickets each.
 */
const readers = new WeakMap<ClientContext, Map<string, BarrierLine>>();

/**
 * A barrier's wait queue, as used by one ticket. A barrier has one wait queue for all arriving parties, and
 * each round has a separate wait queue for parties that are leaving.
 */
export class BarrierLine {
  readonly #connection: ClientContext;
  readonly #keys: BarrierKeys;
  readonly #line: Line;
  #lastState: BarrierState | undefined;

  constructor(connection: ClientContext, keys: BarrierKeys, { opsToLeave, ...spec }: BarrierLineSpec) {
    this.#connection = connection;
    this.#keys = keys;
    this.#line = new Line({
      prefix: keys.prefix,
      ...spec,
      title: keys.title,
      opsToLeave: (ticketKey) => [
        ...(this.#lastState ? unneededKeys(keys, this.#lastState, ticketKey) : []),
        ...opsToLeave(ticketKey, this.#line, this.#lastState),
      ],
    });
  }

  /**
   * Builds the ticket request. The caller must call `end` afterward.
   *
   * @param fields the content of the ticket
   */
  request(session: Session, fields: TicketFields, { immediate }: Wait): TicketRequest {
    const { title, prefix } = this.#keys;
    // The rule has no effect here, because a party continues only once the round's outcome (tripped or
    // broken) is stored in etcd.
    const spec = ticketSpec(noOlderTicket, fields);
    if (!immediate && !this.#readers.has(prefix)) this.#readers.set(prefix, this);
    const reads = immediate || this.#isReader ? 'line' : 'place';
    return { lines: [this.#line], title, session, spec, views: this.#connection.views, reads };
  }

  /** Waits until the parties have agreed on the round's outcome. See `untilDecided` in decision.ts. */
  untilDecided<Result>(ticket: Ticket, decision: Decision<Result>, wait: Wait): Promise<Result> {
    return untilDecided(ticket, decision, wait, {
      stateOf: (state) => (this.#lastState = barrierStateOf(this.#keys, state)),
      onDecided: () => this.end(),
    });
  }

  /** Marks this party as having stopped waiting. Idempotent. */
  end(): void {
    if (this.#isReader) this.#readers.delete(this.#keys.prefix);
  }

  get #isReader(): boolean {
    return this.#readers.get(this.#keys.prefix) === this;
  }

  get #readers(): Map<string, BarrierLine> {
    const known = readers.get(this.#connection) ?? new Map<string, BarrierLine>();
    readers.set(this.#connection, known);
    return known;
  }
}
