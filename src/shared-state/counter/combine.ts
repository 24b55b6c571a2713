import { compare, type Compare, type Op, put, remove, txn } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { isInRange, readNumber } from './number-value.js';
import { decodeProposal, encodeResult } from './proposal-value.js';

/** The keys of a stored number, and its description in messages. */
export interface NumberKeys {
  readonly namespace: string;
  readonly key: string;
  readonly proposalPrefix: string;
  readonly title: string;
}

/**
 * Builds the transaction that applies proposals to the stored number in order, writes their results and
 * deletes them. A proposal that does not apply is deleted without a result. The transaction needs no receipt
 * of its own, because a duplicate request finds the proposals deleted.
 *
 * @throws ConflictError if the stored value is not a number
 */
export function combineProposals(
  { namespace, key, title }: NumberKeys,
  stored: KeyValue | undefined,
  proposals: readonly KeyValue[],
): { readonly if: Compare[]; readonly then: Op[] } {
  let value = readNumber(stored, title);
  const results = new Map<string, Op>();
  for (const kv of proposals) {
    const proposal = decodeProposal(kv, namespace);
    if (!proposal || value < proposal.min || value > proposal.max) continue;
    const { receipt, id, amount } = proposal;
    // A restore can revive a proposal whose receipt is in use again, and etcd rejects two puts of one key.
    if (results.has(receipt) || !isInRange(value + amount)) continue;
    // Without the comparison, one deleted receipt would make etcd reject the whole transaction.
    const write = put(receipt, encodeResult(id, value), { ignoreLease: true });
    results.set(receipt, txn({ if: [compare.value(receipt, '=', id)], then: [write] }));
    value += amount;
  }
  return {
    if: [
      compare.modRevision(key, '=', stored?.modRevision ?? 0n),
      ...proposals.map((kv) => compare.modRevision(kv.key, '=', kv.modRevision)),
    ],
    then: [
      ...(results.size > 0 ? [put(key, String(value))] : []),
      ...results.values(),
      ...proposals.map((kv) => remove(kv.key)),
    ],
  };
}
