import type { Wait } from '../base/wait.js';
import type { Connection } from '../hold/client-context.js';
import { Line } from '../line/line.js';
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

export interface BarrierLineSpec {
  /** The prefix of its tickets. */
  readonly ticketPrefix: string;
  /** Operations that go with the removal of a ticket. @param barrier as it was seen last */
  readonly opsToLeave: (ticketKey: string, line: Line, barrier: BarrierState | undefined) => readonly Op[];
}

/**
 * By connection and barrier: the party that reads the barrier as it comes. Those who come while it waits are shown what its view
 * shows. Rejected: each reads for itself. A thousand parties of one process would read a thousand tickets each.
 */
const readers = new WeakMap<Connection, Map<string, BarrierLine>>();

/** A line of a barrier, used for one ticket. All parties arrive in one line; those of each round leave in another. */
export class BarrierLine {
  readonly #connection: Connection;
  readonly #keys: BarrierKeys;
  readonly #line: Line;
  #seen: BarrierState | undefined;

  constructor(connection: Connection, keys: BarrierKeys, { ticketPrefix, opsToLeave }: BarrierLineSpec) {
    this.#connection = connection;
    this.#keys = keys;
    this.#line = new Line({
      prefix: keys.prefix,
      ticketPrefix,
      title: keys.title,
      opsToLeave: (ticketKey) => [
        ...(this.#seen ? unneededKeys(keys, this.#seen, ticketKey) : []),
        ...opsToLeave(ticketKey, this.#line, this.#seen),
      ],
    });
  }

  /** `end` has to follow. @param fields the content of the ticket */
  request(session: Session, fields: TicketFields, { immediate }: Wait): TicketRequest {
    const { title, prefix } = this.#keys;
    // The rule has no effect: what becomes of a ticket is decided by the outcome that is written.
    const spec = ticketSpec(noOlderTicket, fields);
    if (!immediate && !this.#readers.has(prefix)) this.#readers.set(prefix, this);
    const reads = immediate || this.#isReader ? 'line' : 'place';
    return { lines: [this.#line], title, session, spec, views: this.#connection.views, reads };
  }

  /** See `untilDecided`. */
  untilDecided<Result>(ticket: Ticket, decision: Decision<Result>, wait: Wait): Promise<Result> {
    return untilDecided(ticket, decision, wait, {
      stateOf: (state) => (this.#seen = barrierStateOf(this.#keys, state)),
      onDecided: () => this.end(),
    });
  }

  /** It waits no more. Idempotent. */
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
