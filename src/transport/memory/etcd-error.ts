import { TransportError, type TransportStatus } from '../../store/transport.js';

export type EtcdErrorReason =
  | 'emptyKey'
  | 'keyNotFound'
  | 'valueProvided'
  | 'leaseProvided'
  | 'tooManyOps'
  | 'tooLarge'
  | 'duplicateKey'
  | 'compacted'
  | 'futureRevision'
  | 'noSpace'
  | 'leaseNotFound'
  | 'leaseExists'
  | 'leaseTtlTooLarge'
  | 'permissionDenied'
  | 'stopped';

const errorsByReason: Record<EtcdErrorReason, readonly [TransportStatus, string]> = {
  emptyKey: ['invalid-argument', 'etcdserver: key is not provided'],
  keyNotFound: ['invalid-argument', 'etcdserver: key not found'],
  valueProvided: ['invalid-argument', 'etcdserver: value is provided'],
  leaseProvided: ['invalid-argument', 'etcdserver: lease is provided'],
  tooManyOps: ['invalid-argument', 'etcdserver: too many operations in txn request'],
  tooLarge: ['invalid-argument', 'etcdserver: request is too large'],
  duplicateKey: ['invalid-argument', 'etcdserver: duplicate key given in txn request'],
  compacted: ['out-of-range', 'etcdserver: mvcc: required revision has been compacted'],
  futureRevision: ['out-of-range', 'etcdserver: mvcc: required revision is a future revision'],
  noSpace: ['resource-exhausted', 'etcdserver: mvcc: database space exceeded'],
  leaseNotFound: ['not-found', 'etcdserver: requested lease not found'],
  leaseExists: ['failed-precondition', 'etcdserver: lease already exists'],
  leaseTtlTooLarge: ['out-of-range', 'etcdserver: too large lease TTL'],
  permissionDenied: ['permission-denied', 'etcdserver: permission denied'],
  stopped: ['unavailable', 'etcdserver: server stopped'],
};

/**
 * Creates the error with which the engine rejects a request. It has etcd's exact status and text, because
 * higher layers inspect both and must not be able to distinguish the engine from a real server.
 */
export function etcdError(reason: EtcdErrorReason): TransportError {
  const [status, text] = errorsByReason[reason];
  return new TransportError(status, text);
}
