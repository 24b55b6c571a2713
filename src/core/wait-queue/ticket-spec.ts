import type { Bytes } from '../../base/bytes.js';
import type { Session } from '../session/session.js';
import { noOlderTicket, type Rule, type RuleBySettings } from './rules.js';
import { encodeTicket, type TicketFields } from './ticket-value.js';

/** What a caller requests from a wait queue. */
export interface TicketSpec {
  /** The rule that admits the ticket. */
  readonly rule: Rule | RuleBySettings;
  /**
   * What a waiting ticket watches. If only the oldest ticket can be admitted, watching the immediate
   * predecessor is enough. The waiter then receives no events about other tickets, and counts the wait queue
   * instead of reading it.
   *
   * @default 'all'
   */
  readonly watches?: 'all' | 'predecessor';
  /** The fields of the ticket's value, such as the mode or weight. */
  readonly fields: TicketFields;
  /**
   * Replaces the standard value, for a candidate, a group member or a worker. Their values have another format, or
   * change until the ticket is written. `mayInherit` does not compare it, so callers that queue locally must be
   * able to use each other's values. The specs of locks are plain data, and omit it.
   */
  readonly encode?: (session: Session) => Bytes;
}

/** The spec for exclusive access. Used by mutexes, shards and each wait queue of a multi-lock. */
export const exclusive: TicketSpec = { rule: noOlderTicket, watches: 'predecessor', fields: {} };

/** Returns a spec with more or other fields. */
export function withSpecFields(spec: TicketSpec, fields: TicketFields): TicketSpec {
  return { ...spec, fields: { ...spec.fields, ...fields } };
}

/** Returns the value of a ticket that is written now. */
export function ticketValue({ rule, fields, encode }: TicketSpec, session: Session): Bytes {
  const { holder, runtime } = session.options;
  return encode?.(session) ?? encodeTicket(holder, runtime.wallNow(), { ...fields, rule: rule.id });
}

/** Checks whether a ticket that was created for one spec can be passed on to a caller with the other. */
export function mayInherit(a: TicketSpec, b: TicketSpec): boolean {
  if (a === b) return true;
  const names = Object.keys({ ...a.fields, ...b.fields }) as (keyof TicketFields)[];
  return isSameMode(a, b) && names.every((name) => a.fields[name] === b.fields[name]);
}

/** Checks whether two specs request the same access, so that a hold for one can be reentered with the other. */
export function isSameMode(a: TicketSpec, b: TicketSpec): boolean {
  const isSameKind = a.rule === b.rule && a.watches === b.watches;
  return isSameKind && a.fields.mode === b.fields.mode && a.fields.weight === b.fields.weight;
}
