import { numberOf } from './facts.js';
import { type Entry, notesOf, type Operation } from './record.js';

/** The simulation clears a fault at most this late. */
const clearingMs = 50;

/** The period whose states a call may have read. */
export type ReadPeriod = (call: Pick<Operation, 'invokedAt' | 'returnedAt'>) => { from: number; to: number };

/** A call reads a state that existed during the call, or an older state while a member serves stale reads. */
export function readPeriodIn(entries: readonly Entry[]): ReadPeriod {
  const lags = notesOf(entries).filter(({ facts }) => facts['readsStale'] === true);
  return ({ invokedAt, returnedAt }) => {
    const stale = lags
      .filter(({ at, facts }) => at <= returnedAt && invokedAt <= at + numberOf(facts, 'forMs') + clearingMs)
      .map(({ at, facts }) => Math.max(at, invokedAt) - numberOf(facts, 'ms'));
    return { from: Math.min(invokedAt, ...stale), to: returnedAt };
  };
}
