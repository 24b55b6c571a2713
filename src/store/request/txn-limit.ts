import { type Op, put, type PutOp, txn, type TxnOp } from '../model/operations.js';
import type { WithHeader, OpResult, TxnResult } from '../model/results.js';
import type { Transport, UnaryOptions } from '../transport.js';
import type { NestedPermissions } from './nested-permissions.js';
import { nestReads, readsToNest, unnestResults } from './nested-reads.js';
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
  readonly #flat = new WeakSet<readonly Op[]>();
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

  /** Checks whether a transaction is within the estimated limit, if necessary in nested form. */
  fits(op: TxnOp): boolean {
    return sentDepthOf(op) <= this.#maxOps || sentDepthOf(regroup(op).op) <= this.#maxOps;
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

  /** Returns as many leading operations as fit, as a `then` branch that is never nested. Call it within `adapt`. */
  flatBatchOf<O extends Op>(ops: readonly O[]): readonly O[] {
    const batch = ops.slice(0, this.#maxOps);
    this.#flat.add(batch);
    return batch;
  }

  /** Sends one of the library's transactions like `Transport.unary`, with more nesting if it exceeds the estimated limit. */
  send(endpoint: string, op: TxnOp, options: UnaryOptions): Promise<WithHeader<TxnResult>> {
    return this.#maxOps < defaultMaxOps && this.#needsRegrouping(op)
      ? this.#sendRegrouped(endpoint, op, options)
      : this.#sendOriginalFirst(endpoint, op, options);
  }

  /**
   * Like `send`, for a transaction that the application may have built. Its reads are subject to the user's role
   * even if they get nested. It is regrouped only after etcd has rejected it, because the estimate may be too low,
   * and etcd validates nested writes less strictly: it accepts a put and a delete of the same key.
   */
  async sendForApplication(
    endpoint: string,
    op: TxnOp,
    options: UnaryOptions,
  ): Promise<WithHeader<TxnResult>> {
    const reads = this.#transport.hasUser ? readsToNest(op) : [];
    // Even if this member checks nested reads, others may not during an upgrade, and would apply the writes.
    if (reads.length > 0) await this.#permissions.authorize(endpoint, txn({ then: reads }), options);
    return this.#sendOriginalFirst(endpoint, op, options);
  }

  async #sendOriginalFirst(
    endpoint: string,
    op: TxnOp,
    options: UnaryOptions,
  ): Promise<WithHeader<TxnResult>> {
    try {
      return await this.#transmit(endpoint, op, options);
    } catch (error) {
      if (!hasTooManyOps(error) || !this.#needsRegrouping(op)) throw error;
      return this.#sendRegrouped(endpoint, op, options);
    }
  }

  async #sendRegrouped(endpoint: string, op: TxnOp, options: UnaryOptions): Promise<WithHeader<TxnResult>> {
    const regrouped = regroup(op);
    if (sentDepthOf(regrouped.op) >= sentDepthOf(op)) return this.#transmit(endpoint, op, options);
    if (this.#transport.hasUser && !this.#permissions.areChecked(endpoint))
      await this.#permissions.authorize(endpoint, op, options);
    return regrouped.restore(await this.#transmit(endpoint, regrouped.op, options));
  }

  /**
   * Every transaction that can write leaves the store here, so none can make etcd's members diverge. Permission
   * probes bypass this method, but their writes are in a branch that never runs.
   */
  async #transmit(endpoint: string, op: TxnOp, options: UnaryOptions): Promise<WithHeader<TxnResult>> {
    const sent = nestReads(op);
    try {
      const response = await this.#transport.unary(endpoint, 'txn', sent, options);
      return sent === op ? response : unnestResults(op, response);
    } catch (error) {
      if (hasTooManyOps(error)) this.#lowerBelow(sent);
      throw error;
    }
  }

  /** A transaction that exceeds even the default limit is sent as it is, so that etcd decides. */
  #needsRegrouping(op: TxnOp): boolean {
    return sentDepthOf(op) > this.#maxOps && depthOf(op) <= defaultMaxOps && !this.#flat.has(op.then);
  }

  #lowerBelow(rejected: TxnOp): void {
    const depth = depthOf(rejected);
    while (this.#maxOps >= depth && this.#maxOps > 1) this.#maxOps /= 2;
  }
}

/** The length to which `regroup` shortens lists. With 4, a list of 128 operations has a depth of 14. */
const fanOut = 4;

/** A transaction in another form, with the same effect. */
interface Regrouped {
  readonly op: TxnOp;
  /** Converts the response to the one that the original transaction would have had. */
  readonly restore: (response: WithHeader<TxnResult>) => WithHeader<TxnResult>;
}

/**
 * Returns the number that etcd's `--max-txn-ops` limits: the sum, over all nesting levels, of the longest list
 * of operations or comparisons.
 */
export function depthOf({ if: compares, then, else: otherwise }: TxnOp): number {
  let below = 0;
  for (const op of then) if (op.kind === 'txn') below = Math.max(below, depthOf(op));
  for (const op of otherwise) if (op.kind === 'txn') below = Math.max(below, depthOf(op));
  return Math.max(compares.length, then.length, otherwise.length) + below;
}

function sentDepthOf(op: TxnOp): number {
  return depthOf(nestReads(op));
}

/**
 * Reduces the depth of a transaction by nesting long lists of operations in unconditional transactions. A list
 * of comparisons cannot be shortened, because all of them have to succeed together.
 */
export function regroup(original: TxnOp): Regrouped {
  const groups = new Set<Op>();
  const shorten = (ops: readonly Op[], length: number): readonly Op[] => {
    if (ops.length <= length) return ops.map((op) => (op.kind === 'txn' ? nest(op) : op));
    const size = Math.ceil(ops.length / length);
    return Array.from({ length: Math.ceil(ops.length / size) }, (_, i) => {
      const group = nest(txn({ then: ops.slice(i * size, (i + 1) * size) }));
      groups.add(group);
      return group;
    });
  };
  const nest = (op: TxnOp): TxnOp => {
    const length = Math.max(fanOut, op.if.length);
    return { ...op, then: shorten(op.then, length), else: shorten(op.else, length) };
  };
  const flatten = (op: TxnOp, { succeeded, responses }: TxnResult): readonly OpResult[] =>
    responses.flatMap((response, i) => {
      const sent = (succeeded ? op.then : op.else)[i];
      if (sent?.kind !== 'txn' || response.kind !== 'txn') return [response];
      const inner = flatten(sent, response);
      return groups.has(sent) ? inner : [{ ...response, responses: inner }];
    });

  const nested = nest(original);
  const hidden = hiddenPut(nested);
  return {
    op: hidden ? combineTxns([nested], hidden) : nested,
    restore: (response) => {
      const result = hidden ? (response.responses[0] as TxnResult) : response;
      return { ...result, header: response.header, responses: flatten(nested, result) };
    },
  };
}

/**
 * Combines transactions into one. Older servers check only top-level puts against the quota; nested puts
 * succeed even during a `NOSPACE` alarm (measured on 3.4.23). To enforce the quota, the combined transaction
 * also has a top-level put, in a branch that never runs. That put uses the key of `probe`, which is one of
 * the nested puts.
 */
export function combineTxns(ops: readonly TxnOp[], probe: PutOp | undefined): TxnOp {
  return txn({ then: ops, else: probe ? [put(probe.key, '')] : [] });
}

/** Returns the first nested put of a transaction that has no top-level put. */
export function hiddenPut(op: TxnOp): PutOp | undefined {
  let hidden: PutOp | undefined;
  for (const branch of [op.then, op.else])
    for (const each of branch) {
      if (each.kind === 'put') return undefined;
      if (each.kind === 'txn') hidden ??= firstPut([each]);
    }
  return hidden;
}

export function firstPut(ops: readonly Op[]): PutOp | undefined {
  for (const op of ops) {
    if (op.kind === 'put') return op;
    const found = op.kind === 'txn' ? (firstPut(op.then) ?? firstPut(op.else)) : undefined;
    if (found) return found;
  }
  return undefined;
}
