import { toText } from '../base/bytes.js';
import { ticketNameIn } from '../base/keys.js';
import { contentOf } from '../line/ticket-value.js';
import type { Holder } from '../session/holder.js';
import type { KeyValue } from '../store/model/results.js';

/** A party of a barrier, as an outcome names it. */
export interface Party {
  /** The name of the ticket: the last part of its key. */
  readonly ticket: string;
  /** The holder of the ticket, for people to read. */
  readonly holder: string;
}

/** The outcome of a round. Written once. */
export type Outcome =
  /** `parties`: in the order in which they arrived. */
  | { readonly kind: 'tripped'; readonly parties: readonly Party[] }
  /** `by`: the party that is gone. */
  | { readonly kind: 'broken'; readonly by: Party }
  /** Written by another program or a newer version. */
  | { readonly kind: 'unreadable' };

const version = 1;
/** Names are cut to this length, since an outcome names every party. */
const maxHolderLength = 128;

export type WrittenOutcome = Exclude<Outcome, { kind: 'unreadable' }>;

export function encodeOutcome(outcome: WrittenOutcome): string {
  return JSON.stringify({ v: version, ...outcome });
}

/** An outcome is read again with each change while parties leave. */
const outcomes = new WeakMap<KeyValue, Outcome>();

export function readOutcome(kv: KeyValue): Outcome {
  const outcome = outcomes.get(kv) ?? parse(kv.value);
  outcomes.set(kv, outcome);
  return outcome;
}

function parse(value: Uint8Array): Outcome {
  try {
    const { v, kind, parties, by } = JSON.parse(toText(value)) as Partial<Record<string, unknown>>;
    if (v !== version) return { kind: 'unreadable' };
    if (kind === 'tripped' && Array.isArray(parties) && parties.every(isParty)) return { kind, parties };
    if (kind === 'broken' && isParty(by)) return { kind, by };
  } catch {
    // Not JSON: unreadable.
  }
  return { kind: 'unreadable' };
}

export function partyOf(ticket: KeyValue): Party {
  const holder = contentOf(ticket)?.holder;
  return { ticket: ticketNameIn(toText(ticket.key)), holder: nameOf(holder) };
}

function nameOf(holder: Holder | undefined): string {
  return holder?.name.slice(0, maxHolderLength).toWellFormed() ?? 'another program';
}

function isParty(party: unknown): party is Party {
  if (typeof party !== 'object' || party === null) return false;
  const { ticket, holder } = party as Partial<Record<keyof Party, unknown>>;
  return typeof ticket === 'string' && typeof holder === 'string';
}
