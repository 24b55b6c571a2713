import type { Session } from '../../core/session/session.js';
import { type Compare, type Op, txn } from '../../store/model/operations.js';
import { type Move, packed } from '../model/batch.js';
import { inUploadWindow, valueBytesOf } from './upload-window.js';

/** With the nested lists of `packed`, this stays within etcd's limit of 128 operations. */
const maxCompares = 80;
/** Leaves room in the request for a claim and for enqueues. */
const maxValueBytes = 256 * 1024;

/** The settlements that will share a transaction. */
interface Batch {
  readonly compares: Compare[];
  readonly ops: Op[];
  moves: number;
  valueBytes: number;
  readonly isApplied: Promise<boolean>;
}

const openBatches = new WeakMap<Session, Batch>();

/**
 * Tries to commit a settlement in one flat transaction with the others that are due for the next request. Either
 * all of them apply or none does. Each compares its claim, so a duplicate request has no effect.
 *
 * @param move must write only keys of its own job
 * @returns false if the caller has to send the move alone, because no other was due or a comparison failed
 * @throws the error of the shared request, which any of the moves may have caused
 */
export function settleTogether(session: Session, move: Move): Promise<boolean> {
  const valueBytes = valueBytesOf(move.then);
  let batch = openBatches.get(session);
  if (
    !batch ||
    batch.compares.length + move.if.length > session.store.txnLimit.scale(maxCompares) ||
    batch.valueBytes + valueBytes > maxValueBytes
  )
    batch = open(session);
  batch.compares.push(...move.if);
  batch.ops.push(...move.then);
  batch.moves++;
  batch.valueBytes += valueBytes;
  return batch.isApplied;
}

function open(session: Session): Batch {
  const { store } = session;
  const commit = async (): Promise<boolean> => {
    await store.untilNextBatch();
    if (openBatches.get(session) === batch) openBatches.delete(session);
    return batch.moves > 1 && inUploadWindow(session, batch.valueBytes, send);
  };
  const send = async (): Promise<boolean> => {
    if (!session.isAlive()) return false;
    const options = { timeoutMs: session.requestTimeoutMs, waitsForBatch: true };
    const { succeeded } = await store.commit(txn({ if: batch.compares, then: packed(batch.ops) }), options);
    return succeeded;
  };
  const batch: Batch = { compares: [], ops: [], moves: 0, valueBytes: 0, isApplied: commit() };
  openBatches.set(session, batch);
  return batch;
}
