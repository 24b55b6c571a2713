import { toText } from '../../base/bytes.js';
import { decodeName } from '../../base/keys.js';
import { lineAt, type LineKind, lineKinds } from '../../line/line-kinds.js';
import { limitIn } from '../../line/rules.js';
import { contentOf, readTicket } from '../../line/ticket-value.js';
import type { Holder } from '../../session/holder.js';
import type { KeyValue } from '../../store/model/results.js';
import type { Entry, NamespaceCopy } from '../cache/namespace-cache.js';
import type { LineView, TicketView } from '../views.js';

/** A lock or an election as it stands: all its tickets, not yet made into text. */
export interface Standing {
  readonly namespace: string;
  readonly kind: LineKind;
  readonly name: string;
  readonly holders: readonly KeyValue[];
  readonly waiters: readonly KeyValue[];
  readonly limit: number | undefined;
}

const kinds = Object.keys(lineKinds) as readonly LineKind[];
const longestValue = 200;

/** An entry is another object after each change, so each state of a line is divided once. */
const known = new WeakMap<Entry, Standing>();

/** All lines of a namespace in which somebody stands, in no order. */
export function linesIn({ name: namespace, folders }: NamespaceCopy): readonly Standing[] {
  const lines: Standing[] = [];
  for (const kind of kinds) {
    const { folder } = lineKinds[kind] as { readonly folder: 'lock' | 'rw' | 'semaphore' | 'election' };
    for (const [name, entry] of folders[folder]) {
      const line = known.get(entry) ?? divide(namespace, kind, name, entry);
      known.set(entry, line);
      if (line.holders.length + line.waiters.length > 0) lines.push(line); // else a semaphore that nobody uses
    }
  }
  return lines;
}

function divide(namespace: string, kind: LineKind, name: string, { kvs }: Entry): Standing {
  const { folder, divide: byRule } = lineKinds[kind];
  const line = lineAt(kind, { prefix: `${namespace}/${folder}/${name}/`, title: name });
  const state = line.stateOf(0n, [...kvs.values()]);
  const limit = kind === 'semaphore' ? limitIn(state.settings) : undefined;
  return { namespace, kind, name: decodeName(name), limit, ...byRule(state) };
}

/**
 * @param most how many holders and waiters are shown of it
 * @param leases of each of these one is shown too, however far back it stands
 */
export function viewOf(
  { holders, waiters, limit, ...thing }: Standing,
  most: number,
  leases: readonly bigint[] = [],
): Omit<LineView, 'problem'> {
  const show = (tickets: readonly KeyValue[]): readonly TicketView[] => {
    const missing = new Set(leases);
    return tickets
      .filter(({ lease }, i) => missing.delete(lease) || i < most)
      .map((ticket) => ticketView(thing.kind, ticket));
  };
  return {
    ...thing,
    holders: show(holders),
    holderCount: holders.length,
    waiters: show(waiters),
    waiterCount: waiters.length,
    ...(limit !== undefined && {
      limit,
      used: holders.reduce((sum, ticket) => sum + (contentOf(ticket)?.weight ?? 1), 0),
    }),
  };
}

/** Whatever is written on it: other programs and newer versions write what they like. */
export function ticketView(kind: LineKind, ticket: KeyValue): TicketView {
  const content = contentOf(ticket);
  const shown = content && readTicket(ticket);
  // Go writes the value of a candidate, and nothing else.
  const value = kind === 'election' ? (content ? content.value : toText(ticket.value)) : undefined;
  return {
    key: toText(ticket.key),
    fencingToken: String(ticket.createRevision),
    ...(shown?.holder && { holder: shown.holder }),
    ...(ticket.lease !== 0n && { lease: leaseOf(ticket) }),
    ...(shown?.since !== undefined && { since: shown.since }),
    ...(shown?.heldSince !== undefined && { heldSince: shown.heldSince }),
    ...(shown?.mode && { mode: shown.mode }),
    ...(shown?.permits !== undefined && { permits: shown.permits }),
    ...(value !== undefined && { value: value.slice(0, longestValue) }),
  };
}

export function holderOf(ticket: KeyValue): Holder | undefined {
  return contentOf(ticket)?.holder;
}

/** Since when it stands in line, by its owner's wall clock. */
export function sinceOf(ticket: KeyValue): number | undefined {
  return contentOf(ticket)?.since;
}

/** Of a holder: since when it holds; versions that do not write that down have stood in line since then. */
export function heldSinceOf(ticket: KeyValue): number | undefined {
  const content = contentOf(ticket);
  return content?.heldSince ?? content?.since;
}

/** As in the key of its session. */
export function leaseOf({ lease }: KeyValue): string {
  return BigInt.asUintN(64, lease).toString(16).padStart(16, '0');
}
