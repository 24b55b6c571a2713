import type { Compare, Op, TxnOp } from '../../src/index.js';
import type { RequestTo } from '../../src/testing/index.js';
import { isFormat2 } from '../support/queue-format.js';

type Txn = RequestTo<'txn'>;

/** Flattens nested transactions into their operations. */
function flat(ops: readonly Op[]): readonly Exclude<Op, TxnOp>[] {
  return ops.flatMap((op) => (op.kind === 'txn' ? flat([...op.then, ...op.else]) : [op]));
}

function keysOf(kind: 'put' | 'remove', ops: readonly Op[]): readonly string[] {
  return flat(ops).flatMap((op) => {
    if (op.kind === 'put' && kind === 'put') return [text(op.key)];
    if (op.kind === 'remove' && kind === 'remove') return [text(op.range.key)];
    return [];
  });
}

const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString();
export const puts = ({ then }: Txn, part: string): boolean =>
  keysOf('put', then).some((key) => key.includes(part));
const removes = ({ then }: Txn, part: string): boolean =>
  keysOf('remove', then).some((key) => key.includes(part));
const isWrite = ({ then }: Txn): boolean => flat(then).some(({ kind }) => kind !== 'get');

/**
 * Matches a read-only transaction, such as the read of the current revision and the floors before a write.
 */
export const isRead = (request: Txn): boolean => !isWrite(request);
export const isEnqueue = (request: Txn): boolean => puts(request, '/job/');
export const isClaim = (request: Txn): boolean =>
  isFormat2() ? runComparisons(request).some(({ operand }) => operand === 0n) : puts(request, '/active/');
/** Returns the number of jobs that a claim names, including its spares. */
export const candidatesIn = ({ then }: Txn): number =>
  keysOf('remove', then).filter((key) => key.includes('/ready/')).length;
/** Matches the settlement of a delivery, whatever its outcome. */
export const isSettlement = (request: Txn): boolean =>
  isFormat2()
    ? isOfWorker(request) && (changesRun(request) || removes(request, '/job/'))
    : removes(request, '/active/') && hasToken(request);
/** Matches the request that recovers a job of a lost worker. */
export const isReclaim = (request: Txn): boolean =>
  isFormat2()
    ? !isOfWorker(request) && changesRun(request) && !marksJob(request)
    : removes(request, '/active/') && !hasToken(request);
export const isPromotion = (request: Txn): boolean => removes(request, '/delayed/');
/** Matches the request that corrects the due time of a delayed job for clock skew. */
export const isCorrection = (request: Txn): boolean => isPromotion(request) && puts(request, '/delayed/');
/** Matches the request that lets a job of a group start. */
export const isFill = (request: Txn): boolean =>
  isFormat2()
    ? removes(request, '/live/group/') && isOfWorker(request)
    : puts(request, '/slot/') && !isEnqueue(request);
/** Matches the request that returns ready jobs to their group. */
export const isYield = (request: Txn): boolean =>
  removes(request, '/ready/') && removes(request, '/slot/') && puts(request, '/group/');
export const isCancel = (request: Txn): boolean => puts(request, '/cancel/');
/** Matches the request that cancels a waiting job. */
export const isCancelled = (request: Txn): boolean =>
  removes(request, '/job/') &&
  (isFormat2() ? !isOfWorker(request) : removes(request, '/ready/') && !isClaim(request));
export const isPause = (request: Txn): boolean => puts(request, '/workers/paused');
/** Matches the request with which a worker starts to wait for jobs. */
export const isWorkerTicketCreation = (request: Txn): boolean =>
  puts(request, isFormat2() ? '/live/worker/' : '/workers/t/');
export const isWakeUp = ({ then }: Txn): boolean =>
  flat(then).some((op) => op.kind === 'put' && op.ignoreValue);
export const isFloorMove = (request: Txn): boolean => puts(request, '/floor/') && !isEnqueue(request);
/** Matches the request that records that a dependency of a job has finished. */
export const isDependencyUpdate = (request: Txn): boolean => puts(request, '/ended/');
/** Matches the request that releases held jobs. */
export const isRelease = (request: Txn): boolean =>
  removes(request, '/held/') && !puts(request, '/cancelled/');
/** Matches the request that deletes the floors of groups without jobs. */
export const isForgetting = (request: Txn): boolean => removes(request, '/floor/group/');

/** Checks whether the transaction removes a claim, which is a key below the job's `active/` key. */
function hasToken({ then }: Txn): boolean {
  return keysOf('remove', then).some((key) => /\/active\/[^/]+\//.test(key));
}
export const isPermitRelease = (request: Txn): boolean => removes(request, '/permits/t/');

// Format 2

function comparisonsOf(request: Txn): readonly Compare[] {
  return [...request.if, ...request.then.flatMap((op) => (op.kind === 'txn' ? comparisonsOf(op) : []))];
}

function runComparisons(request: Txn): readonly Compare[] {
  return comparisonsOf(request).filter(
    ({ target, range }) => target === 'modRevision' && text(range.key).includes('/run/'),
  );
}

function changesRun(request: Txn): boolean {
  return runComparisons(request).some(({ operand }) => operand !== 0n);
}

/** Checks whether the transaction requires that a worker's key is the one that it registered. */
function isOfWorker(request: Txn): boolean {
  return comparisonsOf(request).some(
    ({ target, range }) => target === 'createRevision' && text(range.key).includes('/live/worker/'),
  );
}

/** Checks whether the transaction cancels or force-releases a running job. */
function marksJob(request: Txn): boolean {
  const isFence = (op: Op): boolean =>
    op.kind === 'put' && op.value.length === 0 && text(op.key).includes('/place/');
  return isCancel(request) || flat(request.then).some(isFence);
}
