import { grouped } from '../../workload/grouped.js';
import type { Change, Violation } from '../record.js';

/** A value of a counter or an id generator, and the period during which it was current. */
export interface Version {
  readonly value: bigint;
  readonly revision: number;
  readonly from: number;
  readonly to: number;
}

/** Returns the stored values of a number, starting with the 0 of the missing key. */
export function storedVersionsOf(changes: readonly Change[], key: string): Version[] {
  const puts = changes.filter((change) => change.key === key);
  return [{ value: '0', revision: 0, at: -Infinity }, ...puts].map(({ value, revision, at }, i) => {
    return { value: BigInt(value), revision, from: at, to: puts[i]?.at ?? Infinity };
  });
}

/**
 * Also returns the values between the proposals that share a transaction, which only their receipts show. Each
 * version then results from one batch of one client.
 */
export function allVersionsOf(changes: readonly Change[], key: string): Version[] {
  const transactions = grouped(changes, ({ revision }) => revision);
  return storedVersionsOf(changes, key).flatMap((stored) => {
    const befores = (transactions.get(stored.revision) ?? []).flatMap((change) =>
      change.key.includes('/did/') ? (/^\d+ (-?\d+)$/.exec(change.value)?.[1] ?? []) : [],
    );
    const between = befores.slice(1).map((value) => ({ ...stored, value: BigInt(value), to: stored.from }));
    return [...between, stored];
  });
}

/** Checks that no transaction applies a proposal while it leaves an older one waiting. */
export function checkProposalOrder(changes: readonly Change[], key: string): Violation[] {
  const own = changes.filter((change) => change.key === key || change.key.startsWith(`${key}/proposal/`));
  const waiting = new Map<string, number>();
  const violations: Violation[] = [];
  for (const [revision, transaction] of grouped(own, (change) => change.revision)) {
    let newestRemoved = 0;
    for (const change of transaction.filter((each) => each.key !== key)) {
      newestRemoved = Math.max(newestRemoved, waiting.get(change.key) ?? 0);
      if (change.type === 'put') waiting.set(change.key, change.createRevision);
      else waiting.delete(change.key);
    }
    if (!transaction.some((change) => change.key === key)) continue;
    for (const [proposal, created] of waiting)
      if (created < newestRemoved)
        violations.push({ rule: 'proposal-order', what: `revision ${revision} passed over ${proposal}` });
  }
  return violations;
}

/** Returns the events for `sometimes` that show contention. */
export function contentionIn(changes: readonly Change[], key: string): string[] {
  const shared = allVersionsOf(changes, key).filter(({ from, to }) => from === to);
  return shared.map(() => 'proposals shared a transaction');
}
