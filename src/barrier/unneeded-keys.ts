import { toText } from '../base/bytes.js';
import { type Compare, type Op, remove, txn } from '../store/model/operations.js';
import type { BarrierKeys } from './barrier-keys.js';
import type { BarrierState } from './barrier-state.js';

/** How many of these keys one transaction removes: the server's limit is 128 operations. */
const maxRemovals = 50;

/**
 * Removes the outcomes that nobody needs any more. Goes with the removal of a ticket that has had its turn. `seen` may be old:
 * tickets that are gone do not come back, and younger ones never ask for these outcomes.
 *
 * @param mine the key of the ticket that is removed: it does not count
 */
export function unneededKeys(keys: BarrierKeys, seen: BarrierState, mine: string): readonly Op[] {
  const oldest = seen.tickets.find(({ key }) => toText(key) !== mine);
  const areOthersYounger = (revision: bigint): boolean => !oldest || oldest.createRevision > revision;
  // A party that arrived before an outcome was written may not have read it yet. Without the outcome, the tickets that it
  // covers would seem to have vanished.
  const outcomes = seen.outcomes.filter(({ writtenAt }) => areOthersYounger(writtenAt));
  const departures = [...seen.departures].filter(
    ([round, { tickets }]) => tickets.every(({ key }) => toText(key) === mine) && areOthersYounger(round),
  );
  const unneeded = [
    ...outcomes.map(({ round }) => keys.outcome(round)),
    ...departures.map(([round]) => keys.departureOutcome(round)),
  ];
  return unneeded.slice(0, maxRemovals).map((key) => remove(key));
}

/** Removes all other keys of a barrier if it is empty. The store has to check that: a party may just have arrived. */
export function removeAllIf(keys: BarrierKeys, isEmpty: readonly Compare[]): Op {
  return txn({ if: isEmpty, then: [remove(keys.withdrawal), remove(keys.outcomes())] });
}
