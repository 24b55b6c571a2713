import { numberOf } from '../facts.js';
import type { Note, Operation } from '../record.js';

/** A span of time, including both ends. */
export interface Period {
  readonly from: number;
  readonly to: number;
}

/** The simulation clears a fault up to one time step late. */
export const stepMs = 50;

/** Returns the period whose states a call may have read. It starts before the call while a member serves stale reads. */
export function readPeriodOf({ invokedAt, returnedAt }: Operation, faults: readonly Note[]): Period {
  const lags = faults
    .filter(({ at, facts }) => facts['readsStale'] === true && at <= returnedAt)
    .filter(({ at, facts }) => invokedAt <= at + numberOf(facts, 'forMs') + stepMs)
    .map(({ facts }) => numberOf(facts, 'ms'));
  return { from: invokedAt - Math.max(0, ...lags), to: returnedAt };
}

export function isWithin({ at }: { readonly at: number }, { from, to }: Period): boolean {
  return from <= at && at <= to;
}

/** Returns the states that were current at some time of a period. @param states sorted by the time at which each starts */
export function statesDuring<T extends { readonly at: number }>(states: readonly T[], period: Period): T[] {
  return states.filter(({ at }, i) => at <= period.to && (states[i + 1]?.at ?? Infinity) >= period.from);
}
