import { TransportError, type TransportStatus } from '../../store/transport.js';

/** Statuses indexed by gRPC status code. Code 0 (OK) is not an error. */
export const statuses: readonly TransportStatus[] = [
  'unknown',
  'cancelled',
  'unknown',
  'invalid-argument',
  'deadline-exceeded',
  'not-found',
  'already-exists',
  'permission-denied',
  'resource-exhausted',
  'failed-precondition',
  'aborted',
  'out-of-range',
  'unimplemented',
  'internal',
  'unavailable',
  'data-loss',
  'unauthenticated',
];

/**
 * Describes HTTP status 413. gRPC maps it to `unknown`, but it is a definite rejection: the proxy stopped
 * reading the request, so etcd never received the whole message.
 */
export const tooLargeForProxy =
  'a proxy rejected the request as too large (HTTP status 413); send less data, or raise its limit (client_max_body_size in nginx)';

/**
 * Wraps any other error as `internal`, so that callers see only TransportError. Such an error indicates a
 * bug, either in the transport or in the caller's arguments.
 */
export function asTransportError(error: unknown): TransportError {
  if (error instanceof TransportError) return error;
  return new TransportError('internal', connectionErrorText(error), { cause: error });
}

/**
 * Returns whether the error is a connection failure, as opposed to an error that the server returned. etcd's
 * own errors start with `etcdserver:`.
 */
export function isConnectionFailure({ status, detail }: TransportError): boolean {
  return status === 'unavailable' && !detail.startsWith('etcdserver:');
}

/**
 * Returns whether the server rejected the auth token. The server checks the token before anything else, so
 * such a request was not applied.
 */
export function isStaleToken(error: unknown): boolean {
  if (!(error instanceof TransportError)) return false;
  return [
    'etcdserver: invalid auth token',
    'etcdserver: revision of auth store is old',
    'etcdserver: user name is empty', // authentication was enabled after this client found it disabled
  ].includes(error.detail);
}

/** Returns the message of an error. For a host with several addresses, joins the errors of all attempts. */
export function connectionErrorText(error: unknown): string {
  if (error instanceof AggregateError) return error.errors.map(connectionErrorText).join(', ');
  if (!(error instanceof Error)) return String(error);
  // OpenSSL's full message includes a thread id and source locations, so use only the library and reason.
  const { library, reason } = error as { readonly library?: unknown; readonly reason?: unknown };
  return typeof library === 'string' && typeof reason === 'string' ? `${library}: ${reason}` : error.message;
}
