import type { TxnOp } from '../model/operations.js';
import type { Answer, TxnResult } from '../model/results.js';
import type { Transport, UnaryOptions } from '../transport.js';
import type { NestedPermissions } from './nested-permissions.js';
import { depthOf, regroup } from './nesting.js';
import { hasTooManyOps } from './rejections.js';

/** The default of etcd's `--max-txn-ops`, for which the library's batches are sized. */
export const defaultMaxOps = 128;
/**
 * How many independent operations to send in one transaction, with room for a few others or for nesting. It
 * needs no scaling, because `TxnLimit` nests such a list if etcd has a lower limit.
 */
export const maxBatchOps: number = defaultMaxOps - 8;
/** The room for the parts of a transaction that do not shrink with its batch, such as guards and nesting. */
const fixedOps = 16;

/**
 * Adapts transactions to an etcd whose `--max-txn-ops` is below the default.
 *
 * etcd does not report the limit, so it is estimated from rejections. Long lists of operations are then nested,
 * which needs no help from the caller. Only a batch with many comparisons has to shrink (`scale`, `adapt`).
 */
export class TxnLimit {
  readonly #transport: Transport;
  readonly #permissions: NestedPermissions;
  #maxOps = defaultMaxOps;

  constructor(transport: Transport, permissions: NestedPermissions) {
    this.#permissions = permissions;
    this.#transport = transport;
  }

  /** The estimated limit: the largest power of two that is below the depth of every rejected transaction. */
  get maxOps(): number {
    return this.#maxOps;
  }

  /** Scales a batch size that suits the default limit to the estimated limit. Returns at least 1. */
  scale(count: number): number {
    return Math.max(1, Math.floor((count * (this.#maxOps - fixedOps)) / (defaultMaxOps - fixedOps)));
  }

  /** Calls `attempt`, and calls it again if etcd rejected a batch that was sized for a higher limit. */
  async adapt<T>(attempt: () => Promise<T>): Promise<T> {
    for (;;) {
      const assumed = this.#maxOps;
      try {
        return await attempt();
      } catch (error) {
        if (!hasTooManyOps(error) || this.#maxOps === assumed) throw error;
      }
    }
  }

  /** Sends a transaction like `Transport.unary`, with more nesting if it exceeds the estimated limit. */
  send(endpoint: string, op: TxnOp, options: UnaryOptions): Promise<Answer<TxnResult>> {
    return this.#maxOps < defaultMaxOps && this.#needsNesting(op)
      ? this.#sendNested(endpoint, op, options)
      : this.sendOriginalFirst(endpoint, op, options);
  }

  /**
   * Like `send`, but nests the transaction only after etcd has rejected it. The estimate may be too low, and
   * etcd validates nested writes less strictly: it accepts a put and a delete of the same key.
   */
  async sendOriginalFirst(endpoint: string, op: TxnOp, options: UnaryOptions): Promise<Answer<TxnResult>> {
    try {
      return await this.#transport.unary(endpoint, 'txn', op, options);
    } catch (error) {
      if (!hasTooManyOps(error)) throw error;
      this.#lowerBelow(op);
      if (!this.#needsNesting(op)) throw error;
      return this.#sendNested(endpoint, op, options);
    }
  }

  async #sendNested(endpoint: string, op: TxnOp, options: UnaryOptions): Promise<Answer<TxnResult>> {
    const regrouped = regroup(op);
    const isSmaller = depthOf(regrouped.op) < depthOf(op);
    const sent = isSmaller ? regrouped.op : op;
    if (isSmaller && this.#transport.hasUser && !this.#permissions.areChecked(endpoint))
      await this.#permissions.authorize(endpoint, op, options);
    try {
      const response = await this.#transport.unary(endpoint, 'txn', sent, options);
      return isSmaller ? regrouped.restore(response) : response;
    } catch (error) {
      if (hasTooManyOps(error)) this.#lowerBelow(sent);
      throw error;
    }
  }

  /** A transaction that exceeds even the default limit is sent as it is, so that etcd decides. */
  #needsNesting(op: TxnOp): boolean {
    const depth = depthOf(op);
    return depth > this.#maxOps && depth <= defaultMaxOps;
  }

  #lowerBelow(rejected: TxnOp): void {
    const depth = depthOf(rejected);
    while (this.#maxOps >= depth && this.#maxOps > 1) this.#maxOps /= 2;
  }
}
