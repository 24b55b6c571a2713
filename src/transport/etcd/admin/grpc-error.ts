import { outcomeOf } from '../../../store/request/outcome.js';
import { TransportError } from '../../../store/transport.js';
import type { ProxyErrors } from '../proxy-errors.js';
import { statuses, tooLargeForProxy } from '../transport-error.js';

/** The error that grpc-js reports for a failed RPC. */
export interface RpcError extends Error {
  readonly code: number;
  readonly details: string;
}

/**
 * The messages that grpc-js 1.14 reports when a call had no connection, so nothing was sent. With any other
 * message, the request may have reached the server. test/transport/etcd/failures.cluster.test.ts verifies when each one
 * occurs.
 */
const neverSent: readonly string[] = [
  'No connection established',
  'Channel closed before call started',
  'Name resolution failed',
];

/**
 * The connection was lost after it was selected but before anything was written. grpc-js reports this as
 * `INTERNAL`.
 */
const notStarted = 'Failed to start HTTP/2 stream';

/** The suffix that grpc-js 1.14 appends to messages even when the note is empty. */
const emptyNote = /\.? *Resolution note: *$/;

export function isRpcError(error: Error): error is RpcError {
  return 'code' in error && 'details' in error;
}

export function toTransportError(error: RpcError, proxyErrors: ProxyErrors): TransportError {
  const details = error.details.replace(emptyNote, '');
  if (details.startsWith(notStarted))
    return new TransportError('unavailable', details, { neverSent: true, cause: error });
  if (details === 'Received HTTP status code 413')
    return new TransportError('invalid-argument', tooLargeForProxy, { cause: error });
  const status = statuses[error.code] ?? 'unknown';
  const failure = new TransportError(status, details, {
    neverSent: status === 'unavailable' && neverSent.some((text) => details.startsWith(text)),
    cause: error,
  });
  // Other failures may come from grpc-js itself. A server that imitates etcd may lack a whole service.
  const mayBeProxy = outcomeOf(failure) === 'refused' && !details.startsWith('unknown service');
  return mayBeProxy ? proxyErrors.classify(failure) : failure;
}
