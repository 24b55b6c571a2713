import { isConclaveError } from '../../base/errors.js';
import { TransportError } from '../transport.js';
import { fromProxy, isUntrusted } from './outcome.js';

/** Returns whether etcd rejected a request because the user's roles do not allow it. */
export function isDenied(error: unknown): boolean {
  return detailOf(error).includes('permission denied');
}

/**
 * Returns whether a login or certificate was rejected, but the `password` or `tls` function has worked before
 * and may return a new one.
 */
export function isAwaitingCredentials(error: unknown): boolean {
  return isConclaveError(error, 'AUTH') && transportErrorIn(error)?.isTemporary === true;
}

/** Returns whether a TLS handshake failed because either side rejected the other's certificate. */
export function isCertificateRejected(error: unknown): boolean {
  const cause = transportErrorIn(error);
  return cause !== undefined && isUntrusted(cause);
}

/** Returns whether etcd rejected a transaction for exceeding `--max-txn-ops`. Nothing was applied. */
export function hasTooManyOps(error: unknown): boolean {
  return detailOf(error).includes('too many operations');
}

/** Returns whether the member rejected a request because it is a learner. */
export function isRejectedByLearner(error: unknown): boolean {
  return detailOf(error).includes('rpc not supported for learner');
}

/** The cause by which `hasConflictingClusters` recognizes an error. */
export class ClusterConflict extends Error {
  override readonly name = 'ClusterConflict';
}

/** Returns whether the client could not choose a cluster, because its endpoints disagree. */
export function hasConflictingClusters(error: unknown): boolean {
  return error instanceof ClusterConflict || (error instanceof Error && hasConflictingClusters(error.cause));
}

/** Returns etcd's message from the error or from one of its causes. */
function detailOf(error: unknown): string {
  const detail = transportErrorIn(error)?.detail ?? '';
  return detail.startsWith(fromProxy) ? '' : detail;
}

function transportErrorIn(error: unknown): TransportError | undefined {
  if (error instanceof TransportError) return error;
  return error instanceof Error ? transportErrorIn(error.cause) : undefined;
}
