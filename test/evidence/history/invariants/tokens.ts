import { numberOf } from '../facts.js';
import { describeGrant, type Grant, grantsOf } from '../wait-queue.js';
import { outOfOrder } from '../real-time.js';
import type { Operation, Violation } from '../record.js';

/**
 * I2: checks that the fencing tokens of a lock increase, that no two holds share a token, and that a hold
 * keeps its token.
 *
 * @param operations the operations on this lock only
 */
export function checkTokens(operations: readonly Operation[]): Violation[] {
  const violations: Violation[] = [];
  const report = (what: string): void => void violations.push({ rule: 'I2', what });
  const byKey = new Map<string, Grant>();
  const byToken = new Map<number, Grant>();
  for (const grant of grantsOf(operations)) {
    const same = byKey.get(grant.key);
    const other = byToken.get(grant.token);
    if (same && same.token !== grant.token)
      report(`${describeGrant(grant)} was first granted with token ${same.token}`);
    if (other && other.key !== grant.key)
      report(`${describeGrant(other)} and ${describeGrant(grant)} have the same token`);
    if (!same) byKey.set(grant.key, grant);
    if (!other) byToken.set(grant.token, grant);
  }
  const ranked = [...byKey.values()].map((grant) => {
    return { grant, from: grant.invokedAt, to: grant.returnedAt, rank: grant.token };
  });
  for (const { earlier, later } of outOfOrder(ranked)) {
    if (earlier.rank > later.rank)
      report(`${describeGrant(later.grant)} came after ${describeGrant(earlier.grant)}`);
  }
  return violations;
}

/**
 * Uses revisions as a witness of order: a call that returned before another one started must have the smaller
 * revision. Covers all calls of a run that return a revision. The only exception is the ticket of a lock,
 * which may be older than the call that acquires it if another task of the process left it behind.
 */
export function checkWitness(operations: readonly Operation[]): Violation[] {
  const reentrant = new Set<number>();
  const items = operations.flatMap((operation) => {
    const { outcome, output, invokedAt: from, returnedAt: to, call } = operation;
    if (outcome !== 'ok') return [];
    const isGrant = call === 'acquire' || call === 'campaign' || call === 'receive';
    const isWrite = call === 'write' || call === 'proclaim';
    const rank = isGrant ? numberOf(output, 'token') : isWrite ? numberOf(output, 'revision') : NaN;
    if (Number.isNaN(rank) || (isGrant && reentrant.has(rank))) return [];
    if (isGrant) reentrant.add(rank);
    return [{ operation, from, to, rank }];
  });
  return outOfOrder(items)
    .filter(({ later }) => later.operation.call !== 'acquire')
    .map(({ earlier, later }) => ({
      rule: 'revision witness',
      what: `${describe(later)} started after ${describe(earlier)} had returned`,
    }));
}

function describe({ operation, rank }: { readonly operation: Operation; readonly rank: number }): string {
  return `${operation.call} of ${operation.client} at revision ${rank}`;
}
