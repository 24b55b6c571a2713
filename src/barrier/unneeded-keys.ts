import { type Compare, type Op, remove, txn } from '../store/model/operations.js';
import type { BarrierKeys } from './barrier-keys.js';
import type { BarrierState } from './barrier-state.js';

/**
 * The maximum number of outcome keys that one transaction deletes. etcd allows 128 operations per
 * transaction.
 */
const maxRemovals = 50;

/**
 * Returns operations that delete the outcomes that no party still needs. They are committed together with the
 * deletion of a finished ticket. `seen` may be stale, because deleted tickets never come back and newer
 * tickets never read these outcomes.
 *
 * @param mine the key of the ticket being deleted, which is ignored
 */
export function unneededKeys(keys: BarrierKeys, seen: BarrierState, mine: string): readonly Op[] {
  const oldest = seen.tickets.all.find(({ key }) => key !== mine);
  const areOthersYounger = (revision: bigint): boolean => !oldest || oldest.createRevision > revision;
  // A party that arrived before an outcome was written may not have read it yet. Without the outcome, the
  // tickets that it covers would appear to have vanished.
  const outcomes = seen.outcomes.slice(0, maxRemovals).filter(({ writtenAt }) => areOthersYounger(writtenAt));
  const departures = [...seen.departures].filter(
    ([round, { tickets }]) => tickets.all.every(({ key }) => key === mine) && areOthersYounger(round),
  );
  const unneeded = [
    ...outcomes.map(({ round }) => keys.outcome(round)),
    ...departures.map(([round]) => keys.departureOutcome(round)),
  ];
  return unneeded.slice(0, maxRemovals).map((key) => remove(key));
}

/**
 * Returns an operation that deletes the remaining keys of a barrier if the barrier is empty. The emptiness
 * check is part of the transaction, because a party may arrive at any moment.
 */
export function removeAllIf(keys: BarrierKeys, isEmpty: readonly Compare[]): Op {
  return txn({ if: isEmpty, then: [remove(keys.withdrawal), remove(keys.outcomes())] });
}
