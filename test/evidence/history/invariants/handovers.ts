import { numberOf, textOf } from '../facts.js';
import type { Lifetime } from '../lifetimes.js';
import type { Operation, Violation } from '../record.js';

/**
 * Checks confirmed transfers. When the leader's ticket was deleted, no candidate was ahead of the chosen
 * successor, provided that the successor's ticket still existed.
 */
export function checkHandovers(
  operations: readonly Operation[],
  lifetimes: readonly Lifetime[],
  keyPrefix: string,
): Violation[] {
  const tickets = lifetimes.filter(({ key }) => key.startsWith(keyPrefix));
  return operations.flatMap(({ call, outcome, client, input }) => {
    if (call !== 'transfer' || outcome !== 'ok') return [];
    const to = tickets.find(({ key }) => key === textOf(input, 'to'));
    const leader = tickets.find(({ createRevision }) => createRevision === numberOf(input, 'token'));
    if (!to || !leader || to.deleteRevision <= leader.deleteRevision) return [];
    const between = tickets.find(
      ({ createRevision, deleteRevision }) =>
        leader.createRevision < createRevision &&
        createRevision < to.createRevision &&
        deleteRevision > leader.deleteRevision,
    );
    if (!between) return [];
    const what = `${client} transferred to ${to.key} at revision ${leader.deleteRevision}, but ${between.key} is ahead of it`;
    return [{ rule: 'I7', what }];
  });
}
