import { toText } from '../../base/bytes.js';
import { isConclaveError } from '../../base/errors.js';
import type { KeyValue } from '../../store/model/results.js';

/** Reports that a transaction was not applied because another client deleted or changed its receipt's key. */
export const staleReceipt: unique symbol = Symbol('stale receipt');

/**
 * Records whether a transaction was applied, even if its response was lost and other clients have overwritten
 * its writes.
 *
 * The transaction also writes a receipt: a key on the session's lease that no other client modifies. After a
 * lost response, the fence (see `Epoch`) blocks every duplicate request that has not arrived yet, and the
 * receipt shows whether one was applied. A duplicate that arrives before the fence finds the receipt changed
 * and does nothing, even if another client has undone the first request.
 *
 * If an operator deletes a receipt, the next transaction that uses its key fails the comparison, and is retried with
 * another key. If that transaction's response is lost, its outcome is unknown, because the deletion may have removed
 * the proof. Only the deletion of a key's very first receipt, between a lost response and the read, goes undetected,
 * and the transaction is then sent again.
 */
export class Receipts {
  readonly #prefix: string;
  readonly #idle: ReceiptKey[] = [];
  #keyCount = 0;
  #operations = 0;

  /** @param keyPrefix the key prefix of the session's receipts */
  constructor(keyPrefix: string) {
    this.#prefix = keyPrefix;
  }

  /**
   * Runs an operation with a receipt. A key is reused once the outcome of its operation is known, so the
   * number of keys equals the peak number of concurrent operations.
   *
   * @param use returns `staleReceipt` to abandon the key and run again with another
   */
  async with<R extends Settled>(use: (receipt: Receipt) => Promise<R | typeof staleReceipt>): Promise<R> {
    const receiptKey = this.#idle.pop() ?? this.#newKey();
    try {
      this.#operations++;
      const result = await use({ value: String(this.#operations), ...receiptKey });
      if (result !== staleReceipt) {
        this.#idle.push(result.isDone ? { ...receiptKey, modRevision: result.revision } : receiptKey);
        return result;
      }
    } catch (error) {
      // If the outcome is unknown, a duplicate request may still arrive and would overwrite the next receipt
      // under this key.
      if (!isConclaveError(error, 'OUTCOME_UNKNOWN')) this.#idle.push(receiptKey);
      throw error;
    }
    return this.with(use);
  }

  #newKey(): ReceiptKey {
    this.#keyCount++;
    return { key: `${this.#prefix}${this.#keyCount}`, modRevision: 0n };
  }
}

export function provesApplied({ value }: Receipt, kv: KeyValue): boolean {
  return toText(kv.value) === value;
}

export function isUnchanged({ modRevision }: Receipt, kv: KeyValue | undefined): boolean {
  return (kv?.modRevision ?? 0n) === modRevision;
}

interface ReceiptKey {
  readonly key: string;
  /** The mod revision of the key before this operation, or 0n if the key has not been written yet. */
  readonly modRevision: bigint;
}

interface Settled {
  readonly isDone: boolean;
  readonly revision: bigint;
}

export interface Receipt extends ReceiptKey {
  /** A value that is unique within the session. */
  readonly value: string;
}

/** A key that was written at a revision. Comparing its mod revision proves that etcd has reached it. */
export interface Witness {
  readonly key: string;
  readonly revision: bigint;
}
