import type { KeyValue } from '../../store/model/results.js';
import { type Rule, weightOf, withId } from '../wait-queue/rules.js';
import { contentOf } from '../wait-queue/ticket-value.js';
import { leaseTtlSeconds } from './block-leases.js';
import type { Rate } from './rate.js';

/**
 * Returns the rule of a rate limit. The lemma of `Rule` holds among tickets with the same window. A ticket
 * with a longer window can start to count again, but only for tokens that its own rate allows.
 */
export function withinRate({ max, perMs }: Rate): Rule {
  return withId(`${max} per ${perMs}`, (older, mine) => {
    let total = countedTokens(mine, perMs);
    for (const ticket of older) {
      total += countedTokens(ticket, perMs);
      if (total > max) return false;
    }
    return true;
  });
}

/** Returns the tokens of a ticket that count against a rate with this window. */
export function countedTokens(ticket: KeyValue, perMs: number): number {
  return countsForMs(ticket, perMs) > 0 ? weightOf(ticket) : 0;
}

/**
 * Returns for how long a ticket still counts against a rate with this window, from the time at which a process
 * first sees this version of it. Infinity means for as long as it exists.
 */
export function countsForMs(ticket: KeyValue, perMs: number): number {
  const { weight, rate, keepMs, outsideMs = 0 } = contentOf(ticket) ?? {};
  if (weight === undefined || (rate && rate.perMs <= perMs)) return Infinity;
  if (outsideMs >= perMs) return 0;
  // A stored ticket may lack the rate, which may then be the same. It was rewritten when it got its tokens.
  if (!rate) return ticket.version > 1n ? 1_000 * leaseTtlSeconds(perMs) : Infinity;
  // The owner has no tokens yet, and may wait for its whole window.
  if (keepMs === undefined) return 0;
  const unusedForMs = Math.max(0, rate.perMs - keepMs);
  return Math.max(0, perMs - unusedForMs);
}
