import type { Lifetime } from '../lifetimes.js';
import type { Change, Violation } from '../record.js';

/** Clocks run at most 10% too fast. */
const fastest = 1.1;

/**
 * Checks the lock delay. After a holder is lost, no client overwrites its marker until the delay has elapsed
 * since its ticket was deleted, as measured by that client's clock. A holder that releases normally deletes
 * its marker.
 *
 * @param marker the key of the marker, whose value is the key of a ticket
 */
export function checkDelays(
  changes: readonly Change[],
  lifetimes: readonly Lifetime[],
  { marker, delayMs }: { readonly marker: string; readonly delayMs: number },
): Violation[] {
  const tickets = new Map(lifetimes.map((lifetime) => [lifetime.key, lifetime]));
  const violations: Violation[] = [];
  let last = '';
  for (const { key, type, value, at, revision } of changes) {
    if (key !== marker) continue;
    const goneAt = tickets.get(last)?.deletedAt ?? -Infinity;
    if (type === 'put' && last !== '' && value !== last && at < goneAt + delayMs / fastest - 1) {
      const what = `${value} was admitted at revision ${revision}, ${at - goneAt} ms after ${last} was lost`;
      violations.push({ rule: 'delay', what });
    }
    last = type === 'put' ? value : '';
  }
  return violations;
}
