import { toText } from '../base/bytes.js';
import { ticketNameIn } from '../base/keys.js';
import { weakMemo } from '../base/weak-memo.js';
import { contentOf } from '../core/wait-queue/ticket-value.js';
import type { Holder } from '../core/session/holder.js';
import type { KeyValue } from '../store/model/results.js';

/** A party of a barrier, as recorded in an outcome. */
export interface BarrierParty {
  /** The ticket name, which is the last segment of its key. */
  readonly ticket: string;
  /** The human-readable name of the ticket's holder. */
  readonly holder: string;
}

/** The outcome of a round. It is written only once. */
export type Outcome =
  /** `parties` is in arrival order. */
  | { readonly kind: 'tripped'; readonly parties: readonly BarrierParty[] }
  /** `by` is the party that vanished. */
  | { readonly kind: 'broken'; readonly by: BarrierParty }
  /** The value was written by another application or a newer version of Conclave. */
  | { readonly kind: 'unreadable' };

const version = 1;
/** Holder names are truncated to this length, because an outcome lists every party. */
const maxHolderLength = 128;

export type WrittenOutcome = Exclude<Outcome, { kind: 'unreadable' }>;

export function encodeOutcome(outcome: WrittenOutcome): string {
  return JSON.stringify({ v: version, ...outcome });
}

export function readOutcome({ value }: KeyValue): Outcome {
  try {
    const { v, kind, parties, by } = JSON.parse(toText(value)) as Partial<Record<string, unknown>>;
    if (v !== version) return { kind: 'unreadable' };
    if (kind === 'tripped' && Array.isArray(parties) && parties.every(isParty)) return { kind, parties };
    if (kind === 'broken' && isParty(by)) return { kind, by };
  } catch {
    // Invalid JSON is treated as unreadable.
  }
  return { kind: 'unreadable' };
}

/** Caches the positions in a list of parties, because every party of the round looks up its own. */
const indexesOf = weakMemo(
  (parties: readonly BarrierParty[]) => new Map(parties.map(({ ticket }, index) => [ticket, index])),
);

/** Returns the position of the party with this ticket name, or -1 if it is not listed. */
export function indexIn(parties: readonly BarrierParty[], ticket: string): number {
  return indexesOf(parties).get(ticket) ?? -1;
}

export function partyOf(ticket: KeyValue): BarrierParty {
  const holder = contentOf(ticket)?.holder;
  return { ticket: ticketNameIn(toText(ticket.key)), holder: nameOf(holder) };
}

function nameOf(holder: Holder | undefined): string {
  return holder?.name.slice(0, maxHolderLength).toWellFormed() ?? 'another program';
}

function isParty(party: unknown): party is BarrierParty {
  if (typeof party !== 'object' || party === null) return false;
  const { ticket, holder } = party as Partial<Record<keyof BarrierParty, unknown>>;
  return typeof ticket === 'string' && typeof holder === 'string';
}
