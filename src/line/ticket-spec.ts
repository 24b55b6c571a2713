import type { Bytes } from '../base/bytes.js';
import type { KeyValue } from '../store/model/results.js';
import { noOlderTicket, type Rule, type RuleBySettings } from './rules.js';
import type { Session } from '../session/session.js';
import { encodeTicket, type TicketFields } from './ticket-value.js';

/** What somebody wants of a line: what is written on the ticket, and when it may pass. */
export interface TicketSpec {
  readonly rule: Rule | RuleBySettings;
  readonly ticketValue: (session: Session) => Bytes;
  /**
   * What a ticket follows while it waits. Where the oldest alone may pass, the one right before it is enough: then nobody is
   * told of what others do, and the line is counted where it would be read.
   * @default 'line'
   */
  readonly follows?: 'line' | 'predecessor';
  /** Tells apart what tickets under the same rule are for. @default it cannot be told: none can stand for another */
  readonly wish?: string;
  /**
   * Whether to go to the end of the line, so that a ticket behind this one comes first. Voluntary, and never part of a rule:
   * no guarantee may depend on it.
   */
  readonly yields?: (line: Neighbours) => boolean;
}

/** What a ticket that waits sees of its line. */
export interface Neighbours {
  readonly older: readonly KeyValue[];
  readonly mine: KeyValue;
  readonly younger: readonly KeyValue[];
}

export function ticketSpec(rule: Rule | RuleBySettings, wish: TicketFields = {}): TicketSpec {
  return {
    rule,
    wish: JSON.stringify(wish),
    ticketValue: ({ options: { holder, runtime } }) => encodeTicket(holder, runtime.wallNow(), wish),
  };
}

/** Whether a ticket taken for one of them will do for the other. */
export function isSameWish(a: TicketSpec, b: TicketSpec): boolean {
  return a === b || (a.rule === b.rule && a.wish !== undefined && a.wish === b.wish);
}

/** To be alone: what holds a mutex, each line of a multi-lock, a shard. */
export const exclusive: TicketSpec = { ...ticketSpec(noOlderTicket), follows: 'predecessor' };
