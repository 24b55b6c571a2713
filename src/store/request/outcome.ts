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
import type { TransportError, TransportStatus } from '../transport.js';

/**
 * What a failure means for the request.
 *
 * - `not-done`: it surely had no effect; it may be sent again, anywhere.
 * - `unknown`: it may have been applied, and may yet be applied at any later time.
 * - `refused`: it surely had no effect, and sending it again would change nothing.
 */
export type RequestOutcome = 'not-done' | 'unknown' | 'refused';

type MakeError = (message: string, options: ErrorOptions) => ConclaveError;

const alreadyExists: MakeError = (message, options) => new AlreadyExistsError(message, options);
const denied: MakeError = (message, options) => new AuthError(message, options);
const invalid: MakeError = (message, options) => new InvalidRequestError(message, options);
const notFound: MakeError = (message, options) => new NotFoundError(message, options);
const unsupported: MakeError = (message, options) => new UnsupportedError(message, options);

interface KnownAnswer {
  readonly says: RegExp;
  /** @default `refused` with an `error`, otherwise by the status */
  readonly outcome?: RequestOutcome;
  /** Every member would answer the same. @default only if it is `refused` */
  readonly isOfStore?: true;
  /** How a request ends that is refused. @default by the status */
  readonly error?: MakeError;
  /** For people. @default what the store has said */
  readonly meaning?: string;
}

/** What etcd says where the status alone does not tell, or tells less. The first one that matches counts. */
const knownAnswers: readonly KnownAnswer[] = [
  { says: /too many requests/, outcome: 'not-done', isOfStore: true }, // of status "unknown"
  { says: /rpc not supported for learner/, outcome: 'not-done' },
  // To a change of the members that could cost the majority: it may pass when the others have come up.
  { says: /unhealthy cluster/, outcome: 'not-done' },
  // Said before anything is looked at.
  { says: /etcdserver: no leader/, outcome: 'not-done' },
  // The token was refused, not the request.
  { says: /invalid auth token|revision of auth store is old/, outcome: 'not-done' },
  // Not refused: the put that crosses the quota is applied, and answered so.
  { says: /database space exceeded/, isOfStore: true },

  // The request is too large. (If it is an answer, grpc-js writes "Received".)
  { says: /^grpc: received message larger than max/, error: invalid },
  { says: /lease not found/, error: notFound, meaning: 'the lease does not exist (expired or revoked)' },
  { says: /key not found|(user|role) name not found|(role|permission) is not granted/, error: notFound },
  { says: /lease already exists/, error: alreadyExists, meaning: 'the lease exists already' },
  { says: /(user|role) name already exists|member ID already exist/, error: alreadyExists },
  { says: /Peer URLs already exists/, error: alreadyExists },
  {
    says: /has been compacted/,
    error: (message, options) => new CompactedError(message, 0n, options),
    meaning: 'that revision has been compacted away',
  },
  {
    says: /future revision/,
    error: (message, options) => new FutureRevisionError(message, options),
    meaning: 'that revision is not there yet',
  },

  {
    says: /permission denied/,
    error: denied,
    meaning: "permission denied; the user's roles do not cover this",
  },
  { says: /invalid user ID or password/, error: denied, meaning: 'wrong user name or password' },
  { says: /user name is empty/, error: denied, meaning: 'the store wants a user name and password' },
  {
    says: /password was given for no password user/, // of status "unknown"
    error: denied,
    meaning: 'this user has no password: connect with its certificate alone, without username and password',
  },
];

/**
 * The statuses of a refusal, whether of the request or of the login before it. With any other one a request that was sent
 * may have been done.
 */
const refusals: { readonly [S in TransportStatus]?: MakeError } = {
  'invalid-argument': invalid,
  'failed-precondition': invalid,
  'out-of-range': invalid,
  'not-found': notFound,
  'already-exists': alreadyExists,
  unimplemented: unsupported,
  'permission-denied': denied,
  unauthenticated: denied,
};

function knownAnswer({ detail }: TransportError): KnownAnswer | undefined {
  return knownAnswers.find(({ says }) => says.test(detail));
}

export function outcomeOf(error: TransportError): RequestOutcome {
  const known = knownAnswer(error);
  if (known?.outcome) return known.outcome;
  if (known?.error || refusals[error.status]) return 'refused';
  return error.neverSent ? 'not-done' : 'unknown';
}

/** Whether another endpoint may answer otherwise: false if the store itself is the reason. */
export function blamesEndpoint(error: TransportError): boolean {
  return outcomeOf(error) !== 'refused' && !knownAnswer(error)?.isOfStore;
}

/**
 * The one place where errors of a transport become ours.
 *
 * @param what names the request in the message, for example `put "a"`
 */
export function toConclaveError(error: TransportError, what: string, isMutation: boolean): ConclaveError {
  const options = { cause: error };
  const said = error.detail || error.status;
  if (isUntrusted(error)) {
    const advice = 'check tls.ca, tls.serverName, tls.cert and tls.key';
    return new AuthError(`${what}: certificate not accepted (${said}); ${advice}`, options);
  }
  switch (outcomeOf(error)) {
    case 'not-done':
      return new UnavailableError(`${what}: not sent or not accepted (${said})`, options);
    case 'unknown':
      return isMutation ? unknownError(error, what, said) : readFailure(error, what, said);
    case 'refused': {
      const { error: make = refusals[error.status] ?? invalid, meaning } = knownAnswer(error) ?? {};
      const text = make === unsupported ? `not supported by this store (${said})` : said;
      return make(`${what}: ${meaning ?? text}`, options);
    }
  }
}

/** One side does not trust the certificate of the other: no request gets through. */
function isUntrusted({ neverSent, detail }: TransportError): boolean {
  return neverSent && /certificate|altname|self.signed|unable to verify|UNABLE_TO_/i.test(detail);
}

function unknownError(error: TransportError, what: string, said: string): ConclaveError {
  if (isSpaceExceeded(error)) {
    const cause = new ResourceExhaustedError(`the store is over its space quota (${said})`, { cause: error });
    return new OutcomeUnknownError(
      `${what}: the store is over its space quota and may or may not have applied this; compact, defragment and disarm the alarm`,
      { cause },
    );
  }
  return new OutcomeUnknownError(
    `${what}: sent, but no answer tells whether it was applied (${said}); it may still be applied later`,
    { cause: error },
  );
}

function readFailure(error: TransportError, what: string, said: string): ConclaveError {
  const options = { cause: error };
  if (isSpaceExceeded(error))
    return new ResourceExhaustedError(`${what}: the store is over its space quota (${said})`, options);
  if (error.status === 'resource-exhausted') return new ResourceExhaustedError(`${what}: ${said}`, options);
  return new UnavailableError(`${what}: no answer (${said})`, options);
}

/** The answer of a store that is over its quota: puts fail, deletes and keep-alives work. */
export function isSpaceExceeded(error: unknown): boolean {
  for (let e = error; e instanceof Error; e = e.cause)
    if (e.message.includes('database space exceeded')) return true;
  return false;
}
