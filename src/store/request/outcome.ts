import {
  AlreadyExistsError,
  AuthError,
  CompactedError,
  type ConclaveError,
  FutureRevisionError,
  InvalidRequestError,
  NotFoundError,
  OutcomeUnknownError,
  ResourceExhaustedError,
  UnavailableError,
  UnsupportedError,
} from '../../base/errors.js';
import { describeLookalike, shimRejection } from '../../base/lookalikes.js';
import type { TransportError, TransportStatus } from '../transport.js';

/**
 * What a failure means for the request.
 *
 * - `not-done`: the request definitely had no effect, and can be retried on any endpoint.
 * - `unknown`: the request may have been applied, or may be applied at any later time.
 * - `refused`: the request definitely had no effect, and a retry would fail the same way.
 */
export type RequestOutcome = 'not-done' | 'unknown' | 'refused';

type MakeError = (message: string, options: ErrorOptions) => ConclaveError;

const alreadyExists: MakeError = (message, options) => new AlreadyExistsError(message, options);
const denied: MakeError = (message, options) => new AuthError(message, options);
const invalid: MakeError = (message, options) => new InvalidRequestError(message, options);
const notFound: MakeError = (message, options) => new NotFoundError(message, options);
const unsupported: MakeError = (message, options) => new UnsupportedError(message, options);

interface KnownError {
  readonly pattern: RegExp;
  /** The outcome of the request. @default `refused` if `error` is set, otherwise derived from the status */
  readonly outcome?: RequestOutcome;
  /** Whether every member would respond the same way. @default true only if the outcome is `refused` */
  readonly isClusterWide?: true;
  /** Creates the error for a rejected request. @default derived from the status */
  readonly error?: MakeError;
  /** The explanation for the error message. @default etcd's own message */
  readonly meaning?: string;
}

/**
 * etcd error messages that the gRPC status alone does not classify precisely enough. The first match wins.
 */
const knownErrors: readonly KnownError[] = [
  { pattern: shimRejection, error: unsupported, meaning: describeLookalike('shim', 'the server') },
  { pattern: /etcdserver: too many requests/, outcome: 'not-done', isClusterWide: true }, // has the status "unknown"
  { pattern: /rpc not supported for learner/, outcome: 'not-done' },
  // Rejects a membership change that could lose quorum. A retry may succeed once the other members are up.
  { pattern: /etcdserver: unhealthy cluster/, outcome: 'not-done' },
  // Reported before the request is processed.
  { pattern: /etcdserver: no leader/, outcome: 'not-done' },
  // The token was rejected, not the request.
  { pattern: /invalid auth token|revision of auth store is old/, outcome: 'not-done' },
  // Not a definite rejection: the put that exceeds the quota is applied and still gets this error.
  { pattern: /database space exceeded/, isClusterWide: true },

  // The request is too large. (For an oversized response, grpc-js capitalizes "Received".)
  { pattern: /^grpc: received message larger than max/, error: invalid },
  { pattern: /lease not found/, error: notFound, meaning: 'the lease does not exist (expired or revoked)' },
  { pattern: /key not found|(user|role) name not found|(role|permission) is not granted/, error: notFound },
  { pattern: /lease already exists/, error: alreadyExists, meaning: 'the lease already exists' },
  { pattern: /(user|role) name already exists|member ID already exist/, error: alreadyExists },
  { pattern: /Peer URLs already exists/, error: alreadyExists },
  {
    pattern: /has been compacted/,
    error: (message, options) => new CompactedError(message, 0n, options),
    meaning: 'the requested revision has been compacted',
  },
  {
    pattern: /future revision/,
    error: (message, options) => new FutureRevisionError(message, options),
    meaning: 'the requested revision does not exist yet',
  },

  {
    pattern: /(etcdserver|auth): permission denied/,
    error: denied,
    meaning: "permission denied; the user's roles do not allow this request",
  },
  { pattern: /\(empty password\)/, error: denied, meaning: 'the password is empty, and etcd rejected it' },
  {
    pattern: /\(password with a carriage return\)/,
    error: denied,
    meaning:
      'wrong user name or password. The password contains a carriage return (\\r), so check the line endings of the file that sets it',
  },
  { pattern: /invalid user ID or password/, error: denied, meaning: 'wrong user name or password' },
  { pattern: /user name is empty/, error: denied, meaning: 'etcd requires a user name and password' },
  {
    pattern: /password was given for no password user/, // has the status "unknown"
    error: denied,
    meaning:
      'this user has no password: connect with its client certificate only, and omit username and password',
  },
];

/**
 * The statuses that mean a definite rejection of the request or of the preceding login. With any other
 * status, a request that was sent may have been applied.
 */
const rejections: { readonly [S in TransportStatus]?: MakeError } = {
  'invalid-argument': invalid,
  'failed-precondition': invalid,
  'out-of-range': invalid,
  'not-found': notFound,
  'already-exists': alreadyExists,
  unimplemented: unsupported,
  'permission-denied': denied,
  unauthenticated: denied,
};

/** Starts the detail of an error that quotes a proxy, whose text proves nothing about etcd or this client. */
export const fromProxy = 'a proxy responded instead of etcd, with';

function findKnownError({ detail }: TransportError): KnownError | undefined {
  return detail.startsWith(fromProxy) ? undefined : knownErrors.find(({ pattern }) => pattern.test(detail));
}

export function outcomeOf(error: TransportError): RequestOutcome {
  const known = findKnownError(error);
  if (known?.outcome) return known.outcome;
  if (known?.error || rejections[error.status]) return 'refused';
  return error.neverSent ? 'not-done' : 'unknown';
}

/**
 * Returns whether another endpoint may respond differently, which is false if the cause is the cluster or the
 * request.
 */
export function blamesEndpoint(error: TransportError): boolean {
  return outcomeOf(error) !== 'refused' && !findKnownError(error)?.isClusterWide;
}

/** Returns whether etcd itself, as opposed to a proxy, rejected the credentials or their permissions. */
export function isAuthRejection(error: TransportError): boolean {
  return findKnownError(error)?.error === denied;
}

/**
 * Converts a transport error to a library error. All such conversions go through this function.
 *
 * @param what describes the request in the message, for example `put "a"`
 */
export function toConclaveError(error: TransportError, what: string, isMutation: boolean): ConclaveError {
  const options = { cause: error };
  const reason = error.detail || error.status;
  if (isUntrusted(error)) {
    const advice = 'check tls.ca, tls.serverName, tls.cert and tls.key';
    return new AuthError(`${what}: certificate not accepted (${reason}); ${advice}`, options);
  }
  switch (outcomeOf(error)) {
    case 'not-done':
      return new UnavailableError(`${what}: not sent or not accepted (${reason})`, options);
    case 'unknown':
      return isMutation ? unknownError(error, what, reason) : readFailure(error, what, reason);
    case 'refused': {
      const { error: make = rejections[error.status] ?? invalid, meaning } = findKnownError(error) ?? {};
      const text = make === unsupported ? `not supported by this server (${reason})` : reason;
      return make(`${what}: ${meaning ?? text}`, options);
    }
  }
}

/** Returns whether either side rejected the other's certificate. */
export function isUntrusted({ neverSent, detail }: Pick<TransportError, 'neverSent' | 'detail'>): boolean {
  if (!neverSent || detail.startsWith(fromProxy)) return false;
  return /certificate|altname|self.signed|unable to verify|UNABLE_TO_|alert.{1,2}unknown.?ca/i.test(detail);
}

function unknownError(error: TransportError, what: string, reason: string): ConclaveError {
  if (isSpaceExceeded(error)) {
    const cause = new ResourceExhaustedError(`etcd is over quota (${reason})`, { cause: error });
    return new OutcomeUnknownError(
      `${what}: etcd is over quota (NOSPACE), and the request may or may not have been applied; compact, defragment and disarm the alarm`,
      { cause },
    );
  }
  return new OutcomeUnknownError(
    `${what}: the request was sent, but its outcome is unknown (${reason}); it may still be applied later`,
    { cause: error },
  );
}

function readFailure(error: TransportError, what: string, reason: string): ConclaveError {
  const options = { cause: error };
  if (isSpaceExceeded(error))
    return new ResourceExhaustedError(`${what}: etcd is over quota (${reason})`, options);
  if (error.status === 'resource-exhausted') return new ResourceExhaustedError(`${what}: ${reason}`, options);
  return new UnavailableError(`${what}: no response (${reason})`, options);
}

/**
 * Returns whether the error, or one of its causes, reports that etcd is over quota. In that state, puts fail
 * but deletes and keep-alives work.
 */
export function isSpaceExceeded(error: unknown): boolean {
  for (let e = error; e instanceof Error; e = e.cause)
    if (e.message.includes('database space exceeded')) return true;
  return false;
}
