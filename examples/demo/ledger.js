// Locks and fencing: each worker acquires the lock, records the next payment and releases the lock, until all payments
// are recorded.
import { setTimeout as delay } from 'node:timers/promises';
import { isConclaveError, prefix, put, toText } from 'conclave';

export const ledgerKey = 'demo/ledger';
const entryPrefix = 'demo/entries/';
const workMs = 50;

/** Returns the number of recorded payments and their sum. */
export async function readLedger(store) {
  const { kvs } = await store.get(ledgerKey);
  return kvs[0] ? JSON.parse(toText(kvs[0].value)) : { count: 0, cents: 0 };
}

/** Returns a map from payment id to the name and fencing token of the worker that recorded the payment. */
export async function readEntries(store) {
  const { kvs } = await store.get(prefix(entryPrefix));
  return new Map(
    kvs.map(({ key, value }) => [toText(key).slice(entryPrefix.length), JSON.parse(toText(value))]),
  );
}

/** Records payments in the ledger. An instance can run only once. */
export class LedgerWriter {
  #conclave;
  #name;
  #payments;
  #emit;
  #shouldFreeze = false;
  #unfreeze = () => {};
  /** An entry whose transaction was sent but got no response. */
  #unconfirmed;

  constructor(conclave, { name, payments, emit }) {
    this.#conclave = conclave;
    this.#name = name;
    this.#payments = payments;
    this.#emit = emit;
  }

  /** Makes the writer stop just before it writes, the next time it holds the lock. */
  freeze() {
    this.#shouldFreeze = true;
  }

  /** Lets a frozen writer send its write. */
  unfreeze() {
    this.#unfreeze();
  }

  /** Resolves when all payments are recorded. */
  async run() {
    while (!(await this.#recordNext().catch((error) => this.#reportError(error))));
  }

  /** @returns true if no payments are left */
  async #recordNext() {
    const hold = await this.#conclave.mutex('ledger').acquire();
    try {
      if (this.#unconfirmed) await this.#resolveUnconfirmed();
      const { store } = this.#conclave;
      const ledger = await readLedger(store);
      const payment = this.#payments[ledger.count];
      if (!payment) return true;
      const entry = { ...payment, token: String(hold.fencingToken) };
      this.#emit({ type: 'acquired', token: entry.token, key: hold.key });
      const writes = [
        put(ledgerKey, JSON.stringify({ count: ledger.count + 1, cents: ledger.cents + payment.cents })),
        put(entryPrefix + payment.id, JSON.stringify({ by: this.#name, token: entry.token })),
      ];
      if (this.#shouldFreeze) await this.#writeAfterFreeze(hold, writes, entry);
      else await this.#write(hold, writes, entry);
      return false;
    } finally {
      await hold[Symbol.asyncDispose]();
    }
  }

  /** The normal path: `commit()` checks that the lock is still held and applies the writes in one transaction. */
  async #write(hold, writes, entry) {
    await delay(workMs);
    try {
      await hold.commit(writes);
    } catch (error) {
      if (isConclaveError(error, 'OUTCOME_UNKNOWN')) this.#unconfirmed = entry;
      throw error;
    }
    this.#emit({ type: 'recorded', ...entry });
  }

  /**
   * Simulates a pause at the worst moment, after the last local check of the lock. Only the guard in the transaction
   * can then stop the write.
   */
  async #writeAfterFreeze(hold, writes, entry) {
    this.#shouldFreeze = false;
    const guard = hold.guard();
    const unfrozen = new Promise((resolve) => (this.#unfreeze = resolve));
    this.#emit({ type: 'frozen', ...entry, key: hold.key });
    await unfrozen;
    const { succeeded } = await this.#conclave.store.txn({ if: guard, then: writes });
    this.#emit({ type: succeeded ? 'recorded' : 'rejected', ...entry });
  }

  /** The hold that guarded the write has ended, so a write that has not been applied yet never will be. */
  async #resolveUnconfirmed() {
    const stored = (await readEntries(this.#conclave.store)).get(this.#unconfirmed.id);
    if (stored?.token === this.#unconfirmed.token) this.#emit({ type: 'recorded', ...this.#unconfirmed });
    this.#unconfirmed = undefined;
  }

  #reportError(error) {
    if (!isConclaveError(error)) throw error;
    this.#emit({ type: 'error', message: error.message });
    return false;
  }
}
