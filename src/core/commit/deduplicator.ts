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
import { permissionProbes } from '../../store/request/nested-permissions.js';
import { isSpaceExceeded } from '../../store/request/outcome.js';
import { isDenied } from '../../store/request/rejections.js';
import { firstPut } from '../../store/request/txn-limit.js';
import type { Store } from '../../store/store.js';
import { isUnchanged, provesApplied, type Receipt, Receipts, staleReceipt } from '../session/receipts.js';

/** The lease is used for half of its TTL and never renewed, so a receipt outlasts its request by a minute. */
const ttlMs = 120_000;
const receiptDenied = new Error('etcd denied access to the receipt');

type Sent = { isDone: boolean; revision: bigint; response?: WithHeader<TxnResult> } | typeof staleReceipt;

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
  ): Promise<WithHeader<TxnResult<Then, Else>> | undefined> {
    const store = this.#store;
    if (!store.mayDuplicate || this.#isDenied) return store.txn(parts);
    const op = txn(parts);
    if (!hasWrites(op)) return store.txn(parts);
    try {
      return (await this.#withReceipt(op)) as WithHeader<TxnResult<Then, Else>> | undefined;
    } catch (error) {
      const isRejected = onlyReceiptNeedsSpace(op, error) || isConclaveError(error, 'INVALID_REQUEST');
      if (!isRejected && error !== receiptDenied) throw error;
      const response = await store.txn(parts);
      if (error === receiptDenied) this.#disable();
      return response;
    }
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
    return (await receipts.with((receipt) => this.#sendUnlessDenied(op, receipt, id))).response;
  }

  /**
   * A denial is about the receipt only if it recurs after etcd has allowed the caller's keys. Otherwise it may have
   * just ended. The second request has the same receipt, because a proxy's first request may have been applied.
   *
   * @throws `receiptDenied`
   */
  async #sendUnlessDenied(op: TxnOp, receipt: Receipt, lease: bigint): Promise<Sent> {
    try {
      return await this.#send(op, receipt, lease);
    } catch (error) {
      if (!isDenied(error)) throw error;
    }
    const nested = [...op.then, ...op.else].filter(({ kind }) => kind === 'txn');
    const probes = [...permissionProbes(op), ...nested.map((each) => txn({ else: [each] }))];
    await Promise.all(probes.map((probe) => this.#store.txn({ if: probe.if, then: [], else: probe.else })));
    return this.#send(op, receipt, lease).catch((error: unknown) => {
      throw isDenied(error) ? receiptDenied : error;
    });
  }

  async #send(op: TxnOp, receipt: Receipt, lease: bigint): Promise<Sent> {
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
