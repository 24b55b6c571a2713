import { textOf } from '../history/facts.js';
import type { Stall } from '../history/invariants/reasons.js';
import { type Entry, notesOf } from '../history/record.js';
import { nemesis } from './workload.js';

/** Returns whether any of these faults was injected. */
export function wasInjected(entries: readonly Entry[], ...faults: readonly string[]): boolean {
  return entries.some(
    (entry) => entry.kind === 'note' && entry.client === nemesis && faults.includes(entry.what),
  );
}

/** Returns the times at which a simulation ended a client's leases early. */
export function earlyRevocationsOf(entries: readonly Entry[]): number[] {
  return notesOf(entries)
    .filter(({ client, what }) => client === nemesis && ['expire', 'sudden expire'].includes(what))
    .map(({ at }) => at);
}

/** Returns the stalls in the order in which they started. */
export function stallsOf(entries: readonly Entry[]): Stall[] {
  return notesOf(entries)
    .filter(({ client, what }) => client === nemesis && what === 'stall begins')
    .map(({ at, facts }) => ({ client: textOf(facts, 'client'), from: at, to: at + Number(facts['forMs']) }));
}

/**
 * Returns the time at which the faults were last cleared. A run may have had earlier periods without faults.
 */
export function healedAt(entries: readonly Entry[]): number {
  const isHealing = (entry: Entry): boolean =>
    entry.kind === 'note' && entry.client === nemesis && entry.what === 'healed';
  return entries.findLast(isHealing)?.at ?? 0;
}

/** Returns whether reads may have been stale, in spite of etcd's guarantee. */
export function mayHaveReadStale(entries: readonly Entry[]): boolean {
  return entries.some(
    (entry) => entry.kind === 'note' && entry.client === nemesis && entry.facts['readsStale'] === true,
  );
}

/** Returns whether history may have been compacted before a watch delivered it. */
export function mayHaveLostHistory(entries: readonly Entry[]): boolean {
  return entries.some(
    (entry) => entry.kind === 'note' && entry.client === nemesis && /compact/.test(entry.what),
  );
}
