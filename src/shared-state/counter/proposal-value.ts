import { toText } from '../../base/bytes.js';
import { receiptPrefix } from '../../base/keys.js';
import type { KeyValue } from '../../store/model/results.js';
import type { Update } from './number-value.js';

/** An update that waits in etcd for any process to apply it. */
export interface ProposalValue extends Update {
  /** The key that receives the result. */
  readonly receipt: string;
  /** The value of the receipt until then. It is unique within the session. */
  readonly id: string;
}

export function encodeProposal({ receipt, id, amount, min, max }: ProposalValue): string {
  return JSON.stringify({ v: 1, receipt, id, amount: String(amount), min: String(min), max: String(max) });
}

/** Returns undefined for an unknown format, or if the receipt does not belong to the lease of the proposal. */
export function decodeProposal({ value, lease }: KeyValue, namespace: string): ProposalValue | undefined {
  try {
    const { v, receipt, id, amount, min, max } = JSON.parse(toText(value)) as Record<string, unknown>;
    if (v !== 1 || typeof receipt !== 'string' || typeof id !== 'string') return undefined;
    const start = receiptPrefix(namespace, lease);
    if (!receipt.startsWith(start)) return undefined;
    // An oversized field would make etcd reject the transaction that all proposals share.
    if (![id, receipt.slice(start.length)].every((text) => /^\d{1,16}$/.test(text))) return undefined;
    return {
      receipt,
      id,
      amount: BigInt(String(amount)),
      min: BigInt(String(min)),
      max: BigInt(String(max)),
    };
  } catch {
    return undefined;
  }
}

/** Returns the receipt of a proposal that was applied to the value `before`. */
export function encodeResult(id: string, before: bigint): string {
  return `${id} ${before}`;
}

/** Returns the value to which the proposal was applied, if the receipt proves that it was. */
export function decodeResult(receipt: KeyValue, id: string): bigint | undefined {
  const [, storedId, before] = /^(\d+) (-?\d+)$/.exec(toText(receipt.value)) ?? [];
  return storedId === id && before !== undefined ? BigInt(before) : undefined;
}
