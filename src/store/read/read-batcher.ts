import { isConclaveError } from '../../base/errors.js';
import type { Runtime } from '../../base/runtime.js';
import type { GetOp } from '../model/operations.js';
import { maxBatchOps } from '../request/txn-limit.js';
import { readTogether } from './read-together.js';
import type { GetResult } from '../model/results.js';
import { unthrottledStore } from '../traffic-classes.js';
import type { Store } from '../store.js';

export interface Reading {
  readonly revision: bigint;
  readonly results: readonly GetResult[];
}

export interface PendingRead {
  readonly ops: readonly GetOp[];
  readonly resolve: (reading: Reading | Promise<Reading>) => void;
}

/**
 * Batches the reads requested in the same event loop iteration. Thousands of callers may wake up on the same
 * response and then all read.
 */
export class ReadBatcher {
  readonly #store: Store;
  readonly #runtime: Runtime;
  #pending: PendingRead[] = [];

  constructor(store: Store, runtime: Runtime) {
    this.#store = unthrottledStore(store);
    this.#runtime = runtime;
  }

  /**
   * Runs reads at a single revision.
   *
   * @param ops the reads, which must fit in one transaction
   * @throws the same errors as a read-only `Store.txn`
   */
  read(ops: readonly GetOp[]): Promise<Reading> {
    const reading = new Promise<Reading>((resolve) => this.#pending.push({ ops, resolve }));
    if (!this.#runtime.afterArrivals) this.#flush();
    else if (this.#pending.length === 1) this.#runtime.afterArrivals(() => this.#flush());
    return reading;
  }

  /**
   * Sends one transaction per event loop iteration. Sending thousands together, and handling their responses,
   * would block the event loop.
   */
  #flush(): void {
    // A longer list would be nested, and etcd runs a nested transaction like a write, which blocks all others.
    const next = dequeueReads(this.#pending, Math.min(maxBatchOps, this.#store.txnLimit.maxOps));
    if (this.#pending.length > 0) this.#runtime.afterArrivals?.(() => this.#flush());
    this.#send(next);
  }

  #send(batch: readonly PendingRead[]): void {
    if (batch.length === 0) return;
    const ops = batch.flatMap((pendingRead) => pendingRead.ops);
    const reading = readTogether(this.#store, ops);
    let next = 0;
    for (const pendingRead of batch) {
      const first = next;
      next += pendingRead.ops.length;
      const end = next;
      const own = reading.then(
        ({ revision, results }) => ({ revision, results: results.slice(first, end) }),
        (error: unknown) => {
          // The denied read may belong to another caller in the batch, so retry these reads separately.
          if (batch.length === 1 || !isConclaveError(error, 'AUTH')) throw error;
          return readTogether(this.#store, pendingRead.ops);
        },
      );
      pendingRead.resolve(own);
    }
  }
}

/** Dequeues as many pending reads as fit in `maxOps` operations, and always at least one. */
export function dequeueReads(pending: PendingRead[], maxOps: number): readonly PendingRead[] {
  let count = 0;
  const tooMany = pending.findIndex(({ ops }) => {
    count += ops.length;
    return count > maxOps;
  });
  return pending.splice(0, tooMany < 0 ? Infinity : Math.max(1, tooMany));
}
