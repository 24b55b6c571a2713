import type { Bytes } from '../../base/bytes.js';
import { noOlderTicket, type Rule, type RuleBySettings } from './rules.js';
import type { Session } from '../session/session.js';
import { encodeTicket, type TicketFields } from './ticket-value.js';

/** Describes a request to a wait queue: the ticket's value and the rule that admits it. */
export interface TicketSpec {
  readonly rule: Rule | RuleBySettings;
  readonly ticketValue: (session: Session) => Bytes;
  /**
   * What a waiting ticket watches. If only the oldest ticket can be admitted, watching the immediate
   * predecessor is enough. The waiter then receives no events about other tickets, and counts the wait queue
   * instead of reading it.
   *
   * @default 'all'
   */
  readonly watches?: 'all' | 'predecessor';
  /**
   * Distinguishes tickets that use the same rule for different purposes.
   *
   * @default the ticket cannot be handed over to a request with another spec
   */
  readonly intent?: string;
  /** The requested mode or weight, for a `LockObserver`. */
  readonly fields?: TicketFields;
}

export function ticketSpec(rule: Rule | RuleBySettings, intent: TicketFields = {}): TicketSpec {
  const fields = { ...intent, rule: rule.id };
  return {
    rule,
    fields,
    intent: JSON.stringify(intent),
    ticketValue: ({ options: { holder, runtime } }) => encodeTicket(holder, runtime.wallNow(), fields),
  };
}

/** Checks whether a ticket created for one spec can be used for the other. */
export function isSameIntent(a: TicketSpec, b: TicketSpec): boolean {
  return a === b || (a.rule === b.rule && a.intent !== undefined && a.intent === b.intent);
}

/** The spec for exclusive access. Used by mutexes, shards and each wait queue of a multi-lock. */
export const exclusive: TicketSpec = { ...ticketSpec(noOlderTicket), watches: 'predecessor' };
