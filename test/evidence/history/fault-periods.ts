import { numberOf } from './facts.js';
import { type Entry, type Note, notesOf, type Operation } from './record.js';

/** The simulation clears a fault at most this late. */
const clearingMs = 50;

export interface Period {
  readonly from: number;
  readonly to: number;
}

/** Returns the period whose states a call may have read. */
export type ReadPeriod = (call: Operation) => Period;

/** Returns whether a fault with a duration was active at some time in the period. */
export function wasActive({ at, facts }: Note, { from, to }: Period): boolean {
  return at <= to && from <= at + numberOf(facts, 'forMs') + clearingMs;
}

/** A call reads a state that existed during the call, or an older state while a member serves stale reads. */
export function readPeriodIn(entries: readonly Entry[]): ReadPeriod {
  const lags = notesOf(entries).filter(({ facts }) => facts['readsStale'] === true);
  return ({ invokedAt: from, returnedAt: to }) => {
    const stale = lags
      .filter((lag) => wasActive(lag, { from, to }))
      .map(({ at, facts }) => Math.max(at, from) - numberOf(facts, 'ms'));
    return { from: Math.min(from, ...stale), to };
  };
}
