import {
  describeGrant,
  type Grant,
  grantsOf,
  type WaitQueueEvidence,
  ticketsByKey,
  weightIn,
} from '../wait-queue.js';
import type { Lifetime } from '../lifetimes.js';
import type { Violation } from '../record.js';
import { revisionBy } from '../witness.js';

/**
 * I1: checks that the holders do not exceed the capacity at any revision.
 *
 * A hold counts from etcd's revision when the client received the grant (or the next revision that is known
 * for certain) until its ticket was deleted. This check uses only the capacity, not the rule of the wait
 * queue.
 */
export function checkHolding(evidence: WaitQueueEvidence): Violation[] {
  const { kind, operations } = evidence;
  const tickets = ticketsByKey(evidence);
  const granted = new Set<string>();
  const violations: Violation[] = [];
  const spans = grantsOf(operations).flatMap((grant) => {
    const ticket = tickets.get(grant.key);
    if (ticket?.createRevision !== grant.token) {
      violations.push(violation(`${describeGrant(grant)} was granted a ticket that never existed`));
      return [];
    }
    if (granted.has(grant.key)) return []; // re-entrant
    granted.add(grant.key);
    return spansOf(evidence, grant, ticket, revisionBy(evidence, grant.returnedAt));
  });
  const edges = spans.flatMap((span) => [
    { at: span.from, by: span.weight, span },
    { at: span.to, by: -span.weight, span },
  ]);
  // At the same revision, apply departures before arrivals.
  edges.sort((a, b) => (a.at === b.at ? a.by - b.by : a.at < b.at ? -1 : 1));
  const holding = new Set<Span>();
  let total = 0;
  for (const { at, by, span } of edges) {
    total += by;
    if (by < 0) holding.delete(span);
    else holding.add(span);
    if (by < 0 || total <= kind.capacity) continue;
    const who = [...holding].map(({ grant }) => describeGrant(grant)).join(', ');
    violations.push(violation(`at revision ${at} the ${kind.name} is held by ${who}`));
  }
  return violations;
}

/** The number of holds granted to clients, and how many of them I1 checks. */
export interface Coverage {
  readonly granted: number;
  readonly checked: number;
}

/**
 * Returns the coverage of all locks and elections in a run. A hold is not checked if its ticket was already
 * deleted at the first revision that is known for certain.
 */
export function coverageOf(evidence: Omit<WaitQueueEvidence, 'kind' | 'ticketPrefix'>): Coverage {
  const tickets = new Map(evidence.lifetimes.map((lifetime) => [lifetime.key, lifetime]));
  const grantedAt = new Map<string, number>();
  // For a re-entrant hold, use the first grant.
  for (const { key, returnedAt } of grantsOf(evidence.operations))
    if (!grantedAt.has(key)) grantedAt.set(key, returnedAt);
  const checked = [...grantedAt].filter(
    ([key, at]) => revisionBy(evidence, at) < (tickets.get(key)?.deleteRevision ?? 0),
  );
  return { granted: grantedAt.size, checked: checked.length };
}

interface Span {
  readonly from: number;
  readonly to: number;
  readonly weight: number;
  readonly grant: Grant;
}

/** Returns one span per version of the ticket, because a writer may downgrade to a reader. */
function spansOf({ kind }: WaitQueueEvidence, grant: Grant, { versions }: Lifetime, start: number): Span[] {
  return versions
    .map(({ from, to, value }) => ({ from: Math.max(from, start), to, weight: weightIn(kind, value), grant }))
    .filter(({ from, to }) => from < to);
}

function violation(what: string): Violation {
  return { rule: 'I1', what };
}
