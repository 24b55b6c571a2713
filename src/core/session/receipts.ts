import { toText } from '../../base/bytes.js';
import { isConclaveError } from '../../base/errors.js';
import type { KeyValue } from '../../store/model/results.js';

/** Reports that a transaction was not applied because another client deleted or changed its receipt's key. */
export const staleSlot: unique symbol = Symbol('stale slot');

/**
 * Records whether a transaction was applied, even if its response was lost and other clients have overwritten
 * its writes.
 *
 * The transaction also writes a receipt: a key on the session's lease that no other client modifies. After a
 * lost response, the fence (see `Epoch`) blocks every duplicate request that has not arrived yet, and the
 * receipt shows whether one was applied. A duplicate that arrives before the fence finds the receipt changed
 * and does nothing, even if another client has undone the first request.
 */
export class Receipts {
  readonly #prefix: string;
  readonly #idle: Slot[] = [];
  #keyCount = 0;
  #operations = 0;

  /** @param keyPrefix the key prefix of the session's receipts */
  constructor(keyPrefix: string) {
    this.#prefix = keyPrefix;
  }

  /**
   * Runs an operation with a receipt. A slot is reused once the outcome of its operation is known, so the
   * number of keys equals the peak number of concurrent operations.
   *
   * @param use returns `staleSlot` to abandon the slot and run again with another
   */
  async with<R extends Settled>(use: (receipt: Receipt) => Promise<R | typeof staleSlot>): Promise<R> {
    const slot = this.#idle.pop() ?? this.#newKey();
    try {
      this.#operations++;
      const result = await use({ value: String(this.#operations), ...slot });
      if (result !== staleSlot) {
        this.#idle.push(result.isDone ? { ...slot, modRevision: result.revision } : slot);
        return result;
      }
    } catch (error) {
      // If the outcome is unknown, a duplicate request may still arrive and would overwrite the next receipt
      // in this slot.
      if (!isConclaveError(error, 'OUTCOME_UNKNOWN')) this.#idle.push(slot);
      throw error;
    }
    return this.with(use);
  }

  #newKey(): Slot {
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

interface Slot {
  readonly key: string;
  /** The mod revision of the key before this operation, or 0n if the slot has not been written yet. */
  readonly modRevision: bigint;
}

interface Settled {
  readonly isDone: boolean;
  readonly revision: bigint;
}

export interface Receipt extends Slot {
  /** A value that is unique within the session. */
  readonly value: string;
}

/** A key that was written at a revision. Comparing its mod revision proves that etcd has reached it. */
export interface Witness {
  readonly key: string;
  readonly revision: bigint;
}
