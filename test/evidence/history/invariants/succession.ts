import { type Candidacy, isWaiting, type Succession, type Term, type Transfer } from '../candidacies.js';
import type { Violation } from '../record.js';

/** Checks everything that an election promises beyond exclusion. */
export function checkSuccession(succession: Succession): Violation[] {
  return [
    ...checkResolvedTransfers(succession),
    ...checkRejectedTransfers(succession),
    ...checkOverlaps(succession),
    ...checkOrder(succession),
  ];
}

/**
 * Checks that the target of a resolved transfer was still a candidate, and that it is the next leader unless
 * it left the election first.
 */
function checkResolvedTransfers({ terms, transfers }: Succession): Violation[] {
  return transfers.flatMap((transfer) => {
    const { outcome, from, to, invokedAt } = transfer;
    if (outcome !== 'ok') return [];
    // A repeated call reports the result of the first.
    const first = transfers.find((each) => each.from === from && each.to === to && each.outcome === 'ok');
    if (transfer === first && to.leftAt < invokedAt)
      return [violation(transfer, 'resolved, but the target had left before the call')];
    const next = terms[terms.indexOf(from) + 1];
    if (!next || next.candidacy === to || !isWaiting(to, next.electedAt, next.electedAt)) return [];
    return [violation(transfer, `resolved, but ${next.candidacy.value} is the next leader`)];
  });
}

/**
 * Checks that a rejected transfer had a reason, and that its caller still leads. `checkOrder` checks that it
 * did not change who leads next.
 */
export function checkRejectedTransfers({ transfers }: Succession): Violation[] {
  return transfers.flatMap((transfer) => {
    const { error, from, to, invokedAt, settledAt } = transfer;
    if (error === undefined || from.isLost) return [];
    if (from.ticket.deletedAt < from.keptUntil)
      return [violation(transfer, `rejected with ${error}, but the caller no longer leads`)];
    if (from.keptUntil < settledAt) return [];
    if (error === 'NOT_FOUND' && isWaiting(to, invokedAt, settledAt))
      return [violation(transfer, 'rejected with NOT_FOUND, but the target was waiting')];
    return reasons.has(error) ? [] : [violation(transfer, `rejected with ${error} while the caller led`)];
  });
}

/**
 * The errors with which a transfer may reject while its caller leads. A request to stop the callback is not
 * among them. `AbortError` comes from the caller's own signal, and `HOLD_LOST` from a session in doubt.
 */
const reasons: ReadonlySet<string> = new Set([
  'AbortError',
  'CONFLICT',
  'HOLD_LOST',
  'NOT_FOUND',
  'RESOURCE_EXHAUSTED',
  'WAIT_TIMEOUT',
]);

/**
 * Checks that no candidate is elected while the callback of an earlier leader runs, unless that leader lost
 * its session. A callback that outlasts the drain timeout of `close` loses its session.
 */
export function checkOverlaps({ terms }: Succession): Violation[] {
  return terms.flatMap(({ candidacy, callbackEndedAt = -Infinity, isLost }, i) => {
    const next = terms[i + 1];
    // A process that crashed during its callback loses its session too.
    if (!next || isLost || callbackEndedAt <= next.electedAt) return [];
    const what = `${next.candidacy.value} was elected at ${next.electedAt}, while the callback of ${candidacy.value} was running`;
    return [{ rule: 'overlap', what }];
  });
}

/**
 * Checks that no candidate is elected ahead of a waiting candidate with a higher priority, or with the same
 * priority and an earlier arrival, unless leadership was transferred to it. A higher priority that joins
 * later counts once the candidate has yielded, which it may not have time for.
 */
export function checkOrder({ candidacies, terms, transfers }: Succession): Violation[] {
  return terms.flatMap((term, i) => {
    const { candidacy, ticket, electedAt } = term;
    if (transfers.some((transfer) => mayExplain(transfer, term, terms[i - 1]))) return [];
    const passed = candidacies.find(
      (other) => outranks(other, candidacy) && isWaiting(other, ticket.createdAt, electedAt),
    );
    if (!passed) return [];
    const what = `${describe(candidacy)} was elected at ${electedAt}, ahead of ${describe(passed)}`;
    return [{ rule: 'order', what }];
  });
}

/** The outcome of a transfer is unknown if the leadership ended during the call. */
function mayExplain(transfer: Transfer, term: Term, previous: Term | undefined): boolean {
  const { from, to, error, settledAt } = transfer;
  if (from !== previous || to !== term.candidacy) return false;
  if (error === undefined) return true;
  return ['HOLD_LOST', 'CLOSED'].includes(error) && (from.isLost || from.keptUntil < settledAt);
}

function outranks(a: Candidacy, b: Candidacy): boolean {
  return a.priority === b.priority ? a.joinedAt < b.joinedAt : a.priority > b.priority;
}

function describe({ value, priority, joinedAt }: Candidacy): string {
  return `${value} (priority ${priority}, joined at ${joinedAt})`;
}

function violation({ from, to, invokedAt }: Transfer, what: string): Violation {
  const transfer = `the transfer from ${from.candidacy.value} to ${to.value} at ${invokedAt}`;
  return { rule: 'transfer', what: `${transfer} ${what}` };
}
