import { isConclaveError, OutcomeUnknownError, UnavailableError } from '../../base/errors.js';
import { receiptPrefix } from '../../base/keys.js';
import {
  compare,
  get,
  hasWrites,
  type Op,
  put,
  txn,
  type TxnOp,
  type TxnParts,
} from '../../store/model/operations.js';
import { type WithHeader, kvsOf, type TxnResult } from '../../store/model/results.js';
import { unthrottled } from '../../store/request/caller.js';
import { isSpaceExceeded } from '../../store/request/outcome.js';
import { isDenied } from '../../store/request/rejections.js';
import { firstPut } from '../../store/request/txn-limit.js';
import type { Store } from '../../store/store.js';
import { isUnchanged, provesApplied, type Receipt, Receipts, staleReceipt } from '../session/receipts.js';

/** The lease is used for half of its TTL and never renewed, so a receipt outlasts its request by a minute. */
const ttlMs = 120_000;

/**
 * Adds a receipt to a transaction if a proxy may resend it. Nothing else distinguishes the writes of an
 * earlier duplicate from the same writes by another client. The receipts need no session.
 */
export class Deduplicator {
  readonly #store: Store;
  readonly #namespace: string;
  #lease: Promise<{ readonly id: bigint; readonly receipts: Receipts }> | undefined;
  #grantedAt = -Infinity;
  #isDenied = false;

  constructor(store: Store, namespace: string) {
    this.#store = store;
    this.#namespace = namespace;
  }

  /** Implements `Store.deduplicatedTxn`. If etcd rejects the receipt, it sends the transaction without it. */
  async txn<Then extends readonly Op[], Else extends readonly Op[]>(
    parts: TxnParts<Then, Else>,
    areKeysAllowed = false,
  ): Promise<WithHeader<TxnResult<Then, Else>> | undefined> {
    const store = this.#store;
    if (!store.mayDuplicate || this.#isDenied) return store.txn(parts);
    const op = txn(parts);
    if (!hasWrites(op)) return store.txn(parts);
    try {
      return (await this.#withReceipt(op)) as WithHeader<TxnResult<Then, Else>> | undefined;
    } catch (error) {
      // Only a denial that recurs after this check is about the receipt, and not one that has just ended.
      if (isDenied(error) && !areKeysAllowed) {
        await this.#checkPermissions(op);
        return this.txn(parts, true);
      }
      if (!onlyReceiptNeedsSpace(op, error) && !isDenied(error) && !isConclaveError(error, 'INVALID_REQUEST'))
        throw error;
      const response = await store.txn(parts);
      if (isDenied(error)) this.#disable();
      return response;
    }
  }

  /** etcd also checks the branch that it does not run. @throws AuthError if it denies a key of `op` */
  async #checkPermissions(op: TxnOp): Promise<void> {
    await this.#store.txn({ then: [], else: [op] }).catch((error: unknown) => {
      if (isDenied(error)) throw error;
    });
  }

  async #withReceipt(op: TxnOp): Promise<WithHeader<TxnResult> | undefined> {
    const now = this.#store.runtime.now();
    if (!this.#lease || now - this.#grantedAt > ttlMs / 2) {
      this.#grantedAt = now;
      const granting = this.#store.lease.grant({ ttlSeconds: ttlMs / 1_000 });
      this.#lease = granting.then(({ id }) => ({
        id,
        receipts: new Receipts(receiptPrefix(this.#namespace, id)),
      }));
    }
    const { id, receipts } = await this.#lease.catch((cause: unknown) => {
      this.#lease = undefined;
      if (!isConclaveError(cause, 'OUTCOME_UNKNOWN')) throw cause;
      throw new UnavailableError(`failed to grant a lease for receipts: ${cause.message}`, { cause });
    });
    return (await receipts.with((receipt) => this.#send(op, receipt, id))).response;
  }

  async #send(
    op: TxnOp,
    receipt: Receipt,
    lease: bigint,
  ): Promise<{ isDone: boolean; revision: bigint; response?: WithHeader<TxnResult> } | typeof staleReceipt> {
    const { key, value, modRevision } = receipt;
    const response = await this.#store
      .txn({
        if: [...op.if, compare.modRevision(key, '=', modRevision)],
        then: [...op.then, put(key, value, { lease })],
        else: [...op.else, get(key)],
      })
      .catch(async (error: unknown) => {
        if (isConclaveError(error, 'NOT_FOUND')) await this.#confirm(lease);
        if (!onlyReceiptNeedsSpace(op, error)) throw error;
        // etcd applies the request that crosses the quota, although it reports an error.
        const read = await this.#store.get(key, unthrottled).catch(() => undefined);
        if (read && isUnchanged(receipt, read.kvs[0])) throw error;
        throw new OutcomeUnknownError('etcd is over quota, and the transaction may have been applied');
      });
    const { succeeded: isDone, header, responses } = response;
    if (!isDone) {
      const [kv] = kvsOf(responses.slice(-1));
      if (!kv) await this.#confirm(lease);
      else if (provesApplied(receipt, kv)) return { isDone: true, revision: kv.modRevision };
      if (!isUnchanged(receipt, kv)) return staleReceipt;
    }
    return {
      isDone,
      revision: header.revision,
      response: { ...response, responses: responses.slice(0, -1) },
    };
  }

  /** A missing receipt proves that nothing was applied only if its lease still exists. */
  async #confirm(lease: bigint): Promise<void> {
    const status = await this.#store.lease.timeToLive(lease, unthrottled).catch(() => undefined);
    if (status && status.ttlSeconds > 0) return;
    this.#lease = undefined;
    throw new OutcomeUnknownError(
      `a proxy may have resent the transaction, and its receipt may have expired with lease ${lease.toString(16)}`,
    );
  }

  #disable(): void {
    if (this.#isDenied) return;
    this.#isDenied = true;
    this.#store.reporter.warn(
      `etcd is behind Envoy, whose retries can apply a transaction twice, and this user may not write the receipts that prevent it. Grant it ${this.#namespace}/did/, or disable the retries.`,
    );
  }
}

function onlyReceiptNeedsSpace(op: TxnOp, error: unknown): boolean {
  return isSpaceExceeded(error) && !firstPut([op]);
}
