import { grouped } from '../../workload/grouped.js';
import { textOf } from '../facts.js';
import { InjectedFaults } from '../injected-faults.js';
import { describeGrant, type Grant, grantsOf } from '../wait-queue.js';
import type { Lifetime } from '../lifetimes.js';
import { type Entry, type Note, notesOf, type Operation, operationsOf, type Violation } from '../record.js';
import type { Bounds } from './waiting.js';

/**
 * I10: checks that a holder is notified of a loss (`lost`) once, within the bound after its ticket was
 * deleted, and that no loss is reported for a hold that was released or never acquired.
 *
 * When one hold is exchanged for another, the new hold may be lost before the call that requested it returns.
 * The old hold does not count as lost.
 */
export function checkLosses(
  entries: readonly Entry[],
  lifetimes: readonly Lifetime[],
  bounds: Bounds,
): Violation[] {
  const operations = operationsOf(entries);
  const tickets = new Map(lifetimes.map((lifetime) => [lifetime.key, lifetime]));
  const releases = grouped(
    operations.filter(({ call }) => call === 'release' || call === 'resign'),
    ({ input }) => textOf(input, 'key'),
  );
  const lossNotes = grouped(
    notesOf(entries).filter(({ what }) => what === 'lost'),
    ({ facts }) => textOf(facts, 'key'),
  );
  const faults = new InjectedFaults(entries);
  const unprovenDowngrades = new Set(
    operations
      .filter(
        ({ call, error }) => call === 'downgrade' && (error === 'AUTH' || error === 'RESOURCE_EXHAUSTED'),
      )
      .filter(({ invokedAt: from, returnedAt: to, client }) => faults.mayHaveRejected({ from, to }, client))
      .map(({ input }) => textOf(input, 'key')),
  );
  const violations: Violation[] = [];
  const report = (what: string): void => void violations.push({ rule: 'I10', what });
  const checked = new Set<string>();
  const grants = grantsOf(operations);
  const got = new Set(grants.map(({ client, token }) => `${client} ${token}`));
  for (const grant of grants) {
    if (checked.has(grant.key)) continue; // re-entrant
    checked.add(grant.key);
    const { deletedAt: goneAt, deleteRevision } = tickets.get(grant.key) ?? notDeleted;
    const isExchanged = got.has(`${grant.client} ${deleteRevision}`);
    const history = {
      grant,
      notes: lossNotes.get(grant.key) ?? [],
      releases: releases.get(grant.key) ?? [],
      goneAt: isExchanged ? Infinity : goneAt,
      isReleasedInBackground: unprovenDowngrades.has(grant.key),
    };
    const problem = problemIn(history, bounds);
    if (problem) report(`${describeGrant(grant)} ${problem}`);
  }
  const isExchange = ({ client, at }: Note): boolean =>
    operations.some(
      (each) =>
        each.error === 'HOLD_LOST' &&
        each.client === client &&
        each.invokedAt < at &&
        at < each.returnedAt &&
        each.call === 'acquire',
    );
  for (const [key, [note]] of lossNotes)
    if (note && !checked.has(key) && !isExchange(note))
      report(`${note.client} was notified of the loss of ${key}, which it never held`);
  return violations;
}

const notDeleted = { deletedAt: Infinity, deleteRevision: Infinity };

interface HoldHistory {
  readonly grant: Grant;
  readonly notes: readonly Note[];
  readonly releases: readonly Operation[];
  readonly goneAt: number;
  /**
   * A downgrade failed while etcd rejected the client, so the release of its read hold continues. That hold shares
   * the key and the signal of the write hold, whose own `release` has nothing left to do.
   */
  readonly isReleasedInBackground: boolean;
}

function problemIn(history: HoldHistory, bounds: Bounds): string | undefined {
  const { grant, notes, releases, goneAt, isReleasedInBackground } = history;
  const [note] = notes;
  if (notes.length > 1) return `was notified ${notes.length} times of its loss`;
  const released = releases.find(({ outcome }) => outcome === 'ok');
  if (note && released && released.returnedAt < note.at && !isReleasedInBackground)
    return `was notified of a loss at ${note.at}, after its release at ${released.returnedAt}`;
  // If the ticket was already deleted when the grant arrived, the bound starts at the grant.
  const from = Math.max(goneAt, grant.returnedAt, bounds.healedAt ?? 0);
  const latest = from + bounds.boundMs;
  if ((note?.at ?? Infinity) <= latest || goneAt === Infinity) return undefined;
  if ((bounds.endedAt?.(grant.client) ?? Infinity) <= latest) return undefined;
  // A client that releases the hold learns of the loss from the result of that call.
  if (releases.some(({ invokedAt }) => invokedAt <= latest)) return undefined;
  return `lost its hold at ${goneAt}, and was ${note ? `notified at ${note.at}` : 'not notified'}`;
}
